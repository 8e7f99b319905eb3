import { gzipSync } from 'node:zlib';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import {
  type AdminClient,
  type FoundMessage,
  type MessageInput,
  type Producer,
  RejectedMessage,
  type ScanMessagesOptions,
  type ScanResult,
  type SendReceipt,
  type TopicInfo,
} from '@raftmq/client';
import { startCluster, type Cluster } from '../../harness/index.js';

/* Scans, searches, delayed messages, lite topics and dead-letter counts across two broker groups. */

const HOUR_MS = 3_600_000;
let cluster: Cluster;
let producers: Producer[];
let admin: AdminClient;

beforeAll(async () => {
  // Without a NameServer, each producer sends only to the broker group of its endpoint.
  cluster = await startCluster({ groups: 2, nameserver: false });
  admin = cluster.admin;
  producers = await Promise.all(
    cluster.brokers().map(({ grpc }) => cluster.producer({ endpoints: grpc })),
  );
});

const create = (
  name: string,
  type: TopicInfo['type'] = 'NORMAL',
  client = admin,
): Promise<unknown> => client.topics.create({ name, type, queues: 3, permission: 6 });
/** Two of three messages go to the first broker group. */
const send = (i: number, message: MessageInput): Promise<SendReceipt> =>
  producers[Number(i % 3 === 0)]!.send(message);
const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const ascending = (numbers: readonly number[]): number[] => [...numbers].sort((a, b) => a - b);

const run = (...args: string[]): Promise<string> => cluster.transcript(args);

describe('a topic with 300 messages', () => {
  const ids: string[] = [];
  beforeAll(async () => {
    await Promise.all([create('orders'), create('payments')]);
    const receipts = await Promise.all(
      range(300).map((i) =>
        // The tags Aa and BB have the same hash.
        send(i, {
          topic: 'orders',
          body: `${i}`,
          tag: i % 10 === 0 ? 'Aa' : 'BB',
          keys: [`order-${i}`],
          properties: { n: `${i}` },
        }),
      ),
    );
    ids.push(...receipts.map(({ messageId }) => messageId));
  });

  async function pages(options: Omit<ScanMessagesOptions, 'topic'>): Promise<number[][]> {
    const found: number[][] = [];
    for (let cursor: string | undefined; ;) {
      const page = await admin.messages.scan({ topic: 'orders', ...options, cursor });
      found.push(page.messages.map(({ body }) => Number(body.toString())));
      if (page.remaining === 0) return found;
      cursor = page.cursor;
    }
  }

  test.each(['newest', 'oldest'] as const)(
    'a scan from the %s has no gap and no repeat',
    async (order) => {
      const all = await pages({ order, count: 7 });
      expect(ascending(all.flat())).toEqual(range(300));
      expect(all).toHaveLength(43);
      const filtered = await pages({ order, count: 2, maxScanned: 25, tag: 'Aa', sql: 'n >= 100' });
      expect(ascending(filtered.flat())).toEqual(range(20).map((i) => 100 + 10 * i));
      const queues = await Promise.all(
        range(3).map((queueId) => pages({ order, queueId, count: 30 })),
      );
      expect(ascending(queues.flat(2))).toEqual(range(300));
    },
  );

  test('a scan stops at its budget, and reports what remains', async () => {
    const page = await admin.messages.scan({ topic: 'orders', sql: 'n < 0', maxScanned: 40 });
    expect(page).toMatchObject({ messages: [], scanned: 80, remaining: 220 });
    await expect(admin.messages.scan({ topic: 'orders', sql: 'n <' })).rejects.toMatchObject({
      code: 'ILLEGAL_FILTER_EXPRESSION',
    });
    await expect(admin.messages.scan({ topic: 'orders', cursor: 'x' })).rejects.toThrow('cursor');
    await expect(admin.messages.scan({ topic: 'none' })).rejects.toThrow('no topic none');
  });

  test('a time range includes both of its ends', async () => {
    const [{ storeTimestamp: atMs }] = (await admin.messages.findById(ids[150]!)).messages as [
      FoundMessage,
    ];
    const [before, at, after] = await Promise.all(
      [{ throughMs: atMs - 1 }, { fromMs: atMs, throughMs: atMs }, { fromMs: atMs + 1 }].map(
        async (times) => (await pages(times)).flat(),
      ),
    );
    expect(at).toContain(150);
    expect(ascending([...before!, ...at!, ...after!])).toEqual(range(300));
  });

  test('a tail returns only what arrives after its first page', async () => {
    await send(0, { topic: 'payments', body: 'old' });
    const tail = { topic: 'payments', order: 'tail' } as const;
    const { cursor, messages } = await admin.messages.scan(tail);
    expect(messages).toEqual([]);
    await send(1, { topic: 'payments', body: 'new', keys: ['order-7'] });
    const next = await admin.messages.scan({ ...tail, cursor });
    expect(next.messages.map(({ body }) => body.toString())).toEqual(['new']);
    expect((await admin.messages.scan({ ...tail, cursor: next.cursor })).messages).toEqual([]);
  });

  test('a search needs no topic, and takes an ID or a key', async () => {
    await send(1, { topic: 'payments', body: 'paid', keys: ['order-9'] });
    const topicsOf = async (text: string, topic?: string): Promise<string[]> =>
      (await admin.messages.search({ text, topic })).messages.map((message) => message.topic);
    expect(await topicsOf('order-9')).toEqual(['payments', 'orders']);
    expect(await topicsOf('order-9', 'orders')).toEqual(['orders']);
    expect(await topicsOf(ids[9]!)).toEqual(['orders']);
    expect(await topicsOf('order-')).toEqual([]);
    expect(await admin.messages.search({ text: 'order-9', count: 1 })).toMatchObject({
      more: true,
    });
  });

  test('the CLI filters and searches', async () => {
    const list = ['message', 'list', '--topic', 'orders'];
    const [found, stopped, searched] = await Promise.all([
      run(...list, '--tag', 'Aa', '--sql', 'n > 280'),
      run(...list, '--sql', 'n < 0', '--max-scanned', '10'),
      run('message', 'search', 'order-33'),
    ]);
    expect(found).toMatch(/^0 MESSAGE ID.*\n.* order-290 +290\n$/);
    expect(stopped).toContain('stopped after 20 of 300 messages');
    expect(searched).toMatch(/orders +broker-b .* order-33 +33\n$/);
  });
});

test('delayed messages are listed by due time, and an operator recalls one', async () => {
  await Promise.all([create('reminders', 'DELAY'), create('other', 'DELAY')]);
  const receipts = await Promise.all(
    range(9).map((i) =>
      send(i, { topic: 'reminders', body: 'x', keys: [`r${i}`], delayMs: (9 - i) * HOUR_MS }),
    ),
  );
  const keys: string[] = [];
  let cursor: string | undefined;
  do {
    const page = await admin.delayedMessages.list({ count: 2, cursor });
    keys.push(...page.messages.flatMap((message) => message.keys));
    cursor = page.cursor ?? undefined;
  } while (cursor !== undefined);
  expect(keys).toEqual(range(9).map((i) => `r${8 - i}`));
  const soon = await admin.delayedMessages.list({ throughMs: Date.now() + 2.5 * HOUR_MS });
  expect(soon).toMatchObject({ messages: [{ keys: ['r8'] }, { keys: ['r7'] }], cursor: null });

  const message = (await admin.delayedMessages.list({ text: 'r4' })).messages[0]!;
  await expect(admin.delayedMessages.recall({ ...message, topic: 'other' })).rejects.toThrow(
    'no such pending',
  );
  expect(await run('delayed', 'recall', receipts[4]!.messageId, '--yes')).toMatch(
    /^0 recalled 1 message/,
  );
  await expect(admin.delayedMessages.recall(message)).rejects.toThrow(
    'already delivered or recalled',
  );
  expect(await run('delayed', 'list', '--through', '330m')).toMatch(/ r8\n.* r7\n.* r6\n.* r5\n$/);
});

test('lite topics are listed by name', async () => {
  await create('sessions', 'LITE');
  for (const [i, liteTopic] of ['u3', 'u1', 'x', 'u2', 'u1'].entries())
    await send(i, { topic: 'sessions', body: 'x', liteTopic });
  expect(await admin.liteTopics.list({ topic: 'sessions', prefix: 'u', count: 2 })).toMatchObject({
    liteTopics: [{ name: 'u1', messages: 2 }, { name: 'u2' }],
    total: 3,
    more: true,
  });
  expect(await run('topic', 'lite', 'sessions', '--after', 'u2')).toMatch(/ACTIVE\nu3 .*\nx .*\n$/);
});

describe('a search in bodies', () => {
  const topic = 'documents';
  beforeAll(async () => {
    await create(topic);
    for (const i of range(30))
      await send(i, { topic, body: i % 2 === 0 ? `{"order":{"n":${i}}}` : 'text' });
    const json = '{"order":{"n":30}}';
    const client = cluster.remoting(cluster.node());
    for (const body of [
      gzipSync(json),
      gzipSync(json.padEnd(300_000)),
      gzipSync(json).subarray(0, 15),
    ])
      await client.send(topic, body, {}, { f: 1 });
  });

  test.each(['newest', 'oldest'] as const)(
    'from the %s counts each message once',
    async (order) => {
      const pages: ScanResult[] = [];
      const query = { topic, order, body: 'order.n >= 10', count: 2 };
      while (pages.at(-1)?.remaining !== 0)
        pages.push(await admin.messages.scan({ ...query, cursor: pages.at(-1)?.cursor }));
      const found = pages.flatMap(({ messages }) =>
        messages.map(({ body }) => JSON.parse(body.toString()).order.n),
      );
      expect(ascending(found)).toEqual(range(11).map((i) => 10 + 2 * i));
      const totals = (['scanned', 'notJson', 'tooLarge', 'unreadable'] as const).map((name) =>
        pages.reduce((total, page) => total + { ...page, ...page.skipped }[name], 0),
      );
      expect(totals).toEqual([33, 15, 1, 1]);
    },
  );

  test('is suggested and resumed by the CLI, which reports what it skipped', async () => {
    const list = (...flags: string[]) => run('message', 'list', '--topic', topic, ...flags);
    expect(await list('--sql', 'n = 30')).toContain('--sql reads only properties');
    const first = await list('--body', 'order.n = 30', '--max-scanned', '5');
    const [, cursor] = /after 10 of 33 messages.*--cursor (\S+)/.exec(first)!;
    const rest = await list('--body', 'order.n = 30', '--cursor', cursor!);
    expect(rest).toContain('{"order":{"n":30}}');
    expect(rest).toMatch(/^1 .*examined 23 of 23.*1 body above 256 KiB.*1 body could not/s);
    const tail = await run(
      'message',
      'tail',
      '--topic',
      topic,
      '--body',
      'order.n = 30',
      '--count',
      '1',
    );
    expect(tail).toContain('{"order":{"n":30}}');
    expect(tail).toContain('1 body above 256 KiB');
  });
});

test('dead letters are counted, selected by reason and resent to the failing group only', async () => {
  await create('jobs');
  await Promise.all(range(10).map((i) => send(i, { topic: 'jobs', body: `${i}` })));
  const failing = await Promise.all(
    cluster.brokers().map(({ grpc }) =>
      cluster.pushConsumer({
        endpoints: grpc,
        group: 'workers',
        subscriptions: { jobs: '*' },
        listener: ({ body }) =>
          Promise.reject(
            new RejectedMessage(Number(body.toString()) < 4 ? 'bad address' : 'timeout'),
          ),
      }),
    ),
  );
  await waitFor(async () => (await admin.deadLetters.counts()).groups[0]?.total === 10);
  await Promise.all(failing.map((consumer) => consumer.close()));
  expect(await run('dlq', 'counts', '--group', 'workers')).toMatch(
    /timeout +jobs +6 .*\nbad address +jobs +4 /,
  );

  const selection = { consumerGroup: 'workers', reason: 'bad address', count: 3 };
  const first = await admin.deadLetters.page(selection);
  const second = await admin.deadLetters.page({ ...selection, cursor: first.cursor! });
  expect(new Set([...first.letters, ...second.letters].map((one) => one.messageId)).size).toBe(4);
  expect(second).toMatchObject({ letters: [{ reason: 'bad address' }], cursor: null });
  expect((await admin.deadLetters.page({ ...selection, throughMs: 1 })).letters).toEqual([]);

  expect(await run('dlq', 'resend', 'workers', '--reason', 'bad address')).toMatch(
    /^0 4 sent again/,
  );
  expect((await admin.deadLetters.counts()).groups).toMatchObject([
    { consumerGroup: 'workers', total: 10, waiting: 6 },
  ]);
  expect((await admin.deadLetters.reasons('workers')).reasons).toMatchObject([{ count: 6 }]);
  expect((await admin.deadLetters.page({ ...selection, waitingOnly: true })).letters).toEqual([]);
  expect((await admin.messages.scan({ topic: 'jobs' })).messages).toHaveLength(10);
  const consumer = await cluster.simpleConsumer({
    endpoints: cluster.node().grpc,
    group: 'workers',
    subscriptions: { jobs: '*' },
    awaitMs: 100,
  });
  const bodies: string[] = [];
  await waitFor(
    async () =>
      bodies.push(...(await consumer.receive(8, 60_000)).map(({ body }) => body.toString())) >= 2,
  ).finally(() => consumer.close());
  expect(bodies.sort()).toEqual(['1', '2']);

  const discard = (...flags: string[]): Promise<string> =>
    run('dlq', 'discard', 'workers', ...flags);
  expect(await discard('--all')).toMatch(/^2 .*--yes to discard 6 dead letters/s);
  expect(await discard('--reason', '', '--yes')).toMatch(/^2 /);
  expect(await discard('--id', first.letters[0]!.messageId, '--yes')).toMatch(/^2 .*no waiting/s);
  expect(await discard('--reason', 'timeout', '--yes')).toMatch(/^0 .*6 discarded, 0 failed/s);
  expect(await run('audit')).toMatch(/DiscardDeadLetters.*Group:workers.*discardedOffsets\W+\d/);
  await cluster.node().restart();
  await cluster.eventually('the marks are loaded from the checkpoint', async () => {
    expect((await admin.deadLetters.counts()).groups).toMatchObject([{ waiting: 0, discarded: 6 }]);
    return true;
  });
  expect(await run('dlq', 'resend', 'workers', '--all')).toMatch(/^0 .*0 sent again, 4 had/s);
});

test('a user finds and recalls only the messages of permitted topics', async () => {
  const acl = [
    { resource: 'Topic:own', actions: ['Get', 'Update'] },
    { resource: 'Cluster:*', actions: ['Get'] },
  ] as const;
  const cluster = await startCluster({ secure: true, groups: 2, users: [{ name: 'tenant', acl }] });
  const producer = await cluster.producer();
  const ids: string[] = [];
  for (const topic of ['foreign', 'own']) {
    await create(topic, 'MIXED', cluster.admin);
    ids.push((await producer.send({ topic, body: 'x', keys: ['k'] })).messageId);
    await producer.send({ topic, body: 'x', delayMs: HOUR_MS });
  }
  const { messages, delayedMessages, deadLetters } = cluster.as('tenant');
  expect((await messages.search({ text: 'k' })).messages).toMatchObject([{ topic: 'own' }]);
  expect((await messages.search({ text: ids[0]! })).messages).toEqual([]);
  expect((await delayedMessages.list()).messages).toMatchObject([{ topic: 'own' }]);
  const foreign = (await cluster.admin.delayedMessages.list({ topic: 'foreign' })).messages[0]!;
  await expect(delayedMessages.recall(foreign)).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  await expect(delayedMessages.recall({ ...foreign, topic: 'own' })).rejects.toThrow('no such');
  await expect(deadLetters.counts()).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  expect((await cluster.admin.delayedMessages.list()).messages).toHaveLength(2);
});
