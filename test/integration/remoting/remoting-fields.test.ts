/* Message properties and request fields take effect, or are refused by name. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import {
  byFieldName,
  encodeSendPart,
  MESSAGE_PROPERTIES,
  messagesIn,
  type StoredMessage,
} from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import {
  batchOf,
  pullFields,
  sendFields,
  type Fields,
  type TestRemotingClient,
} from '../../harness/remoting-client.js';

const body = Buffer.from('body');
let cluster: Cluster;
let client: TestRemotingClient;

beforeAll(async () => {
  cluster = await startCluster({ settings: { flushDiskType: 'ASYNC_FLUSH' } });
  client = cluster.remoting();
  for (const name of ['any', 'again', 'old', 'young', 'suspended', 'attempt', 'ids'])
    await cluster.createTopic(name, 'MIXED', 1);
});

const bodiesOf = (messages: StoredMessage[]): string[] =>
  messages.map((one) => one.body.toString());

describe('a send', () => {
  test.each([
    ['INNER_MULTI_DISPATCH', '%LMQ%a'],
    ['RAFTMQ_TTL', 'soon'],
  ])('with %s=%s is refused by both protocols, and in a batch', async (name, value) => {
    const userProperties = { [name]: value };
    await expect(client.send('any', body, { UNIQ_KEY: 'a', ...userProperties })).rejects.toThrow(
      name,
    );
    const part = encodeSendPart({ flag: 0, body, properties: new Map([[name, value]]) });
    await expect(client.ok('SEND_BATCH_MESSAGE', sendFields('any'), part)).rejects.toThrow(name);
    const message = {
      topic: { name: 'any' },
      systemProperties: { messageId: 'a' },
      userProperties,
      body,
    };
    expect(await cluster.grpc().outcome('SendMessage', { messages: [message] })).toContain(name);
    // A consumer must be able to return whatever it has received.
    await client.send('%RETRY%any', body, userProperties);
  });

  test.each([
    ['TRANSACTION_ROLLBACK_TYPE', 0xc],
    ['NEED_UNWRAP_FLAG', 0x40],
    ['INNER_BATCH_FLAG', 0x80],
  ])('with the flag %s is refused', async (name, f) => {
    await expect(client.send('any', body, { UNIQ_KEY: 'a' }, { f })).rejects.toThrow(name);
  });

  test.each<Fields>([
    { DELAY: 3 },
    { TIMER_DELAY_SEC: 60 },
    { TIMER_DELIVER_MS: Date.now() + 3_600_000 },
  ])(
    'with a delay is refused in a transaction, and in the header of a batch (%#)',
    async (delay) => {
      await expect(client.send('any', body, delay, { f: 4 })).rejects.toThrow('cannot be delayed');
      const batch = client.ok('SEND_BATCH_MESSAGE', sendFields('any', delay), batchOf(['a']));
      await expect(batch).rejects.toThrow('a batch cannot');
    },
  );

  test('of a received message is accepted, with every property that has no effect', async () => {
    const unused = byFieldName(MESSAGE_PROPERTIES).filter(([, rule]) => 'noEffect' in rule);
    await client.send('again', 'first', Object.fromEntries(unused.map(([name]) => [name, 1])));
    const received = Object.fromEntries((await client.pull('again'))[0]!.properties);
    await client.send('again', 'second', received);
    const half = { ...received, PGROUP: 'senders', DELAY: 3, CONSUME_START_TIME: 1 };
    await client.send('again', 'half', half, { f: 4 });
    expect(bodiesOf(await client.pull('again'))).toEqual(['first', 'second']);
  });
});

test.each<['PULL_MESSAGE' | 'LITE_PULL_MESSAGE' | 'SEARCH_OFFSET_BY_TIMESTAMP', string, Fields]>([
  ['PULL_MESSAGE', 'liteTopic', { liteTopic: 'a' }],
  ['LITE_PULL_MESSAGE', 'liteTopic', { liteTopic: 'a' }],
  ['SEARCH_OFFSET_BY_TIMESTAMP', 'liteTopic', { liteTopic: 'a' }],
  ['PULL_MESSAGE', 'FLAG_CLASS_FILTER', { sysFlag: 12 }],
  ['PULL_MESSAGE', 'expressionType', { expressionType: 'sql', subscription: 'a > 1' }],
])('%s refuses %s', async (request, name, change) => {
  await client.send('any', body);
  const fields = { ...pullFields('any'), timestamp: 0, liteTopic: '' };
  await client.ok(request, fields);
  expect((await client.call(request, { ...fields, ...change })).remark).toContain(name);
});

test('a query with indexType U finds a message by its id, as in RocketMQ 5.5.1', async () => {
  await client.send('ids', 'found', { UNIQ_KEY: 'wanted' });
  const query = {
    topic: 'ids',
    key: 'wanted',
    maxNum: 1,
    beginTimestamp: 0,
    endTimestamp: 2 ** 50,
  };
  const response = await client.ok('QUERY_MESSAGE', { ...query, indexType: 'U' });
  expect(bodiesOf(messagesIn(response))).toEqual(['found']);
});

describe('POP, as in RocketMQ 5.5.1', () => {
  const pop = async (topic: string, more: Fields = {}): Promise<StoredMessage[]> =>
    messagesIn(
      await client.call('POP_MESSAGE', {
        consumerGroup: topic,
        topic,
        queueId: -1,
        maxMsgNums: 32,
        invisibleTime: 600_000,
        pollTime: 0,
        ...more,
      }),
    );

  test('initMode 1 skips the backlog of a new group, unless the queue is new too', async () => {
    await client.send('old', 'deleted');
    await cluster.admin.topics.purge('old');
    for (const topic of ['old', 'young']) await client.send(topic, 'backlog');
    expect(bodiesOf(await pop('young', { initMode: 1 }))).toEqual(['backlog']);
    expect(bodiesOf(await pop('old', { initMode: 0, consumerGroup: 'all' }))).toEqual(['backlog']);
    expect(await pop('old', { initMode: 1 })).toEqual([]);
    await client.send('old', 'new');
    expect(bodiesOf(await pop('old', { initMode: 1 }))).toEqual(['new']);
  });

  test('suspend returns a message without counting an attempt', async () => {
    const topic = 'suspended';
    await client.send(topic, body);
    let [message] = await pop(topic);
    for (const [suspend, retries] of [
      [true, 0],
      [false, 1],
    ] as const) {
      const extraInfo = message!.properties.get('POP_CK')!;
      await client.ok('CHANGE_MESSAGE_INVISIBLETIME', {
        consumerGroup: topic,
        topic,
        extraInfo,
        invisibleTime: 0,
        suspend,
      });
      [message] = await pop(topic, { pollTime: 20_000 });
      expect(message!.reconsumeTimes).toBe(retries);
    }
  });

  test('a FIFO group that repeats its attemptId gets the same messages', async () => {
    await cluster.run('group', 'create', 'attempt', '--fifo');
    await client.send('attempt', 'held');
    const got: string[][] = [];
    for (const attemptId of ['a', 'b', 'a'])
      got.push(bodiesOf(await pop('attempt', { order: true, attemptId })));
    expect(got).toEqual([['held'], [], ['held']]);
  });
});
