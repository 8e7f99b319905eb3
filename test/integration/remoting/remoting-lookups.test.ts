import { beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type MessageView } from '@raftmq/client';
import {
  decodeOffsetMessageId,
  messagesIn,
  requestCode,
  TOOLS_GROUP,
  type StoredMessage,
} from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { startCluster, type Cluster } from '../../harness/index.js';
import { type TestRemotingClient, type Fields } from '../../harness/remoting-client.js';

/* Offset message ids, queries by key and transaction checks, frame by frame and across leaders. */

const HALF = { TRAN_MSG: 'true', PGROUP: 'senders' };

let cluster: Cluster;
let admin: AdminClient;
/** Connected to a replica that no test stops. */
let client: TestRemotingClient;

beforeAll(async () => {
  cluster = await startCluster({
    replicas: 3,
    settings: {
      transactionCheckFirstMs: 200,
      transactionCheckIntervalMs: 200,
      transactionCheckMax: 1000,
      maxQueryResponseBytes: '64KiB',
    },
  });
  client = cluster.remoting(await cluster.follower());
  admin = cluster.admin;
  for (const name of ['waits', 'keys', 'checks', 'checks5', 'moves'])
    await cluster.createTopic(name, 'MIXED', 2);
});

const idOf = ({ fields }: Frame): string => fields['msgId']!;
const checksOf = (messageId: string): Frame[] =>
  client.asked.filter(
    ({ code, fields }) =>
      code === requestCode.CHECK_TRANSACTION_STATE && fields['msgId'] === messageId,
  );
const checkTimesOf = (check: Frame): number =>
  Number(messagesIn(check)[0]!.properties.get('TRANSACTION_CHECK_TIMES'));

async function view(offsetMessageId: string): Promise<StoredMessage> {
  const offset = decodeOffsetMessageId(offsetMessageId)!.position;
  return messagesIn(await client.ok('VIEW_MESSAGE_BY_ID', { offset }))[0]!;
}

async function query(topic: string, key: string, more: Fields = {}): Promise<StoredMessage[]> {
  const times = { beginTimestamp: 0, endTimestamp: Date.now() + 60_000 };
  return messagesIn(
    await client.ok('QUERY_MESSAGE', { topic, key, maxNum: 32, ...times, ...more }),
  );
}

const end = (sent: Frame, commitOrRollback: number): Promise<Frame> =>
  client.ok('END_TRANSACTION', {
    producerGroup: 'senders',
    tranStateTableOffset: sent.fields['queueOffset']!,
    msgId: sent.fields['transactionId']!,
    commitOrRollback,
  });

describe('the offset message id of a send', () => {
  test('finds its own delayed message, while it waits and after its delivery', async () => {
    await client.send('waits', 'first');
    const late = idOf(await client.send('waits', 'late', { TIMER_DELAY_SEC: 3_600 }));
    const soon = idOf(await client.send('waits', 'soon', { TIMER_DELAY_MS: 50 }));
    const due = idOf(await client.send('waits', 'due', { TIMER_DELIVER_MS: 1 }, { e: 1 }));
    expect(new Set([late, soon, due]).size).toBe(3);
    const [delivered] = await client.pull('waits', { queueOffset: 1 });
    expect(await view(soon)).toEqual(delivered);
    expect((await view(due)).body.toString()).toBe('due');
    // Tools track a message as consumed if a group's offset is greater than the message's.
    expect(await view(late)).toMatchObject({ body: Buffer.from('late'), queueOffset: 2 });
    const { messages } = await admin.messages.findById(late);
    expect(messages).toMatchObject([{ state: 'TIMER', offsetMessageId: late }]);
  });

  test('finds its own transactional message, before and after the commit', async () => {
    const sent = await client.send('waits', 'half', { ...HALF, UNIQ_KEY: 'h' }, { f: 4, e: 1 });
    expect(await view(idOf(sent))).toMatchObject({ messageId: 'h', queueId: 1 });
    await end(sent, 8);
    const committed = (await client.pull('waits', { queueId: 1 })).at(-1);
    expect(await view(idOf(sent))).toEqual(committed);
  });
});

test('a query by key returns the requested number of large messages', async () => {
  for (let i = 0; i < 5; i++) await client.send('keys', Buffer.alloc(40_000, i), { KEYS: 'k' });
  const found = await query('keys', 'k', { maxNum: 4 });
  expect(found.map(({ body }) => body[0])).toEqual([4, 3, 2, 1]);
});

describe('a transaction check', () => {
  test('has the header fields and properties of RocketMQ for a remoting producer', async () => {
    const properties = { ...HALF, UNIQ_KEY: 'asked', own: 'kept' };
    const sent = await client.send('checks', 'half', properties, { f: 4, e: 1 });
    await waitFor(() => checksOf('asked').length >= 2, 'two checks arrive');
    const checks = checksOf('asked').slice(0, 2);
    expect(checks.map(checkTimesOf)).toEqual([1, 2]);
    const position = decodeOffsetMessageId(idOf(sent))!.position;
    expect({ ...checks[0]!.fields }).toEqual({
      topic: 'checks',
      bname: 'broker-a',
      msgId: 'asked',
      transactionId: 'asked',
      offsetMsgId: idOf(sent),
      commitLogOffset: String(position),
      tranStateTableOffset: sent.fields['queueOffset'],
    });
    const [half] = messagesIn(checks[0]!);
    expect(half).toMatchObject({
      topic: 'checks',
      queueId: 1,
      queueOffset: Number(sent.fields['queueOffset']),
      physicalOffset: position,
    });
    expect(Object.fromEntries(half!.properties)).toMatchObject({
      ...properties,
      REAL_TOPIC: 'checks',
      REAL_QID: '1',
    });
    await end(sent, 12);
  });

  test('has its number in TRANSACTION_CHECK_TIMES for a gRPC producer', async () => {
    const times: unknown[] = [];
    const check = ({ properties }: MessageView): 'commit' | 'unknown' =>
      times.push(properties.get('TRANSACTION_CHECK_TIMES')) < 2 ? 'unknown' : 'commit';
    const producer = await cluster.producer({ checker: { check } });
    await producer.send({ topic: 'checks5', body: 'half' }, producer.beginTransaction());
    await waitFor(() => times.length >= 2, 'two checks arrive');
    expect(times.slice(0, 2)).toEqual(['1', '2']);
  });
});

describe('after the leader has stopped', () => {
  let sentId: string;
  let master: string;
  let checksBefore: number;

  beforeAll(async () => {
    sentId = idOf(await client.send('moves', 'old', { UNIQ_KEY: 'old', KEYS: 'k' }));
    await client.send('moves', 'half', { ...HALF, UNIQ_KEY: 'open' }, { f: 4 });
    await waitFor(() => checksOf('open').length >= 3, 'three checks arrive');
    await (await cluster.leader()).stop();
    master = (await cluster.leader()).grpc;
    checksBefore = checksOf('open').length;
  });

  test('tools get the new leader as the store host, which a message track requires', async () => {
    const found = [
      await view(sentId),
      ...(await query('moves', 'k')),
      ...(await query('moves', 'old', { _UNIQUE_KEY_QUERY: true })),
      ...(await client.pull('moves', { consumerGroup: TOOLS_GROUP })),
    ];
    expect(found).toMatchObject(Array(4).fill({ messageId: 'old', storeHost: master }));
  });

  test('an offset message id with the former leader finds its message', async () => {
    // Tools fall back to this query, and drop every result whose id is not the key.
    const [found] = await query('moves', sentId, { _UNIQUE_KEY_QUERY: true });
    expect(found).toMatchObject({ messageId: sentId, storeHost: master, body: Buffer.from('old') });
    expect(found!.properties.get('ORIGIN_UNIQ_KEY')).toBe('old');
    expect((await admin.messages.findById(sentId)).messages).toMatchObject([{ messageId: 'old' }]);
  });

  test('transaction checks continue their count', async () => {
    await waitFor(() => checksOf('open').length > checksBefore, 'the new leader checks');
    expect(checkTimesOf(checksOf('open')[checksBefore]!)).toBeGreaterThanOrEqual(3);
  });
});
