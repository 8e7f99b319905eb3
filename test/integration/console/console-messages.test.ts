/* The console's routes for stored messages, dead letters, delayed messages and transactions. */
import { execFileSync } from 'node:child_process';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, RejectedMessage } from '@raftmq/client';
import {
  hexDump,
  indentJson,
  isJson,
} from '../../../packages/console/web/src/messages/body-format.js';
import { commands } from '../../../packages/console/web/src/messages/commands.js';
import { CHINESE_DESCRIPTIONS } from '../../../packages/console/web/src/settings/descriptions.js';
import { commandLine } from '../../../packages/console/web/src/ui/command-line.js';
import { call, type ConsoleResponse, startTestConsole } from '../../harness/console-client.js';
import { raftmqInProcess, startCluster, type Cluster } from '../../harness/index.js';

let cluster: Cluster;
let admin: AdminClient;
let url: string;

beforeAll(async () => {
  cluster = await startCluster();
  admin = cluster.admin;
  const topics = {
    orders: 'NORMAL',
    jobs: 'NORMAL',
    fifo: 'FIFO',
    later: 'DELAY',
    paid: 'TRANSACTION',
    chat: 'LITE',
    urgent: 'PRIORITY',
  } as const;
  for (const [name, type] of Object.entries(topics)) await cluster.createTopic(name, type, 8);
  url = await startTestConsole(cluster);
});

const api = (route: string, body?: object): Promise<ConsoleResponse> =>
  call(`${url}/api/v1`, route, body === undefined ? {} : { body });
const send = async (topic: string, body: object): Promise<string> =>
  ((await api(`POST /topics/${topic}/messages`, body)).json as { messageId: string }).messageId;

/** Runs a command that a page shows, with the real CLI. @returns its exit code and output */
async function run(args: readonly (string | number)[], signal?: AbortSignal): Promise<string> {
  const { code, stdout, stderr } = await raftmqInProcess(
    args.map(String),
    cluster.variables(),
    signal,
  );
  return `${code} ${(stdout + stderr).trimEnd()}`;
}

describe('stored messages', () => {
  test('a search by key returns the exact body, as text or as Base64', async () => {
    const body = '{"id":9223372036854775807}';
    const id = await send('orders', { body, keys: ['order-1'] });
    await send('jobs', { bodyBase64: '/wA=', keys: ['binary'] });
    expect((await api('GET /messages?q=order-1')).json).toMatchObject({
      messages: [{ messageId: id, topic: 'orders', body, bodyBase64: null, dueTimestamp: null }],
      missing: [],
    });
    expect((await api('GET /messages?q=binary')).json.messages).toMatchObject([
      { body: null, bodyBase64: '/wA=' },
    ]);
    expect((await api(`GET /messages/${id}/trace`)).json.traces).toMatchObject([{ events: [] }]);
    expect((await api('GET /messages/none')).outcome).toBe('404 MESSAGE_NOT_FOUND');
    expect((await api('GET /messages/none/trace')).outcome).toBe('404 MESSAGE_NOT_FOUND');
  });

  test('a body that is truncated within a character is still text', async () => {
    const id = await send('orders', { body: '订单' });
    expect((await api(`GET /messages/${id}?maxBodyBytes=5`)).json.messages).toMatchObject([
      { body: '订', bodyComplete: false, bodySize: 6 },
    ]);
  });

  test('a scan filters and continues, and a tail gets new messages', async () => {
    const { nextCursor } = (await api('GET /topics/orders/messages?order=tail')).json;
    for (const n of ['1', '2', '3']) await send('orders', { body: n, tag: 'a', properties: { n } });
    const tail = await api(`GET /topics/orders/messages?order=tail&cursor=${nextCursor}`);
    expect(tail.json.messages).toMatchObject([{ body: '1' }, { body: '2' }, { body: '3' }]);
    const scan = 'GET /topics/orders/messages?tag=a&sql=n%3C3&maxScanned=1';
    const first = (await api(scan)).json;
    expect(first).toMatchObject({ messages: [], scanned: 1 });
    expect((await api(`${scan}&cursor=${first.nextCursor}`)).json.messages).toMatchObject([
      { body: '2' },
    ]);
    expect((await api('GET /topics/orders/messages?sql=n%3C')).outcome).toBe(
      '400 ILLEGAL_FILTER_EXPRESSION',
    );
  });
});

test('a delayed message is recalled, but not by a dry run', async () => {
  const id = await send('later', { body: 'x', keys: ['remind'], delayMs: 3_600_000 });
  expect((await api('GET /delayed?q=remind')).json).toMatchObject({
    messages: [{ messageId: id }],
    nextCursor: null,
  });
  expect((await api(`GET /messages/${id}`)).json.messages).toMatchObject([
    { state: 'TIMER', queueOffset: null },
  ]);
  expect((await api(`DELETE /delayed/${id}?dryRun=true`)).json.messages).toHaveLength(1);
  expect((await api(`DELETE /delayed/${id}`)).outcome).toBe('200');
  expect((await api(`DELETE /delayed/${id}`)).outcome).toBe('409 RECALL_FAILED');
});

test('a transaction is decided once, and not by a dry run', async () => {
  const id = await send('paid', { body: 'pay', transaction: 'open' });
  const decide = (word: string, topic = 'paid') =>
    api(`POST /transactions/${id}/${word}`, { topic });
  expect((await decide('rollback?dryRun=true')).json).toMatchObject({
    state: 'pending',
    message: { body: 'pay' },
  });
  expect((await api('GET /transactions')).json).toMatchObject({
    transactions: [{ transactionId: expect.stringContaining(id) }],
    more: false,
  });
  expect((await api('POST /transactions/resume?dryRun=true', {})).json).toEqual({ parked: 0 });
  expect((await decide('commit', 'orders')).status).toBe(404);
  expect((await decide('commit')).outcome).toBe('200');
  expect((await decide('rollback')).outcome).toBe('400 INVALID_TRANSACTION_ID');
  expect((await admin.messages.scan({ topic: 'paid' })).messages).toHaveLength(1);
});

describe('dead letters', () => {
  beforeAll(async () => {
    await cluster.createTopic('mail');
    for (const body of ['full', 'bounce', 'full', 'full']) await send('mail', { body });
    const consumer = await cluster.pushConsumer({
      group: 'mailer',
      subscriptions: { mail: '*' },
      listener: ({ body }) => Promise.reject(new RejectedMessage(body.toString())),
    });
    await waitFor(async () => (await admin.deadLetters.counts()).groups[0]?.total === 4).finally(
      () => consumer.close(),
    );
  });

  test('are counted, exported, and resent once', async () => {
    expect((await api('GET /dead-letters')).json.groups).toMatchObject([
      { consumerGroup: 'mailer', waiting: 4 },
    ]);
    expect((await api('GET /dead-letters/mailer/reasons')).json.reasons).toMatchObject([
      { reason: 'full', count: 3 },
      { reason: 'bounce' },
    ]);
    const { brokerGroup, queueOffset } = (await api('GET /dead-letters/mailer?reason=full&limit=1'))
      .json.letters[0];
    const letters = [{ brokerGroup, queueOffset }];
    const matching = { reason: 'bounce' };
    expect(
      (await api('POST /dead-letters/mailer/export', { matching })).json.letters,
    ).toMatchObject([{ body: 'bounce', originTopic: 'mail' }]);
    const resend = (body: object, query = '') =>
      api(`POST /dead-letters/mailer/resend${query}`, body);
    expect((await resend({ letters }, '?dryRun=true')).json).toMatchObject({
      waiting: 1,
      topics: ['mail'],
    });
    expect((await resend({ letters })).json).toMatchObject({ resent: 1, failed: 0 });
    expect((await resend({ letters })).json).toMatchObject({ resent: 0, resentBefore: 1 });
    expect((await resend({ matching: { reason: 'full' } })).json).toMatchObject({
      resent: 2,
      more: false,
    });
    const discard = 'POST /dead-letters/mailer/discard';
    expect((await api(discard, { matching })).outcome).toBe('400 BAD_REQUEST');
    const stale = { letters: [{ brokerGroup, queueOffset, messageId: 'other' }] };
    expect((await api(`${discard}?dryRun=true`, stale)).status).toBe(404);
    expect((await resend({})).outcome).toBe('400 BAD_REQUEST');
    expect((await resend({ letters: [{ brokerGroup, queueOffset: 99 }] })).status).toBe(404);
    expect((await admin.deadLetters.counts()).groups).toMatchObject([{ waiting: 1 }]);
  });

  test('the commands of their pages run', async () => {
    const conditions = {
      reason: 'bounce',
      topic: 'mail',
      fromMs: 1,
      throughMs: Date.now() + 1_000,
    };
    expect(await run(commands.letterCounts())).toMatch(/^0 .*\nmailer/);
    expect(await run(commands.letters('mailer', conditions, true))).toMatch(/^0 .*\n.*bounce$/);
    expect(await run(commands.discard('mailer', [], conditions))).toMatch(/discard 1 dead letter /);
    expect(await run(commands.resend('mailer', ['a', 'b'], conditions, true))).toMatch(/^0 0 sent/);
    expect(await run(commands.resend('mailer', [], conditions, false))).toMatch(/^0 1 sent/);
    expect(await run(commands.resend('mailer', [], {}, false))).toMatch(/^0 0 sent again, 4 had/);
  });
});

test('the commands of the other pages run', async () => {
  const sent = async (topic: string, fields: object): Promise<string> => {
    const printed = await run(commands.send(topic, { body: '-1', ...fields }));
    expect(printed).toMatch(/^0 \w+ stored/);
    return printed.split(' ')[1]!;
  };
  const id = await sent('orders', { tag: 'cli', keys: ['k1', 'k2'], properties: { n: '7' } });
  await sent('fifo', { messageGroup: 'g' });
  await sent('chat', { liteTopic: 'user-1' });
  await sent('urgent', { priority: 0 });
  const delayed = await sent('later', { delayMs: 60_000 });
  const open = [
    await sent('paid', { transaction: 'open' }),
    await sent('paid', { transaction: 'open' }),
  ];
  const filter = { topic: 'orders', tag: 'cli', sql: 'n = 7', body: '$ < 0' };
  for (const [args, expected] of [
    [commands.search('k2', ''), id],
    [commands.list(filter), id],
    [commands.list({ ...filter, fromMs: 1, throughMs: Date.now() + 1_000 }), id],
    [commands.trace(id), id],
    [commands.get(id, 'orders'), id],
    [commands.delayed('later', delayed, '5m'), delayed],
    [[...commands.recall(delayed, 'later'), '--yes'], 'recalled 1'],
    [commands.transactions('paid', 'pending'), open[0]!],
    [commands.resume('', ''), 'for 0 transactions'],
    [commands.decide('commit', open[0]!, 'paid'), 'is committed'],
    [[...commands.decide('rollback', open[1]!, 'paid'), '--yes'], 'is rolled-back'],
  ] as const)
    expect(await run(args)).toMatch(new RegExp(`^0 .*${expected}`, 's'));
  expect(await run(commands.resume(id, 'paid'))).toMatch(/^1 .*is parked/);
  expect(await run(commands.verify(id, 'orders', 'mailer'))).toMatch(/^1 .*mailer/);
  expect(await run(commands.tail(filter), AbortSignal.abort())).toBe('0 ');
  expect((await api('GET /topics/chat/lite-topics')).json.liteTopics).toMatchObject([
    { name: 'user-1' },
  ]);
});

test('a command can be pasted into a terminal, whatever a producer wrote', () => {
  const words = ["it's $HOME `id` *", '', '订单', 'two\nlines', "a\r\tb\x1b1\\n'", 'c\u0085\u202e'];
  const line = commandLine(words);
  // A terminal acts on control characters before the shell sees the quotes.
  expect(line).not.toMatch(/[\p{Cc}\p{Bidi_Control}]/u);
  if (process.platform === 'win32') return;
  const printed = execFileSync('bash', ['-c', line.replace('raftmq', "printf '%s\\0'")]);
  expect(printed.toString().split('\0')).toEqual([...words, '']);
});

describe('the body view', () => {
  const indented = (text: string): string =>
    indentJson(text)
      .map((token) => token.text)
      .join('');

  test('changes only white space in JSON', () => {
    const text = '{"2":9223372036854775807,"1":[],"1":[1.10,"a\\": {b}"],"__proto__":{}}';
    expect(indented(text)).toBe(
      '{\n  "2": 9223372036854775807,\n  "1": [],\n  "1": [\n    1.10,\n    "a\\": {b}"\n  ],\n  "__proto__": {}\n}',
    );
    expect([
      isJson(text, true),
      isJson('{a}', true),
      isJson('{"a', false),
      isJson('[INFO] a', false),
    ]).toEqual([true, false, true, false]);
  });

  test('limits the indentation of deeply nested JSON', () => {
    expect(indented('['.repeat(1_000)).length).toBeLessThan(40_000);
  });

  test('shows bytes as hexadecimal and ASCII', () => {
    expect(hexDump(Uint8Array.of(0x41, 0, 0xff))).toMatch(/^00000000 {2}41 00 ff +A\.\.$/);
  });
});

test('every setting has a description in both languages', async () => {
  const described = (await admin.settings.list()).settings.filter(({ description }) => description);
  expect(new Set(Object.keys(CHINESE_DESCRIPTIONS))).toEqual(
    new Set(described.map(({ name }) => name)),
  );
});
