/* What makes a remoting send a half message, and which decisions end its transaction. */
import { beforeAll, expect, test } from '@jest/globals';
import { decodeOffsetMessageId, encodeSendPart } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { transactionFlag } from '../../harness/messaging.js';
import { sendFields, type Fields, type TestRemotingClient } from '../../harness/remoting-client.js';

const { PREPARED, COMMIT, ROLLBACK } = transactionFlag;
const HALF = { TRAN_MSG: 'true', PGROUP: 'senders' };
/** Every stored message has a region. */
const RECEIVED = { ...HALF, MSG_REGION: 'DefaultRegion' };

let cluster: Cluster;
let client: TestRemotingClient;
let topics = 0;

beforeAll(async () => {
  const settings = { flushDiskType: 'ASYNC_FLUSH', messageDelayLevel: '1s' };
  cluster = await startCluster({ settings });
  client = cluster.remoting();
});

async function newTopic(): Promise<string> {
  await cluster.createTopic(`topic-${++topics}`, 'MIXED');
  return `topic-${topics}`;
}

/** The bodies in the topic, apart from a last one that this function sends. */
async function delivered(topic: string): Promise<string[]> {
  await client.send(topic, 'last');
  return (await client.pull(topic)).map(({ body }) => body.toString()).slice(0, -1);
}

/** Sends a half message without the flag. @returns a decision with what the response says */
async function begin(topic: string, id: string): Promise<Fields> {
  const { fields } = await client.send(topic, id, { ...HALF, UNIQ_KEY: id });
  return {
    producerGroup: 'senders',
    tranStateTableOffset: fields['queueOffset']!,
    commitLogOffset: decodeOffsetMessageId(fields['msgId']!)!.position,
    msgId: fields['msgId']!,
  };
}

test.each<[string, 'waits' | 'is delivered', Fields, number]>([
  ['TRAN_MSG alone', 'waits', HALF, 0],
  ['TRAN_MSG in upper case', 'waits', { ...HALF, TRAN_MSG: 'TRUE' }, 0],
  ['TRAN_MSG and the commit flag', 'waits', HALF, COMMIT],
  ['the flag alone', 'waits', {}, PREPARED],
  ['the flag and TRAN_MSG=false', 'waits', { TRAN_MSG: 'false' }, PREPARED],
  ['TRAN_MSG=false', 'is delivered', { TRAN_MSG: 'false' }, 0],
  ['a property tran_msg', 'is delivered', { tran_msg: 'true' }, 0],
  ['an earlier delivery and its own PGROUP', 'waits', RECEIVED, 0],
  ['an earlier delivery and another PGROUP', 'is delivered', { ...RECEIVED, PGROUP: 'other' }, 0],
])('a message with %s %s', async (_name, outcome, properties, f) => {
  const topic = await newTopic();
  await client.send(topic, 'body', { UNIQ_KEY: topic, ...properties }, { f });
  expect(await delivered(topic)).toEqual(outcome === 'waits' ? [] : ['body']);
});

test('a retry of a committed message needs no second decision', async () => {
  const topic = await newTopic();
  await client.send(topic, 'delayed', { ...HALF, DELAY: 1 }, { j: 1 });
  expect(await client.pull(topic)).toHaveLength(1);
  const retries = `%RETRY%${topic}`;
  await client.send(retries, 'retry', { ...RECEIVED, RETRY_TOPIC: topic }, { j: 1 });
  expect(await client.pull(retries, { consumerGroup: topic })).toHaveLength(1);
});

test('a batch can have committed messages, but no half message', async () => {
  const topic = await newTopic();
  const send = (ofBatch: Fields, ofMessage: Record<string, string>): Promise<unknown> => {
    const properties = new Map(Object.entries(ofMessage));
    const body = encodeSendPart({ flag: 0, body: Buffer.from('body'), properties });
    return client.ok('SEND_BATCH_MESSAGE', sendFields(topic, ofBatch), body);
  };
  await expect(send({}, HALF)).rejects.toThrow('a batch cannot');
  await expect(send(HALF, {})).rejects.toThrow('a batch cannot');
  await send({}, RECEIVED);
  expect(await delivered(topic)).toEqual(['body']);
});

test.each<[string, (id: string) => Fields]>([
  ['its offset message ID', () => ({})],
  ['its offset message ID and its transaction ID', (transactionId) => ({ transactionId })],
  ['its position', () => ({ msgId: '' })],
  ['its ID', (msgId) => ({ msgId, commitLogOffset: 0 })],
])('a decision can name a half message by %s', async (_name, naming) => {
  const topic = await newTopic();
  for (const [id, commitOrRollback] of Object.entries({ refund: ROLLBACK, payment: COMMIT })) {
    const decision = { ...(await begin(topic, id)), ...naming(id), commitOrRollback };
    await client.ok('END_TRANSACTION', decision);
  }
  expect(await delivered(topic)).toEqual(['payment']);
});

test('a decision that names another producer group or message ends nothing', async () => {
  const topic = await newTopic();
  const own = await begin(topic, 'own');
  const other = await begin(topic, 'other');
  for (const change of [
    { producerGroup: 'others' },
    { tranStateTableOffset: other['tranStateTableOffset']! },
    { msgId: other['msgId']! },
    { msgId: 'other' },
    { msgId: '', commitLogOffset: other['commitLogOffset']! },
    { transactionId: 'other' },
  ] as Fields[]) {
    const decision = { ...own, ...change, commitOrRollback: ROLLBACK };
    await expect(client.ok('END_TRANSACTION', decision)).rejects.toThrow('no open transaction');
  }
  for (const one of [own, other])
    await client.ok('END_TRANSACTION', { ...one, commitOrRollback: COMMIT });
  expect(await delivered(topic)).toEqual(['own', 'other']);
});
