import { randomBytes } from 'node:crypto';
import { deflateSync } from 'node:zlib';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type DeadLetterInfo } from '@raftmq/client';
import { messagesIn, requestCode, type StoredMessage } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { sendFields, type TestRemotingClient, type Fields } from '../../harness/remoting-client.js';

/* Retries, dead letters and resends of remoting consumers, frame by frame. */

let cluster: Cluster;
let admin: AdminClient;
let client: TestRemotingClient;

beforeAll(async () => {
  cluster = await startCluster({
    settings: {
      transactionCheckFirstMs: '100',
      transactionCheckIntervalMs: '100',
      transactionCheckMax: '1',
      messageDelayLevel: '1s',
    },
  });
  admin = cluster.admin;
  client = cluster.remoting();
});

const makeTopic = (name: string): Promise<void> => cluster.createTopic(name, 'MIXED', 2);

async function pull(
  consumerGroup: string,
  topic: string,
  more: Fields = {},
): Promise<StoredMessage> {
  return (await client.pull(topic, { consumerGroup, ...more }))[0]!;
}

const sendBack = (
  group: string,
  failed: StoredMessage,
  maxReconsumeTimes: number,
): Promise<unknown> =>
  client.ok('CONSUMER_SEND_MSG_BACK', { group, offset: failed.physicalOffset, maxReconsumeTimes });

/** Sends a failed message to the retry topic, as the Java client does when it is orderly. */
function sendAgain(
  group: string,
  failed: StoredMessage,
  topic: string,
  body: Buffer,
  more: Fields,
) {
  const properties = {
    ...Object.fromEntries(failed.properties),
    RETRY_TOPIC: topic,
    ORIGIN_MESSAGE_ID: failed.messageId,
    MIN_OFFSET: 0,
    MAX_OFFSET: 1_000_000,
    CONSUME_START_TIME: Date.now(),
    DELAY: 3,
  };
  return client.send(`%RETRY%${group}`, body, properties, { h: failed.flag!, ...more });
}

async function lettersOf(consumerGroup: string): Promise<DeadLetterInfo[]> {
  const letters: DeadLetterInfo[] = [];
  for await (const letter of admin.deadLetters.list({ consumerGroup })) letters.push(letter);
  return letters;
}

async function resend(consumerGroup: string, offset: number, toTopic = false): Promise<void> {
  const options = { brokerGroup: 'broker-a', consumerGroup, offsets: [offset], toTopic };
  expect(await admin.deadLetters.resend(options)).toMatchObject([{ error: null, sent: true }]);
}

async function storedIn(name: string): Promise<number> {
  const { queues } = (await admin.topics.list()).find(({ topic }) => topic.name === name)!;
  return queues.reduce((sum, { maxOffset }) => sum + maxOffset, 0);
}

/** What a copy must keep. Bodies are compared as text, because Jest is slow with large buffers. */
function contentOf(message: StoredMessage): object {
  const { messageId, tag, keys, userProperties, bornTimestampMs, bornHost, flag, sysFlag } =
    message;
  const body = message.body.toString('base64');
  return { messageId, body, tag, keys, userProperties, bornTimestampMs, bornHost, flag, sysFlag };
}

describe('a dead letter in a namespace', () => {
  const plain = Buffer.from('only a test');
  const fields = { e: 1, f: 0x301, g: 1_234, h: 77 };
  const properties = { TAGS: 't', KEYS: 'a b', own: 'ü', RETRY_TOPIC: 'orders' };

  beforeAll(async () => {
    await makeTopic('orders');
    await makeTopic('test%orders');
    await client.send('test%orders', deflateSync(plain, { level: 1 }), properties, fields);
  });

  test.each([
    ['concurrent', (group: string, failed: StoredMessage) => sendBack(group, failed, 0)],
    [
      'orderly',
      (group: string, failed: StoredMessage) =>
        sendAgain(group, failed, 'orders', plain, { j: 2, l: 1 }),
    ],
  ])('returns unchanged to its %s group, and to no other', async (name, giveUp) => {
    const group = `test%${name}`;
    const before = await storedIn('test%orders');
    const failed = await pull(group, 'test%orders', { queueId: 1 });
    await giveUp(group, failed);
    await resend(group, 0);
    expect([await storedIn('orders'), await storedIn('test%orders')]).toEqual([0, before]);
    const resent = await pull(group, `%RETRY%${group}`);
    expect(contentOf(resent)).toEqual(contentOf(failed));
    expect(resent.reconsumeTimes).toBe(0);
    expect(resent.properties.get('RETRY_TOPIC')).toBe('test%orders');

    await giveUp(group, resent);
    const origin = { originTopic: 'test%orders', originQueueId: 1 };
    expect(await lettersOf(group)).toMatchObject([origin, origin]);
    await resend(group, 1, true);
    const forAll = await pull('other', 'test%orders', { queueId: 1, queueOffset: before });
    expect(contentOf(forAll)).toEqual(contentOf(failed));
    expect(await storedIn('orders')).toBe(0);
  });

  test('stays in it when the original is stored in another broker group', async () => {
    const sent = { UNIQ_KEY: 'elsewhere', RETRY_TOPIC: 'orders', DLQ_ORIGIN_QUEUE_ID: 0 };
    await client.send('%RETRY%test%far', 'a', sent, { j: 2, l: 1 });
    await client.send('%DLQ%test%far', 'b', { ...sent, DLQ_ORIGIN_TOPIC: 'orders' });
    const origin = { originTopic: 'test%orders' };
    expect(await lettersOf('test%far')).toMatchObject([origin, origin]);
  });
});

test('a message that a client sends to the retry topic keeps its own body and properties', async () => {
  await makeTopic('twins');
  for (const body of ['one', 'two'])
    await client.send('twins', body, { UNIQ_KEY: 'twin', n: body });
  const marked = { UNIQ_KEY: 'twin', RETRY_TOPIC: 'twins', n: 'two', note: 'added' };
  await client.send('%RETRY%twins', 'two', marked, { j: 1 });
  const retry = await pull('twins', '%RETRY%twins');
  expect(retry.body.toString()).toBe('two');
  expect(retry.userProperties).toEqual(['n', 'two', 'note', 'added']);
});

describe.each([
  ['a message with 30 KiB of properties', 30 * 1024, 't'],
  ['the largest message that a send accepts', 32_767, 'u'],
])('%s', (_, sizeBytes, mark) => {
  const topic = mark.repeat(127);
  const UNIQ_KEY = mark.repeat(255);
  const isFull = sizeBytes === 32_767;

  /** Sends a message whose properties take exactly `sizeBytes` as stored. */
  async function sendLargest(to: string, more: Fields = {}, fields: Fields = {}): Promise<string> {
    const send = (own: string) =>
      client.call(
        'SEND_MESSAGE_V2',
        { ...sendFields(to, { UNIQ_KEY, own, ...more }), ...fields },
        Buffer.from('body'),
      );
    const { remark } = await send('x'.repeat(40_000));
    const takenBytes = Number(/take (\d+) bytes as stored; the limit is 32767/.exec(remark)![1]);
    const own = 'x'.repeat(40_000 - takenBytes + sizeBytes);
    expect(await send(own)).toMatchObject({ code: 0 });
    return own;
  }

  let own: string;
  beforeAll(async () => {
    await makeTopic(topic);
    own = await sendLargest(topic, isFull ? {} : { TIMER_DELIVER_MS: Date.now() + 100 });
  });

  async function pop(consumerGroup: string, from: string): Promise<StoredMessage[]> {
    const fields = { queueId: -1, maxMsgNums: 1, invisibleTime: 60_000, pollTime: 1_000 };
    return messagesIn(await client.call('POP_MESSAGE', { consumerGroup, topic: from, ...fields }));
  }

  test.each([
    ['send-back', 'b', (group: string, failed: StoredMessage) => sendBack(group, failed, 1)],
    [
      'a send to the retry topic',
      's',
      (group: string, failed: StoredMessage) =>
        sendAgain(
          group,
          failed,
          failed.properties.get('RETRY_TOPIC') ?? failed.topic,
          failed.body,
          { j: failed.reconsumeTimes + 1, l: 1 },
        ),
    ],
  ])('is retried, becomes a dead letter and is resent, with %s', async (_, letter, fail) => {
    const group = mark + letter.repeat(119);
    const failed = await pull(group, topic);
    await fail(group, failed);
    const retry = await pull(group, `%RETRY%${group}`);
    expect(isFull ? retry.topic : retry.properties.get('RETRY_TOPIC')).toBe(topic);
    await fail(group, retry);
    const reason = isFull ? 'not recorded: the properties are full' : 'attempts used up';
    expect(await lettersOf(group)).toMatchObject([
      { originTopic: topic, originQueueId: 0, attempts: 2, reason, properties: { own } },
    ]);
    expect(await pop('inspector', `%DLQ%${group}`)).toHaveLength(isFull ? 0 : 1);
    await resend(group, 0);
    const resent = await pull(group, `%RETRY%${group}`, { queueOffset: 1 });
    expect(contentOf(resent)).toEqual(contentOf(failed));
  });

  test('is delivered by POP, or becomes a dead letter at once', async () => {
    const group = `popper-${mark}`;
    const popped = (await pop(group, topic)).map(({ properties }) => properties.get('own'));
    expect(popped).toEqual(isFull ? [] : [own]);
    if (!isFull) return;
    const letter = await waitFor(async () => (await lettersOf(group))[0], 'a dead letter');
    expect(letter).toMatchObject({ originTopic: topic, properties: { own } });
  });

  test('becomes a dead letter of a gRPC consumer, and is resent to it', async () => {
    const group = mark + 'v'.repeat(119);
    await admin.consumerGroups.create({ name: group, fifo: false, maxAttempts: 1 });
    const subscriptions = { [topic]: '*' };
    const consumer = await cluster.simpleConsumer({ group, subscriptions, awaitMs: 100 });
    const next = () => waitFor(async () => (await consumer.receive(1, 60_000))[0], 'a message');
    await consumer.changeInvisible(await next(), 0);
    await waitFor(async () => {
      await consumer.receive(1, 60_000);
      return (await lettersOf(group)).length > 0;
    }, 'the message becomes a dead letter');
    await resend(group, 0);
    expect((await next()).properties.get('own')).toBe(own);
  });

  test('is checked and parked as a half message', async () => {
    const halves = `halves-${mark}`;
    await makeTopic(halves);
    client.asked.length = 0;
    const half = await sendLargest(halves, { TRAN_MSG: 'true', PGROUP: 'senders' }, { f: 4 });
    const check = await waitFor(
      () => client.asked.find(({ code }) => code === requestCode.CHECK_TRANSACTION_STATE),
      'a check arrives',
    );
    expect(messagesIn(check)[0]!.properties.get('TRANSACTION_CHECK_TIMES')).toBe('1');
    expect(messagesIn(check)[0]!.properties.get('own')).toBe(half);
    const parked = await waitFor(async () => {
      const { messages } = await admin.messages.findById(UNIQ_KEY);
      return messages.find((one) => one.topic === 'TRANS_CHECK_MAX_TIME_TOPIC');
    }, 'the half message is parked');
    expect(parked.userProperties['own']).toBe(half);
  });

  test('is delayed, and then retried', async () => {
    const later = `later-${mark}`;
    await makeTopic(later);
    const delayed = await sendLargest(later, { TIMER_DELIVER_MS: Date.now() + 100 });
    await sendBack(later, await pull(later, later), 1);
    const { properties } = await pull(later, `%RETRY%${later}`);
    expect([properties.get('RETRY_TOPIC'), properties.get('own')]).toEqual([later, delayed]);
  });

  test('becomes a dead letter when another broker group stores the original', async () => {
    const group = `far-${mark}`;
    const failed = { ...(await pull(group, topic)), body: Buffer.from('not stored here') };
    await sendAgain(group, failed, topic, failed.body, { j: 2, l: 1 });
    expect(await lettersOf(group)).toMatchObject([{ originTopic: topic, properties: { own } }]);
  });
});

test('a message becomes a dead letter although the client makes its body larger by compressing it', async () => {
  await makeTopic('random');
  const body = randomBytes(4 * 1024 * 1024);
  await client.send('random', body);
  const failed = await pull('random', 'random');
  await sendAgain('random', failed, 'random', deflateSync(body, { level: 0 }), {
    f: 0x301,
    j: 2,
    l: 1,
  });
  expect(await lettersOf('random')).toMatchObject([{ bodySizeBytes: body.length }]);
});

test('a message without space for the properties of a retry still becomes a dead letter', async () => {
  await makeTopic('full');
  const own = 'x'.repeat(32_767 - 'UNIQ_KEY=f;MSG_REGION=DefaultRegion;own=;'.length);
  await client.send('%RETRY%full', 'body', { UNIQ_KEY: 'f', own }, { j: 1 });
  await sendBack('full', await pull('full', '%RETRY%full'), 1);
  expect(await lettersOf('full')).toMatchObject([{ messageId: 'f', properties: { own } }]);
  await resend('full', 0);
  const resent = await pull('full', '%RETRY%full', { queueOffset: 1 });
  expect(resent.properties.get('own')).toBe(own);
});
