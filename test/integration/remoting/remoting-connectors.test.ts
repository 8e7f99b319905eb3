/*
 * What data connectors, stream processors and RocketMQ's own tests expect of a broker, frame by
 * frame, at a follower. The programs themselves run in test/jobs/rocketmq-examples.test.ts.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { responseCode } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { startCluster, type Cluster } from '../../harness/index.js';
import {
  batchOf,
  pullFields,
  sendFields,
  type TestRemotingClient,
} from '../../harness/remoting-client.js';

let cluster: Cluster;
let names: TestRemotingClient;
let broker: TestRemotingClient;

const routeCode = async (topic: string): Promise<number> =>
  (await names.call('GET_ROUTEINFO_BY_TOPIC', { topic })).code;

async function createTopic(topic: string, queues = 1): Promise<void> {
  const fields = { topic, readQueueNums: queues, writeQueueNums: queues, perm: 6 };
  await broker.ok('UPDATE_AND_CREATE_TOPIC', fields);
}

beforeAll(async () => {
  cluster = await startCluster({
    replicas: 3,
    nameserver: true,
    settings: {
      cluster: 'east',
      messageDelayLevel: '1s',
      // The replicas share this process, which a large batch blocks for seconds under Jest.
      electionTimeoutMs: '20s',
      forwardHoldMs: '20s',
    },
  });
  names = cluster.remoting(cluster.nameserver);
  broker = cluster.remoting(await cluster.follower());
  await createTopic('first');
  await waitFor(async () => (await routeCode('first')) === 0, 'the leader is registered');
});

test('a group that has not read a topic is at offset 0 of each of its queues', async () => {
  await createTopic('unread', 2);
  await broker.send('unread', 'x');
  const progress = async (fields: object): Promise<string> =>
    (await broker.ok('GET_CONSUME_STATS', { consumerGroup: 'new', ...fields })).body.toString();
  const row = (queueId: number, end: number): string =>
    `"queueId":${queueId},"topic":"unread"}:{"brokerOffset":${end},"consumerOffset":0,`;
  const expectRows = async (fields: object): Promise<void> => {
    const text = await progress(fields);
    expect([text.includes(row(0, 1)), text.includes(row(1, 0))]).toEqual([true, true]);
  };
  await expectRows({ topic: 'unread' });
  await broker.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields('first'), consumerGroup: 'new' });
  await expectRows({ topic: 'unread' });
  await expectRows({ topicList: 'first;unread;missing' });
  expect(await progress({})).not.toContain('unread');
  expect(await progress({ topic: 'missing' })).toContain('"offsetTable":{}');
});

test('the name of the cluster is a topic of all its broker groups', async () => {
  expect(await names.json('GET_ROUTEINFO_BY_TOPIC', { topic: 'east' })).toMatchObject({
    brokerDatas: [{ brokerName: 'broker-a', cluster: 'east' }],
    queueDatas: [{ perm: 6 }],
  });
  expect(await routeCode('west')).toBe(responseCode.TOPIC_NOT_EXIST);
  await broker.send('east', 'x');
  expect(await broker.pull('east')).toHaveLength(1);
});

test('a route changes before the change of its topic is acknowledged', async () => {
  const leader = cluster.remoting(await cluster.leader());
  const codes: number[][] = [];
  for (let i = 0; i < 10; i++) {
    const topic = `by-tool-${i}`;
    const name = `by-admin-${i}`;
    const fields = { topic, readQueueNums: 1, writeQueueNums: 1, perm: 6 };
    await leader.ok('UPDATE_AND_CREATE_TOPIC', fields);
    const created = await routeCode(topic);
    await leader.ok('DELETE_TOPIC_IN_BROKER', { topic });
    const deleted = await routeCode(topic);
    await cluster.createTopic(name);
    codes.push([created, deleted, await routeCode(name)]);
  }
  expect(codes).toEqual(Array(10).fill([0, responseCode.TOPIC_NOT_EXIST, 0]));
});

test('a batch has as many messages as fit into its body', async () => {
  await createTopic('batches');
  const count = 20_000;
  const { fields } = await broker.ok(
    'SEND_BATCH_MESSAGE',
    sendFields('batches'),
    batchOf(Array.from({ length: count }, (_, i) => String(i))),
  );
  expect(new Set(fields['msgId']!.split(',')).size).toBe(count);
  const [last] = await broker.pull('batches', { queueOffset: count - 1 });
  expect(last!.body.toString()).toBe(String(count - 1));
});

test('a pull returns at most maxRemotingPullMessages', async () => {
  await createTopic('pulls');
  await broker.ok('SEND_BATCH_MESSAGE', sendFields('pulls'), batchOf(Array(100).fill('x')));
  expect(await broker.pull('pulls', { maxMsgNums: 100 })).toHaveLength(32);
  await broker.ok('UPDATE_BROKER_CONFIG', {}, Buffer.from('maxTransferCountOnMessageInMemory=50'));
  expect(await broker.pull('pulls', { maxMsgNums: 100 })).toHaveLength(50);
});

test.each([
  ['TIMER_DELAY_MS', 50],
  ['TIMER_DELAY_SEC', 1],
])(
  'a message that has waited for %s does not wait again when it is resent',
  async (name, delay) => {
    const topic = `waited-${name}`;
    await createTopic(topic);
    await broker.send(topic, 'x', { [name]: delay });
    for (const queueOffset of [0, 1]) {
      const [received] = await broker.pull(topic, { queueOffset });
      await broker.send(topic, 'x', Object.fromEntries(received!.properties));
      const { fields } = await broker.ok('GET_MAX_OFFSET', { topic, queueId: 0 });
      expect(fields['offset']).toBe(String(queueOffset + 2));
    }
  },
);

test('a delay level above the last one becomes the last one', async () => {
  await createTopic('levels');
  await broker.send('levels', 'x', { DELAY: 25 });
  expect((await broker.pull('levels'))[0]!.properties.get('DELAY')).toBe('1');
});

test('a tag may contain a single "|"', async () => {
  await createTopic('tags');
  for (const TAGS of ['a', 'a|b', 'b', 'c']) await broker.send('tags', TAGS, { TAGS });
  const found = await broker.pull('tags', { subscription: 'a|b || c' });
  expect(found.map(({ body }) => body.toString())).toEqual(['a|b', 'c']);
});

test.each(['GET_MAX_OFFSET', 'GET_MIN_OFFSET', 'SEARCH_OFFSET_BY_TIMESTAMP'] as const)(
  '%s is 0 in a queue that the topic does not have',
  async (request) => {
    const { fields } = await broker.ok(request, { topic: 'first', queueId: 99, timestamp: 1 });
    expect(fields['offset']).toBe('0');
  },
);

/** The request of `mqadmin updateStaticTopic`, whose body has numbers as keys. */
function putStatic(topic: string, queues: number, totalQueues = queues, item = {}): Promise<Frame> {
  const hosted = Array.from({ length: queues }, (_, queueId) => {
    const first = { bname: 'broker-a', gen: 0, logicOffset: 0, queueId, startOffset: 0 };
    return `${queueId}:${JSON.stringify([{ ...first, ...item }])}`;
  });
  const body = `{"bname":"broker-a","epoch":1,"hostedQueues":{${hosted.join()}},"scope":"__global__","topic":"${topic}","totalQueues":${totalQueues}}`;
  const fields = { topic, readQueueNums: queues, writeQueueNums: queues, perm: 6, force: false };
  return broker.call('UPDATE_AND_CREATE_STATIC_TOPIC', fields, Buffer.from(body));
}

test('a new static topic is a topic with that number of queues', async () => {
  for (const _attempt of [1, 2]) expect((await putStatic('shuffle', 8)).code).toBe(0);
  expect(await names.json('GET_ROUTEINFO_BY_TOPIC', { topic: 'shuffle' })).toMatchObject({
    queueDatas: [{ readQueueNums: 8, writeQueueNums: 8 }],
  });
  // The tool also sends the mapping to the broker groups that get no queue.
  expect((await putStatic('elsewhere', 0, 8)).code).toBe(0);
  expect(await routeCode('elsewhere')).toBe(responseCode.TOPIC_NOT_EXIST);
});

test.each([
  ['remapping', () => putStatic('moved', 2, 2, { gen: 1, logicOffset: 1_000 })],
  ['remapping', () => putStatic('moved', 2, 2, { bname: 'broker-b' })],
  ['same number of queues', () => putStatic('uneven', 3, 8)],
  ['already exists', () => putStatic('first', 2)],
  ['already exists', () => putStatic('first', 0, 2)],
])('other requests for static topics are refused: %s', async (reason, request) => {
  expect(await request()).toMatchObject({
    code: responseCode.INVALID_PARAMETER,
    remark: expect.stringContaining(reason),
  });
});
