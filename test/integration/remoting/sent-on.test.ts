/* A consumer sends a message that it has received to another topic, and the copy arrives intact. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { type StoredMessage } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { transactionFlag } from '../../harness/messaging.js';
import { type Fields, type TestRemotingClient } from '../../harness/remoting-client.js';

/** Debezium puts a record's JSON key here, with the padding of a CHAR column. */
const KEYS = ' {"code":"AB    "} ';
const OWN = { TAGS: 'paid', KEYS, region: 'eu  west' };
const GRPC_OWN = { body: 'order', tag: 'paid', keys: ['a b', 'c'], properties: { region: 'eu' } };

let cluster: Cluster;
let client: TestRemotingClient;

beforeAll(async () => {
  const messageDelayLevel = '1s';
  cluster = await startCluster({ settings: { flushDiskType: 'ASYNC_FLUSH', messageDelayLevel } });
  client = cluster.remoting();
});

const first = async (topic: string, consumerGroup = topic): Promise<StoredMessage> =>
  (await client.pull(topic, { consumerGroup }))[0]!;

async function sent(topic: string, properties: Fields = {}): Promise<StoredMessage> {
  await client.send(topic, 'order', { UNIQ_KEY: topic, ...OWN, ...properties });
  return first(topic);
}

async function committed(topic: string): Promise<StoredMessage> {
  const properties = { UNIQ_KEY: topic, ...OWN, TRAN_MSG: true, PGROUP: 'senders' };
  const { fields } = await client.send(topic, 'order', properties, { f: transactionFlag.PREPARED });
  await client.ok('END_TRANSACTION', {
    producerGroup: 'senders',
    tranStateTableOffset: fields['queueOffset']!,
    msgId: topic,
    commitOrRollback: transactionFlag.COMMIT,
  });
  return first(topic);
}

/** @param delayLevel negative for a dead letter */
async function failed(
  { topic: group, physicalOffset }: StoredMessage,
  delayLevel: number,
): Promise<StoredMessage> {
  await client.ok('CONSUMER_SEND_MSG_BACK', { group, offset: physicalOffset, delayLevel });
  return first(`${delayLevel < 0 ? '%DLQ%' : '%RETRY%'}${group}`, group);
}

async function sentOverGrpc(topic: string, more: object): Promise<StoredMessage> {
  await (await cluster.producer()).send({ topic, ...GRPC_OWN, ...more });
  return first(topic);
}

async function committedOverGrpc(topic: string): Promise<StoredMessage> {
  const producer = await cluster.producer({ checker: { check: () => 'unknown' } });
  const transaction = producer.beginTransaction();
  await producer.send({ topic, ...GRPC_OWN }, transaction);
  await transaction.commit();
  return first(topic);
}

/** Sends all properties, as the Java client does. It also takes `TRAN_MSG` for a half message. */
function sendOn(message: StoredMessage, topic: string, more: Fields = {}): Promise<unknown> {
  const f = message.properties.has('TRAN_MSG') ? transactionFlag.PREPARED : 0;
  const properties = { ...Object.fromEntries(message.properties), ...more };
  return client.send(topic, message.body, properties, { a: 'forwarders', f });
}

const soon = (): number => Date.now() + 200;

describe.each<[string, 'MIXED' | 'PRIORITY', (topic: string) => Promise<StoredMessage>]>([
  ['normal', 'MIXED', sent],
  ['ordered', 'MIXED', (topic) => sent(topic, { __SHARDINGKEY: 'customer' })],
  ['delay-level', 'MIXED', (topic) => sent(topic, { DELAY: 1 })],
  ['timer', 'MIXED', (topic) => sent(topic, { TIMER_DELAY_MS: 200 })],
  ['priority', 'PRIORITY', (topic) => sent(topic, { _SYS_MSG_PRIORITY_: 0 })],
  ['transactional', 'MIXED', committed],
  ['retry', 'MIXED', async (topic) => failed(await sent(topic), 1)],
  ['dead-letter', 'MIXED', async (topic) => failed(await sent(topic), -1)],
  ['transactional-retry', 'MIXED', async (topic) => failed(await committed(topic), 1)],
  ['transactional-dead-letter', 'MIXED', async (topic) => failed(await committed(topic), -1)],
  ['grpc-ordered', 'MIXED', (topic) => sentOverGrpc(topic, { messageGroup: 'customer' })],
  ['grpc-timer', 'MIXED', (topic) => sentOverGrpc(topic, { deliveryTimestampMs: soon() })],
  ['grpc-transactional', 'MIXED', committedOverGrpc],
])('a received %s message', (topic, type, receive) => {
  test.concurrent('arrives unchanged in another topic, for both protocols', async () => {
    const target = `${topic}-copy`;
    await cluster.createTopic(topic, type);
    await cluster.createTopic(target, 'NORMAL');
    const original = await receive(topic);
    await sendOn(original, target);

    const isGrpc = topic.startsWith('grpc');
    const own = isGrpc ? { TAGS: 'paid', KEYS: 'a b c', region: 'eu' } : OWN;
    const copy = await first(target);
    expect(Object.fromEntries(copy.properties)).toMatchObject(own);
    expect(copy).toMatchObject({
      messageId: original.messageId,
      messageGroup: original.messageGroup,
    });
    expect(copy.body.toString()).toBe('order');

    const subscriptions = { [target]: 'paid' };
    const consumer = await cluster.simpleConsumer({ group: `${target}-grpc`, subscriptions });
    const [received] = await consumer.receive(1, 60_000);
    expect(received).toMatchObject({
      messageId: original.messageId,
      keys: isGrpc ? GRPC_OWN.keys : ['{"code":"AB', '"}'],
    });
    expect(received!.properties.get('region')).toBe(own.region);
  });
});

test('a transactional producer that sends a received message still decides about it', async () => {
  for (const topic of ['decided', 'undecided']) await cluster.createTopic(topic, 'MIXED');
  await sendOn(await committed('decided'), 'undecided', { PGROUP: 'forwarders' });
  // A new message is never taken for a copy, whatever its producer writes into PGROUP.
  const half = { f: transactionFlag.PREPARED };
  await client.send('undecided', 'new', { TRAN_MSG: true, PGROUP: 'other' }, half);
  await client.send('undecided', 'plain');
  expect((await client.pull('undecided')).map(({ body }) => body.toString())).toEqual(['plain']);
});

test('a lite message keeps its lite topic, and a topic of another type refuses it', async () => {
  for (const topic of ['lite', 'lite-copy']) await cluster.createTopic(topic, 'LITE');
  await cluster.createTopic('not-lite', 'NORMAL');
  const original = await sent('lite', { __LITE_TOPIC: 'session' });
  await sendOn(original, 'lite-copy');
  const copy = Object.fromEntries((await first('lite-copy')).properties);
  expect(copy).toMatchObject({ ...OWN, __LITE_TOPIC: 'session' });
  await expect(sendOn(original, 'not-lite')).rejects.toThrow('LITE');
});

test('keys that a consumer has replaced are not overridden by the original ones', async () => {
  for (const topic of ['keyed', 'rekeyed']) await cluster.createTopic(topic, 'NORMAL');
  await sendOn(await sentOverGrpc('keyed', {}), 'rekeyed', { KEYS: 'x y' });
  expect((await first('rekeyed')).keys).toEqual(['x', 'y']);
});
