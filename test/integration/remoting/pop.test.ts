/* POP and server-side rebalancing with access control. compat/consume-modes.test.ts has the real client. */

import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { messagesIn, responseCode, SUCCESS, type StoredMessage } from '@raftmq/protocol';
import { decodeFrame, encodeFrame } from '@raftmq/rpc';
import { credentialsOf, startCluster, type Cluster } from '../../harness/index.js';
import { heartbeatOf, pullFields, type TestRemotingClient } from '../../harness/remoting-client.js';

const HOUR_MS = 3_600_000;
const MAX_ATTEMPTS = 5;

let cluster: Cluster;

beforeAll(async () => {
  const acl = ['Topic:pop*', 'Group:pop*', 'Topic:paid', 'Group:billing'].map((resource) => ({
    resource,
    actions: ['Sub' as const],
  }));
  cluster = await startCluster({ replicas: 3, secure: true, users: [{ name: 'app', acl }] });
  await cluster.waitForLogin('app');
});

const connect = async () => cluster.remoting(await cluster.follower(), credentialsOf('app'));

/**
 * A Java push consumer at a follower, and one message for it. Its group has the name of the topic.
 * @param limit its `maxReconsumeTimes`; null if it does not report one
 */
async function popConsumer(topic: string, limit: number | null, ageMs = 0) {
  await cluster.createTopic(topic);
  const group = { name: topic, fifo: false, maxAttempts: MAX_ATTEMPTS };
  await cluster.admin.consumerGroups.create(group);
  await cluster.remoting().send(topic, 'a', {}, { g: Date.now() - ageMs });
  const client = await connect();
  const report = (maxReconsumeTimes: number): void => {
    const info = { properties: { maxReconsumeTimes: String(maxReconsumeTimes) } };
    client.respond = () => ({ ...SUCCESS, body: Buffer.from(JSON.stringify(info)) });
  };
  if (limit !== null) report(limit);
  const fields = { ...pullFields(topic), queueId: -1, pollTime: 15_000 };
  const settle = (message: StoredMessage, more: object) => ({
    ...fields,
    extraInfo: message.properties.get('POP_CK')!,
    ...more,
  });
  return {
    client,
    report,
    pop: async (invisibleTime = 60_000, more = {}) =>
      messagesIn(await client.ok('POP_MESSAGE', { ...fields, invisibleTime, ...more }))[0]!,
    ack: (message: StoredMessage, more = {}) => client.call('ACK_MESSAGE', settle(message, more)),
    fail: (message: StoredMessage, more = {}) =>
      client.ok('CHANGE_MESSAGE_INVISIBLETIME', settle(message, { invisibleTime: 1, ...more })),
  };
}

test.each([
  { limit: '0', batchSize: '32', polled: 1 },
  { limit: undefined, batchSize: undefined, polled: 1 },
  { limit: '0', batchSize: '1', polled: 3 },
  { limit: '1', batchSize: '32', polled: 3 },
])(
  'a poll with the limit $limit and batches of $batchSize returns $polled of three messages',
  async ({ limit, batchSize, polled }) => {
    const topic = `pop-batch-${limit}-${batchSize}`;
    const { client } = await popConsumer(topic, null);
    for (const body of ['b', 'c']) await cluster.remoting().send(topic, body);
    const properties = { maxReconsumeTimes: limit, consumeMessageBatchMaxSize: batchSize };
    client.respond = () => ({ ...SUCCESS, body: Buffer.from(JSON.stringify({ properties })) });
    const fields = { ...pullFields(topic), queueId: -1, pollTime: 15_000, invisibleTime: 60_000 };
    expect(messagesIn(await client.ok('POP_MESSAGE', fields))).toHaveLength(polled);
  },
);

/** Changes the language in the frames that a client sends from now on. */
function speak({ socket }: TestRemotingClient, language: string): void {
  const write = socket.write.bind(socket);
  jest.spyOn(socket, 'write').mockImplementation((bytes, ended) => {
    const frame = decodeFrame(bytes as Buffer)!;
    return write(encodeFrame(frame, { ...frame, language }), ended);
  });
}

test.each([
  { language: 'OTHER', count: 1, asked: 0 },
  { language: 'GO', count: 1, asked: 0 },
  // It acknowledges a delivery above its limit, which it does not report.
  { language: 'RUST', count: 0, asked: 1 },
])(
  'a $language client gets full batches, and the count $count at the second delivery',
  async ({ language, count, asked }) => {
    const topic = `pop-language-${language}`;
    const { client } = await popConsumer(topic, null);
    for (const body of ['b', 'c']) await cluster.remoting().send(topic, body);
    speak(client, language);
    const fields = { ...pullFields(topic), queueId: -1, pollTime: 15_000, invisibleTime: 1 };
    const counts = async () =>
      messagesIn(await client.ok('POP_MESSAGE', fields)).map((one) => one.reconsumeTimes);
    expect([await counts(), await counts()]).toEqual([Array(3).fill(0), Array(3).fill(count)]);
    expect(client.asked).toHaveLength(asked);
  },
);

const deadLetters = async (consumerGroup: string) =>
  (await cluster.admin.deadLetters.page({ consumerGroup })).letters;

const committed = async (topic: string): Promise<string | undefined> =>
  (await cluster.remoting().ok('QUERY_CONSUMER_OFFSET', pullFields(topic))).fields['offset'];

describe('a batch acknowledgment', () => {
  /** The entry for one message, from the words of POP_CK that RocketMQ defines. */
  function entryOf({ topic, properties }: StoredMessage, b: unknown = [1, 0, 0, 0, 0, 0, 0, 0]) {
    const [so, pt, it, rq, , , q] = properties.get('POP_CK')!.split(' ').map(Number);
    return { c: topic, t: topic, r: '0', so, q, rq, pt, it, b };
  }
  const ack = (client: TestRemotingClient, ...acks: object[]) =>
    client.call('BATCH_ACK_MESSAGE', {}, { brokerName: 'broker-a', acks });

  test('ends the deliveries of several topics, with the bit set of Rust or of Java', async () => {
    const one = await popConsumer('pop-acks-1', null);
    const other = await popConsumer('pop-acks-2', 3);
    const entries = [entryOf(await one.pop()), entryOf(await other.pop(), 'AQ==')];
    for (const _ of ['first', 'repeated'])
      expect(await ack(one.client, ...entries)).toMatchObject({ code: responseCode.SUCCESS });
    expect([await committed('pop-acks-1'), await committed('pop-acks-2')]).toEqual(['1', '1']);
  });

  test('does not end a later delivery, or that of another message', async () => {
    const topic = 'pop-acks-stale';
    const { client, pop } = await popConsumer(topic, null);
    const expired = await pop(1);
    const current = await pop();
    await cluster.remoting().send(topic, 'b');
    const next = await pop();
    for (const entry of [
      entryOf(expired),
      entryOf(current, [0b10]),
      { ...entryOf(current), rq: 0 },
    ])
      expect((await ack(client, entry)).code).not.toBe(responseCode.SUCCESS);
    // It reports the refused message, and takes the other one.
    expect((await ack(client, entryOf(expired), entryOf(next))).code).not.toBe(
      responseCode.SUCCESS,
    );
    expect(await committed(topic)).toBe('0');
    await ack(client, entryOf(current));
    expect(await committed(topic)).toBe('2');
  });

  test('does not count where a client may have discarded the message', async () => {
    const { client, pop } = await popConsumer('pop-acks-limit', 3);
    await pop(1);
    expect((await ack(client, entryOf(await pop()))).code).not.toBe(responseCode.SUCCESS);
    expect(await committed('pop-acks-limit')).toBe('0');
  });

  test('needs the right to each group and topic, whichever name gives it', async () => {
    const { client, pop } = await popConsumer('pop-acks-denied', null);
    const own = entryOf(await pop());
    const { c, t, ...rest } = own;
    for (const foreign of [
      { c, topic: 'foreign' },
      { t, c: 'foreign' },
      { c, t, T: 'foreign' },
    ])
      expect((await ack(client, own, { ...rest, ...foreign })).remark).toContain('no permission');
    expect(await committed('pop-acks-denied')).toBe('0');
  });

  test('with too many messages is refused, with the limit', async () => {
    const entry = { c: 'pop-acks', t: 'pop-acks', b: new Array(129).fill(255) };
    expect((await ack(await connect(), entry)).remark).toContain('the limit is 1024');
  });
});

describe("the client's retry limit", () => {
  test.each([
    { limit: 0, hours: 0, counts: [0] },
    { limit: 2, hours: 0, counts: [0, 1, 2] },
    { limit: 2, hours: 3, counts: [0, 1, 2] },
    // At its limit, the client would acknowledge the failure of such an old message.
    { limit: 2, hours: 4, counts: [0, 1, 1] },
    { limit: 0, hours: 4, counts: [-1] },
  ])(
    'of $limit makes a message of $hours hours a dead letter after the counts $counts',
    async ({ limit, hours, counts }) => {
      const topic = `pop-limit-${limit}-${hours}`;
      const { pop, fail } = await popConsumer(topic, limit, hours * HOUR_MS);
      for (const count of counts) {
        expect(await deadLetters(topic)).toEqual([]);
        const message = await pop();
        expect(message.reconsumeTimes).toBe(count);
        await fail(message);
      }
      expect(await deadLetters(topic)).toMatchObject([{ attempts: counts.length }]);
      expect(await committed(topic)).toBe('1');
    },
  );

  test('does not end the deliveries that only waited in the client', async () => {
    const { pop, ack } = await popConsumer('pop-waited', 0);
    const messages = [await pop(1), await pop(1), await pop()];
    expect(messages.map(({ reconsumeTimes }) => reconsumeTimes)).toEqual([0, 0, 0]);
    await ack(messages[2]!);
    expect([await committed('pop-waited'), await deadLetters('pop-waited')]).toEqual(['1', []]);
  });

  test.each([
    { name: 'unknown', limit: null, counts: [0, 0, 0, 0, 0] },
    { name: 'the default', limit: -1, counts: [0, 1, 2, 3, 4] },
  ])("that is $name leaves the end to the group's limit", async ({ limit, counts }) => {
    const topic = `pop-group-${limit}`;
    const { pop, fail } = await popConsumer(topic, limit);
    const before = await cluster.metricSum(/pop_unknown_limit/);
    for (const count of counts) {
      const message = await pop();
      expect(message.reconsumeTimes).toBe(count);
      await fail(message);
    }
    const unknown = (await cluster.metricSum(/pop_unknown_limit/)) - before;
    expect(unknown).toBe(limit === null ? counts.length : 0);
    await waitFor(async () => {
      await pop(1, { pollTime: 0 }).catch(() => undefined);
      return (await deadLetters(topic)).length === 1;
    }, 'a dead letter');
  });

  test('is asked for once, and again after each heartbeat', async () => {
    const { client, report, pop } = await popConsumer('pop-asked', 3);
    await pop(1);
    expect([(await pop(1)).reconsumeTimes, client.asked.length]).toEqual([1, 1]);
    report(0);
    await client.ok('HEART_BEAT', {}, heartbeatOf('asked', 'pop-asked'));
    expect((await pop(1, { pollTime: 20_000 })).reconsumeTimes).toBe(0);
  });

  test.each([
    { when: 'unseen', hours: 0, retries: 2, lowered: 1, count: 1 },
    { when: 'after a failure', hours: 5, retries: 1, lowered: 1, count: 0 },
    { when: 'at once', hours: 5, retries: 0, lowered: 0, count: -1 },
  ])(
    'is lowered, and a message that the client discards $when returns',
    async ({ hours, retries, lowered, count }) => {
      const topic = `pop-lowered-${retries}`;
      const { report, pop, fail, ack } = await popConsumer(topic, 3, hours * HOUR_MS);
      for (let i = 0; i < retries; i++) await fail(await pop());
      const before = await cluster.metricSum(/pop_acks_refused/);
      const discarded = await pop(200);
      report(lowered);
      expect((await ack(discarded)).remark).toContain('maxReconsumeTimes');
      expect(await cluster.metricSum(/pop_acks_refused/)).toBe(before + 1);
      const again = await pop();
      expect(again.reconsumeTimes).toBe(count);
      await ack(again);
      expect(await committed(topic)).toBe('1');
    },
  );

  test('is confirmed only for acknowledgments that a lower one could cause', async () => {
    const { client, report, pop, ack } = await popConsumer('pop-confirmed', 3);
    await ack(await pop());
    expect(client.asked).toHaveLength(1);
    await cluster.remoting().send('pop-confirmed', 'b', {}, { g: Date.now() });
    await pop(1);
    const retry = await pop();
    client.respond = () => SUCCESS;
    expect((await ack(retry)).code).not.toBe(responseCode.SUCCESS);
    report(1);
    client.asked.length = 0;
    const responses = await Promise.all(Array.from({ length: 20 }, () => ack(retry)));
    expect(new Set(responses.map(({ code }) => code))).toEqual(new Set([responseCode.SUCCESS]));
    expect(client.asked.length).toBeLessThan(20);
    expect(await committed('pop-confirmed')).toBe('2');
  });

  test("does not apply to the gRPC consumers behind Apache's proxy", async () => {
    const { client, pop } = await popConsumer('pop-proxy', null, 5 * HOUR_MS);
    await pop(1, { pollTime: 20_000 });
    expect((await pop(1, { pollTime: 20_000 })).reconsumeTimes).toBe(1);
    expect(client.asked).toEqual([]);
  });
});

describe('a receipt', () => {
  test('identifies its message, whatever topic the request names', async () => {
    const { pop, fail, ack } = await popConsumer('pop-renamed', 2);
    const other = { topic: 'not permitted' };
    await fail(await pop(), other);
    expect((await ack(await pop(), other)).code).toBe(responseCode.SUCCESS);
    expect(await committed('pop-renamed')).toBe('1');
  });

  test('needs the permission on its own topic, and is valid for no other', async () => {
    const { pop, ack } = await popConsumer('pop-forged', 2);
    const message = await pop();
    const naming = (topic: string) => ({
      extraInfo: message.properties.get('POP_CK')!.replace('@pop-forged', `@${topic}`),
    });
    expect((await ack(message, naming('secret'))).remark).toContain('Topic:secret');
    expect((await ack(message, naming('paid'))).remark).toContain('was not issued');
    expect(await committed('pop-forged')).toBe('0');
  });

  test.each(['', ' 4711'])(
    'that ends after the handle, followed by %j, names no topic',
    async (suffix) => {
      const topic = `pop-old${suffix.trim()}`;
      const { pop, ack } = await popConsumer(topic, 2);
      const message = await pop();
      const extraInfo = message.properties.get('POP_CK')!.split(' ', 10).join(' ') + suffix;
      await ack(message, { extraInfo });
      expect(await committed(topic)).toBe('1');
    },
  );
});

describe('the POP retry topic of a group', () => {
  const topic = '%RETRY%billing_paid';
  const query = { consumerGroup: 'billing', clientId: 'c', messageModel: 'CLUSTERING', topic };
  const heartbeat = (...topics: string[]) => ({
    clientID: 'c',
    consumerDataSet: [
      { groupName: 'billing', subscriptionDataSet: topics.map((name) => ({ topic: name })) },
    ],
  });

  beforeAll(async () => {
    await cluster.createTopic('paid');
    await cluster.remoting().ok('GET_MAX_OFFSET', { topic, queueId: 0 });
  });

  test('needs no permission, and has no queues', async () => {
    const client = await connect();
    // The client keeps this subscription after it has unsubscribed from the topic.
    await client.ok('HEART_BEAT', {}, heartbeat(topic));
    await client.ok('HEART_BEAT', {}, heartbeat('paid', topic));
    expect(await client.json('QUERY_ASSIGNMENT', {}, query)).toEqual({
      messageQueueAssignments: [],
    });
    const listed = await cluster.run('client', 'list', '--json');
    expect(listed).toContain('"paid"');
    expect(listed).not.toContain(topic);
  });

  test('is not the retry topic of the group whose name it spells', async () => {
    const pull = (consumerGroup: string) =>
      cluster.remoting().call('PULL_MESSAGE', { ...pullFields(topic), consumerGroup });
    expect((await pull('billing')).remark).toContain('use a group with another name');
    expect((await pull('billing_paid')).code).toBe(responseCode.PULL_NOT_FOUND);
    expect((await pull('support')).code).toBe(responseCode.PULL_NOT_FOUND);
  });

  test("does not open another group's retry topic", async () => {
    const client = await connect();
    const other = '%RETRY%billing2_paid';
    for (const response of [
      await client.call('HEART_BEAT', {}, heartbeat('paid', other)),
      await client.call('QUERY_ASSIGNMENT', {}, { ...query, topic: other }),
    ])
      expect(response.remark).toContain('Group:billing2_paid');
  });
});
