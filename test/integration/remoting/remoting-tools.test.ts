import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { shiftedClock } from '../../harness/clocks.js';
import { autoClose, createCluster, startCluster, type Cluster } from '../../harness/index.js';
import {
  batchOf,
  heartbeatOf,
  TestRemotingClient,
  pullFields,
  sendFields,
} from '../../harness/remoting-client.js';

/* The requests of admin tools, at the VIP port. test/conformance/remoting runs the real tools. */

let cluster: Cluster;
let names: TestRemotingClient;
let broker: TestRemotingClient;

const route = (topic: string): Promise<unknown> => names.json('GET_ROUTEINFO_BY_TOPIC', { topic });

async function makeTopic(topic: string, perm = 6): Promise<void> {
  await broker.ok('UPDATE_AND_CREATE_TOPIC', { topic, writeQueueNums: 1, perm });
  await waitFor(
    async () => (await names.call('GET_ROUTEINFO_BY_TOPIC', { topic })).code === 0,
    'its route',
  );
}

beforeAll(async () => {
  cluster = await createCluster({ nameserver: true });
  const node = cluster.node();
  node.settings = { ...node.settings, remotingPort: node.ports.remoting };
  await cluster.start();
  names = cluster.remoting(cluster.nameserver);
  broker = autoClose(new TestRemotingClient(`${node.host}:${node.ports.remoting - 2}`));
});

test('what is sent, pulled, received and sent back is counted by topic and group', async () => {
  const topic = 'counted';
  await makeTopic(topic);
  await broker.ok(
    'SEND_BATCH_MESSAGE',
    { ...sendFields(topic), m: true },
    batchOf(['a', 'bb', 'ccc']),
  );
  const [first] = await broker.pull(topic, { maxMsgNums: 2 });
  await broker.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields(topic), commitOffset: 1 });
  await broker.ok('CONSUMER_SEND_MSG_BACK', { group: topic, offset: first!.physicalOffset });
  const other = await cluster.simpleConsumer({ group: 'other', subscriptions: { [topic]: '*' } });
  await other.receive(32, 60_000).finally(() => other.close());
  for (const [statsName, statsKey, sum] of [
    ['TOPIC_PUT_NUMS', topic, 3],
    ['TOPIC_PUT_SIZE', topic, 6],
    ['GROUP_GET_NUMS', 'counted@counted', 2],
    ['GROUP_GET_SIZE', 'counted@counted', 3],
    ['GROUP_GET_NUMS', 'counted@other', 3],
    ['SNDBCK_PUT_NUMS', 'counted@counted', 1],
    ['BROKER_GET_NUMS', 'DefaultCluster', 5],
  ] as const)
    expect(await broker.json('VIEW_BROKER_STATS_DATA', { statsName, statsKey })).toMatchObject({
      statsHour: { sum },
      statsDay: { sum, tps: sum / 3_600 },
    });
  const progress = await broker.ok('GET_CONSUME_STATS', { consumerGroup: topic, topic });
  expect(progress.body.toString()).toMatch(/"consumeTps":0\.\d.*"consumerOffset":1,"pullOffset":2/);
  await broker.ok('INVOKE_BROKER_TO_RESET_OFFSET', { topic, group: topic, timestamp: 0 });
  const reset = await broker.ok('GET_CONSUME_STATS', { consumerGroup: topic, topic });
  expect(reset.body.toString()).toContain('"consumerOffset":0,"pullOffset":0');
  const queues = await broker.ok('GET_TOPIC_STATS_INFO', { topic });
  expect(queues.body.toString()).toMatch(/"topicPutTps":0\.\d/);
  expect(await broker.json('GET_BROKER_RUNTIME_INFO')).toMatchObject({
    table: { msgPutTotalTodayNow: '3', msgGetTotalTodayNow: '5', putMessageAverageSize: '2' },
  });
  expect(await broker.json('QUERY_TOPICS_BY_CONSUMER', { group: 'other' })).toEqual({
    topicList: [topic],
  });
  await broker.ok('DELETE_TOPIC_IN_BROKER', { topic });
  const gone = { statsName: 'TOPIC_PUT_NUMS', statsKey: topic };
  expect((await broker.call('VIEW_BROKER_STATS_DATA', gone)).remark).toContain('not exist');
});

test('a consume mode is for one group in one topic, and ends with the group', async () => {
  const chosen = { topic: 'popped', consumerGroup: 'poppers', mode: 'POP' };
  const pops = async (more = {}): Promise<boolean> =>
    (await broker.ok('QUERY_ASSIGNMENT', {}, { ...chosen, clientId: 'a', ...more })).body.includes(
      'POP',
    );
  expect((await broker.call('SET_MESSAGE_REQUEST_MODE', {}, chosen)).code).toBe(17);
  for (const topic of ['popped', 'pulled']) await makeTopic(topic);
  await broker.ok('SET_MESSAGE_REQUEST_MODE', {}, chosen);
  expect(await pops()).toBe(true);
  expect(await pops({ topic: 'pulled' })).toBe(false);
  expect(await pops({ consumerGroup: 'pullers' })).toBe(false);
  await broker.ok('DELETE_SUBSCRIPTIONGROUP', { groupName: 'poppers' });
  expect(await pops()).toBe(false);
  await broker.ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: 'poppers' });
  expect(await pops()).toBe(false);
  await broker.ok('SET_MESSAGE_REQUEST_MODE', {}, chosen);
  expect(await pops()).toBe(true);
});

test('a wiped broker group takes no producers, also in new topics; then each topic has its own permission again', async () => {
  await makeTopic('closed', 4);
  await names.ok('WIPE_WRITE_PERM_OF_BROKER', { brokerName: 'broker-a' });
  await makeTopic('open');
  for (const topic of ['open', 'TBW102'])
    expect(await route(topic)).toMatchObject({ queueDatas: [{ perm: 4 }] });
  await names.ok('ADD_WRITE_PERM_OF_BROKER', { brokerName: 'broker-a' });
  expect(await route('open')).toMatchObject({ queueDatas: [{ perm: 6 }] });
  expect(await route('closed')).toMatchObject({ queueDatas: [{ perm: 4 }] });
});

test('the name of a broker group accepts messages although autoCreateTopic is off', async () => {
  expect(await route('broker-a')).toMatchObject({ queueDatas: [{ writeQueueNums: 1 }] });
  await broker.send('broker-a', 'ping');
  await expect(broker.send('broker-b', 'ping')).rejects.toThrow('code 17');
});

test('a NameServer keeps values up to a limit, and puts the order of a topic into its route when told to', async () => {
  const entry = { namespace: 'ORDER_TOPIC_CONFIG', key: 'TBW102' };
  const change = async (text: string): Promise<number> =>
    (await names.call('UPDATE_NAMESRV_CONFIG', {}, Buffer.from(text))).code;
  await names.ok('PUT_KV_CONFIG', { ...entry, value: 'broker-a:1' });
  expect(await route('TBW102')).not.toHaveProperty('orderTopicConf');
  expect([await change('port=1\n'), await change('maxTopics=0\n')]).toEqual([29, 29]);
  expect(await change('orderMessageEnable=true\n')).toBe(0);
  expect(await route('TBW102')).toMatchObject({ orderTopicConf: 'broker-a:1' });
  await names.ok('DELETE_KV_CONFIG', entry);
  expect((await names.call('GET_KV_CONFIG', entry)).code).toBe(22);
  const put = async (key: number): Promise<number> =>
    (await names.call('PUT_KV_CONFIG', { namespace: 'big', key, value: 'x'.repeat(200_000) })).code;
  for (let key = 0; key < 20; key++) expect(await put(key)).toBe(0);
  expect([await put(20), await put(19)]).toEqual([2, 0]);
  await names.ok('DELETE_KV_CONFIG', { namespace: 'big', key: 0 });
  expect(await put(20)).toBe(0);
});

test('a list of topics or groups with an invalid entry changes nothing', async () => {
  const topic = (topicName: string, perm = 6): object => ({ topicName, writeQueueNums: 2, perm });
  const putTopics = (...topicConfigList: object[]): ReturnType<typeof broker.call> =>
    broker.call('UPDATE_AND_CREATE_TOPIC_LIST', {}, { topicConfigList });
  expect((await putTopics(topic('listed0'), topic('listed1', 99))).remark).toMatch(
    /^nothing was changed, because entry 2 is invalid.*perm/,
  );
  expect((await putTopics(topic('listed0'), topic('listed0'))).remark).toContain('twice');
  expect((await broker.call('GET_TOPIC_CONFIG', { topic: 'listed0' })).code).toBe(17);
  const many = Array.from({ length: 70 }, (_, i) => topic(`listed${i}`));
  expect((await putTopics(...many)).code).toBe(0);
  expect(await route('listed69')).toMatchObject({ queueDatas: [{ writeQueueNums: 2 }] });
  const groupConfigList = [{ groupName: 'listed' }, { groupName: 'no spaces' }];
  const groups = await broker.call(
    'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST',
    {},
    { groupConfigList },
  );
  expect(groups.remark).toContain('entry 2 is invalid');
  expect((await broker.call('GET_SUBSCRIPTIONGROUP_CONFIG', { group: 'listed' })).code).toBe(26);
});

test('a query by key continues after lastKey, and a query by tag is refused', async () => {
  const topic = 'paged';
  await makeTopic(topic);
  for (const body of ['older', 'newer'])
    await broker.ok('SEND_MESSAGE_V2', sendFields(topic, { KEYS: 'k' }), Buffer.from(body));
  const [, newer] = await broker.pull(topic);
  const query = { topic, key: 'k', maxNum: 8, beginTimestamp: 0, endTimestamp: 2 ** 50 };
  const lastKey = `0@${topic}@K@k@id@${newer!.physicalOffset}`;
  const { body } = await broker.ok('QUERY_MESSAGE', { ...query, lastKey });
  expect([body.includes('older'), body.includes('newer')]).toEqual([true, false]);
  const byTag = await broker.call('QUERY_MESSAGE', { ...query, indexType: 'T' });
  expect(byTag.remark).toContain('raftmq message list --tag');
});

test('half and delayed messages are counted under the system topics of RocketMQ', async () => {
  await makeTopic('waiting');
  const totals = (): Promise<number[]> =>
    Promise.all(
      ['RMQ_SYS_TRANS_HALF_TOPIC', 'SCHEDULE_TOPIC_XXXX'].map(async (statsKey) => {
        const fields = { statsName: 'TOPIC_PUT_NUMS', statsKey };
        const { body } = await broker.call('VIEW_BROKER_STATS_DATA', fields);
        return Number(/"statsDay":\{"sum":(\d+)/.exec(body.toString())?.[1] ?? 0);
      }),
    );
  const before = await totals();
  const half = {
    ...sendFields('waiting', { TRAN_MSG: true, PGROUP: 'senders', UNIQ_KEY: 'A1' }),
    f: 4,
  };
  await broker.ok('SEND_MESSAGE_V2', half, Buffer.from('half'));
  await broker.ok('SEND_MESSAGE_V2', sendFields('waiting', { DELAY: 18 }), Buffer.from('late'));
  expect(await totals()).toEqual(before.map((total) => total + 1));
});

test('the cleaning requests delete expired messages and queue entries outside retentionHours', async () => {
  const clock = shiftedClock();
  const settings = {
    segmentSizeBytes: '64KiB',
    retentionMs: '1m',
    retentionHours: String((new Date().getHours() + 12) % 24),
    retentionDiskPercent: '99',
    diskRefusePercent: '100',
  };
  const tool = (await startCluster({ settings, inject: { clock } })).remoting();
  const topic = 'old';
  await tool.ok('UPDATE_AND_CREATE_TOPIC', { topic, writeQueueNums: 1, perm: 6 });
  for (let i = 0; i < 8; i++)
    await tool.ok('SEND_MESSAGE_V2', sendFields(topic), Buffer.alloc(30_000, i));
  const minOffset = async (): Promise<number> =>
    Number((await tool.ok('GET_MIN_OFFSET', { topic, queueId: 0 })).fields['offset']);
  await tool.ok('DELETE_EXPIRED_COMMITLOG');
  expect(await minOffset()).toBe(0);
  clock.aheadMs = 120_000;
  await tool.ok('CLEAN_UNUSED_TOPIC');
  expect(await minOffset()).toBe(0);
  await tool.ok('DELETE_EXPIRED_COMMITLOG');
  expect(await minOffset()).toBeGreaterThan(0);
  await tool.ok('CLEAN_EXPIRED_CONSUMEQUEUE');
  const entries = { topic, queueId: 0, count: 8 };
  expect((await tool.call('QUERY_CONSUME_QUEUE', { ...entries, index: 0 })).code).toBe(29);
  expect(await tool.json('QUERY_CONSUME_QUEUE', { ...entries, index: 8 })).toMatchObject({
    maxQueueIndex: 8,
    queueData: [],
  });
});

test('the requests for lite topics find the groups, and the largest and oldest lags', async () => {
  const topic = 'parent';
  const group = 'bound';
  await cluster.createTopic(topic, 'LITE');
  const attributes = { 'lite.bind.topic': topic, 'lite.sub.wildcard': 'true' };
  await broker.ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { groupName: group, attributes });
  const messages = [...Array(1_100).keys(), 1_050, 1_050, 7].map((n, i) => ({
    topic: { name: topic },
    systemProperties: { messageId: `id-${i}`, liteTopic: `l-${n}` },
    body: Buffer.from('x'),
  }));
  expect(await cluster.grpc().outcome('SendMessage', { messages })).toMatch(/^20000/);
  expect(await broker.json('GET_BROKER_LITE_INFO')).toMatchObject({
    currentLmqNum: 1_100,
    groupMeta: { [topic]: [group] },
  });
  expect(await broker.json('GET_PARENT_TOPIC_INFO', { topic })).toMatchObject({ groups: [group] });
  expect(
    await broker.json('GET_LITE_TOPIC_INFO', { parentTopic: topic, liteTopic: 'l-7' }),
  ).toMatchObject({ subscriber: [{ clientId: '*', group }], topicOffset: { maxOffset: 2 } });
  expect(await broker.json('GET_LITE_GROUP_INFO', { group, topK: 2 })).toMatchObject({
    totalLagCount: 1_103,
    lagCountTopK: [{ liteTopic: 'l-1050' }, { liteTopic: 'l-7' }],
    lagTimestampTopK: [{ liteTopic: 'l-0' }, { liteTopic: 'l-1' }],
  });
});

test('the lists of clients are valid JSON', async () => {
  const name = 'listed';
  await cluster
    .remoting()
    .ok(
      'HEART_BEAT',
      {},
      { ...heartbeatOf('c', name, 'a||b'), producerDataSet: [{ groupName: name }] },
    );
  const connectionSet = [{ clientId: 'c' }];
  expect(await broker.json('GET_ALL_PRODUCER_INFO')).toMatchObject({
    data: { [name]: connectionSet },
  });
  expect(await broker.json('GET_PRODUCER_CONNECTION_LIST', { producerGroup: name })).toMatchObject({
    connectionSet,
  });
  expect(await broker.json('GET_CONSUMER_CONNECTION_LIST', { consumerGroup: name })).toMatchObject({
    connectionSet,
    messageModel: 'CLUSTERING',
    subscriptionTable: { [name]: { tagsSet: ['a', 'b'] } },
  });
});
