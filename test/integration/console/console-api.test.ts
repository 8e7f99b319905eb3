/* The console's HTTP API on a cluster without access control: routes, input, and browser defenses. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { TestCa, waitFor } from '@raftmq/base/testing';
import { type AdminClient } from '@raftmq/client';
import { type AnyRoute, type ConsoleOptions, routes } from '@raftmq/console';
import { call, type CallOptions, startTestConsole } from '../../harness/console-client.js';
import { AdjustableClock } from '../../harness/clocks.js';
import { startCluster, temporaryDirectory, type Cluster } from '../../harness/index.js';

const directory = temporaryDirectory();
const pagesDirectory = join(directory, 'pages');
const clock = new AdjustableClock();
let cluster: Cluster;
let admin: AdminClient;
let mainUrl: string;

const api = (route: string, body?: CallOptions['body'], headers = {}, url = mainUrl) =>
  call(`${url}/api/v1`, route, { headers, ...(body !== undefined && { body }) });

const startConsole = (options: Partial<ConsoleOptions>): Promise<string> =>
  startTestConsole(cluster, { pagesDirectory, ...options });

beforeAll(async () => {
  mkdirSync(join(pagesDirectory, 'assets'), { recursive: true });
  writeFileSync(join(pagesDirectory, 'index.html'), '<base href="%BASE%"><meta nonce="%NONCE%">');
  writeFileSync(join(pagesDirectory, 'assets', 'app-1.js'), 'export {};');
  writeFileSync(join(directory, 'private.txt'), 'dummy secret');
  cluster = await startCluster({ settings: { autoCreateTopic: true }, inject: { clock } });
  admin = cluster.admin;
  const topics = {
    fifo: 'FIFO',
    later: 'DELAY',
    paid: 'TRANSACTION',
    chat: 'LITE',
    urgent: 'PRIORITY',
  } as const;
  for (const [name, type] of Object.entries(topics)) await cluster.createTopic(name, type, 8);
  mainUrl = await startConsole({ sampleIntervalMs: 100 });
});

describe('send, receive and acknowledge', () => {
  const receive = async (group: string, body: object) =>
    (await api(`POST /groups/${group}/receive`, { maxMessages: 10, ...body })).json.messages;

  test('a body keeps every digit, and another console can acknowledge it', async () => {
    const message = {
      body: '{"id":9223372036854775807}',
      tag: 'a',
      keys: ['k'],
      properties: { p: 'v' },
    };
    const sent = await api('POST /topics/orders/messages', message);
    const messages = await receive('billing', { topic: 'orders' });
    expect(messages).toMatchObject([{ ...message, messageId: sent.json.messageId }]);
    const receipts = [messages[0].receipt];
    const acked = await api('POST /groups/billing/ack', { receipts }, {}, await startConsole({}));
    expect(acked.json).toEqual({ acknowledged: 1 });
    const { summary } = await admin.consumerGroups.inspect('billing');
    expect(summary).toMatchObject({ lag: 0, inFlight: 0 });
  });

  test('a message that is not acknowledged returns, and a receipt works only in its group', async () => {
    await api('POST /topics/bytes/messages', { bodyBase64: '/wA=' });
    const [first] = await receive('slow', { topic: 'bytes' });
    expect(first).toMatchObject({ body: null, bodyBase64: '/wA=', deliveryAttempt: 1 });
    const foreign = await api('POST /groups/billing/ack', { receipts: [first.receipt] });
    expect(foreign.outcome).toBe('400 INVALID_RECEIPT_HANDLE');
    expect(foreign.json.error.message).toContain('receipts[0] not acknowledged');
    clock.turnForward(31_000);
    expect(await receive('slow', { topic: 'bytes' })).toMatchObject([{ deliveryAttempt: 2 }]);
    const malformed = await api('POST /groups/slow/ack', { receipts: ['x'] });
    expect(malformed.outcome).toBe('400 INVALID_RECEIPT_HANDLE');
  });

  test.each([
    ['fifo', { messageGroup: 'g' }, {}],
    ['later', { delayMs: 1 }, {}],
    ['paid', { transaction: 'commit' }, {}],
    ['chat', { liteTopic: 'one' }, { liteTopics: ['one'] }],
    ['urgent', { priority: 1 }, {}],
  ])('a message of the topic %s', async (topic, fields, subscription) => {
    expect((await api(`POST /topics/${topic}/messages`, { body: topic, ...fields })).outcome).toBe(
      '200',
    );
    const messages = await receive(`of-${topic}`, { topic, ...subscription });
    expect(messages).toMatchObject([{ body: topic }]);
    const acked = await api(`POST /groups/of-${topic}/ack`, { receipts: [messages[0].receipt] });
    expect(acked.text).toBe('{"acknowledged":1}\n');
    expect((await admin.consumerGroups.inspect(`of-${topic}`)).summary.inFlight).toBe(0);
  });

  test.each([
    ['open', 'pending'],
    ['rollback', 'rolled-back'],
  ])('the transaction "%s" is %s', async (transaction, state) => {
    const { json } = await api('POST /topics/paid/messages', { body: 'x', transaction });
    expect(await admin.transactions.describe(json.transactionId)).toMatchObject([{ state }]);
  });

  test('a caller who leaves during a long poll takes no message', async () => {
    await api('POST /topics/left/messages', { body: 'skipped', tag: 'other' });
    const members = async () => (await admin.consumerGroups.inspect('leaver')).summary.members;
    const leaving = new AbortController();
    const body = { topic: 'left', tag: 'mine', waitMs: 20_000 };
    call(mainUrl, 'POST /api/v1/groups/leaver/receive', { body, signal: leaving.signal }).catch(
      () => null,
    );
    await waitFor(async () => (await members().catch(() => 0)) === 1, 'the poll has begun');
    leaving.abort();
    await waitFor(async () => (await members()) === 0, 'the consumer is closed', 15_000);
    await api('POST /topics/left/messages', { body: 'kept', tag: 'mine' });
    expect(await receive('leaver', body)).toMatchObject([{ body: 'kept', deliveryAttempt: 1 }]);
  });
});

test.each<[string, CallOptions['body'], string, string]>([
  ['POST /topics/t/messages', { bodi: 'x' }, '400 BAD_REQUEST', 'did you mean "body"'],
  ['POST /topics/t/messages', { body: { id: 1 } }, '400 BAD_REQUEST', 'expected string'],
  ['POST /topics/t/messages', {}, '400 BAD_REQUEST', 'either "body" or "bodyBase64"'],
  ['POST /topics/t/messages', { bodyBase64: 'a b' }, '400 BAD_REQUEST', 'Base64'],
  ['POST /topics/t/messages', '{"body":"\\ud800"}', '400 BAD_REQUEST', 'surrogate'],
  [
    'POST /topics/t/messages',
    '{"body":"x","delayMs":9007199254740993}',
    '400 BAD_REQUEST',
    'exact',
  ],
  ['POST /topics/t/messages', { body: 'x', transaction: 'no' }, '400 BAD_REQUEST', 'one of commit'],
  ['POST /topics/t/messages', '{', '400 BAD_REQUEST', 'JSON'],
  ['POST /topics/t/messages', '[]', '400 BAD_REQUEST', 'JSON object'],
  ['POST /topics/t/messages?dryRun=true', { body: 'x' }, '400 BAD_REQUEST', '"dryRun"'],
  ['POST /topics/fifo/messages', { body: 'x' }, '400 MESSAGE_PROPERTY_CONFLICT_WITH_TYPE', ''],
  ['POST /groups/g/receive', {}, '400 BAD_REQUEST', '"topic" is missing'],
  [
    'POST /access/users',
    { name: 'u', role: { name: 'producer', topic: [] } },
    '400 BAD_REQUEST',
    'role/topic',
  ],
  ['POST /session', { user: 'u', password: 'p' }, '409 PRECONDITION_FAILED', 'no login'],
  ['DELETE /settings/logLevel?dryRun=yes', undefined, '400 BAD_REQUEST', 'expected boolean'],
  ['GET /history?topic=absent', undefined, '404 TOPIC_NOT_FOUND', 'absent'],
  ['GET /access/users/%zz', undefined, '400 BAD_REQUEST', ''],
  ['GET /absent', undefined, '404 NOT_FOUND', 'no route'],
  ['PUT /absent', {}, '404 NOT_FOUND', 'no route'],
])('%s with %j is refused', async (route, body, outcome, text) => {
  const response = await api(route, body);
  expect(response.outcome).toBe(outcome);
  const message = expect.stringContaining(text);
  expect(response.json).toEqual({ error: { code: expect.any(String), message, retryable: false } });
});

test('a dry run changes nothing, and a change is visible at once', async () => {
  const logLevel = async () =>
    (await api('GET /settings')).json.settings.find(
      ({ name }: { name: string }) => name === 'logLevel',
    );
  const preview = await api('PUT /settings/logLevel?dryRun=true', { value: 'debug' });
  expect(preview.json).toMatchObject({ current: [{ source: 'default' }] });
  expect(await logLevel()).toMatchObject({ source: 'default' });
  expect((await api('PUT /settings/logLevel', { value: 'debug' })).json).toEqual({ warnings: [] });
  expect(await logLevel()).toMatchObject({ source: 'cluster', value: 'debug' });
});

test('the overview and the history show lag', async () => {
  await api('POST /topics/orders/messages', { body: 'waiting' });
  await waitFor(async () => {
    const { points } = (await api('GET /history?group=billing')).json;
    return points.length > 1 && points.at(-1).lag === 1;
  }, 'the history has the lag');
  expect((await api('GET /overview')).json).toMatchObject({
    health: { nodes: [{ role: 'leader' }] },
    laggingGroups: {
      items: expect.arrayContaining([expect.objectContaining({ name: 'billing' })]),
    },
    unavailable: [],
  });
});

describe('every route', () => {
  const all = Object.entries<AnyRoute>(routes);

  test('that destroys something has a dry run', () => {
    const destructive = all.filter(([key]) => /^DELETE|purge|reset|revoke/.test(key));
    expect(destructive.filter(([, { preview }]) => !preview).map(([key]) => key)).toEqual([
      'DELETE /session',
    ]);
  });

  test('that changes something is refused in read-only mode', async () => {
    const url = await startConsole({ readOnly: true });
    const allowed: string[] = [];
    for (const [key] of all.filter(([key]) => !key.startsWith('GET'))) {
      const { outcome } = await api(key.replace(/:\w+/g, 'x'), {}, {}, url);
      if (outcome !== '403 READ_ONLY') allowed.push(key);
    }
    expect(allowed).toEqual([
      'POST /session',
      'DELETE /session',
      'POST /groups/:group/stack',
      'POST /dead-letters/:group/export',
      'POST /access/check',
    ]);
    expect((await api('GET /session', undefined, {}, url)).json.readOnly).toBe(true);
  });
});

describe('a page of another site', () => {
  test.each([
    [{ origin: 'https://other.example' }, '403 CROSS_ORIGIN'],
    [{ origin: 'http://127.0.0.1:1' }, '403 CROSS_ORIGIN'],
    [{ origin: 'null' }, '403 CROSS_ORIGIN'],
    [{ 'sec-fetch-site': 'same-site' }, '403 CROSS_ORIGIN'],
    [{ 'content-type': 'text/plain' }, '415 UNSUPPORTED_MEDIA_TYPE'],
    [{ host: 'other.example', origin: 'http://other.example' }, '403 HOST_NOT_ALLOWED'],
    [{ host: '127.0.0.1.other.example' }, '403 HOST_NOT_ALLOWED'],
  ])('cannot send with %j', async (headers, outcome) => {
    expect((await api('POST /topics/forged/messages', { body: 'x' }, headers)).outcome).toBe(
      outcome,
    );
    expect((await admin.topics.summarize({ filter: 'forged' })).total).toBe(0);
  });

  test("cannot pose as a trusted proxy, while the console's own page is served", async () => {
    const url = await startConsole({ trustedProxies: ['127.0.0.1'] });
    const rebound = { host: 'other.example', 'x-forwarded-host': 'localhost' };
    expect((await api('GET /cluster', undefined, rebound, url)).outcome).toBe(
      '403 HOST_NOT_ALLOWED',
    );
    const own = { origin: url, 'sec-fetch-site': 'same-origin' };
    expect((await api('POST /topics/own/messages', { body: 'x' }, own, url)).outcome).toBe('200');
  });
});

describe('without authentication, other machines', () => {
  const remote = { 'x-forwarded-for': '192.0.2.1' };
  const named = { host: 'mq.example' };
  const options = { trustedProxies: ['127.0.0.1'], allowedHosts: ['MQ.example'] };

  test('are not listened to', async () => {
    await expect(startConsole({ host: '0.0.0.0' })).rejects.toThrow(/--allow-anonymous/);
  });

  test.each([remote, named])(
    'are served behind a proxy only if that is allowed: %j',
    async (headers) => {
      const outcome = async (allowAnonymous: boolean) =>
        (
          await api(
            'GET /cluster',
            undefined,
            headers,
            await startConsole({ ...options, allowAnonymous }),
          )
        ).outcome;
      expect([await outcome(false), await outcome(true)]).toEqual(['403 LOOPBACK_ONLY', '200']);
    },
  );
});

describe('pages', () => {
  test('every view gets the app, with a strict policy and a new nonce', async () => {
    const first = await call(mainUrl, 'GET /');
    const second = await call(mainUrl, 'GET /topics/a.b');
    const nonce = /nonce="(.+?)"/.exec(first.text)![1]!;
    expect(second.text).toContain('<base href="/">');
    expect(second.text).not.toContain(nonce);
    const policy = first.headers['content-security-policy'];
    expect(policy).toContain(
      `default-src 'none'; script-src 'self'; style-src 'self' 'nonce-${nonce}'`,
    );
    expect(policy).not.toMatch(/unsafe|\*|http/);
    expect(first.headers).toMatchObject({
      'x-content-type-options': 'nosniff',
      'cache-control': 'no-store',
    });
  });

  test('only built files are served', async () => {
    const asset = await call(mainUrl, 'GET /assets/app-1.js');
    expect([asset.text, asset.headers['cache-control']]).toEqual([
      'export {};',
      expect.stringContaining('immutable'),
    ]);
    expect((await call(mainUrl, 'GET /assets/..%2f..%2fprivate.txt')).status).toBe(404);
  });

  test('work below a path prefix, over HTTPS', async () => {
    const authority = new TestCa(directory);
    const url = await startConsole({
      pathPrefix: '/mq/',
      https: authority.issue('console', { names: ['127.0.0.1'] }),
    });
    const get = (path: string) =>
      call(new URL(url).origin, `GET ${path}`, { ca: readFileSync(authority.file) });
    expect(url).toMatch(/^https:.*\/mq$/);
    expect((await get('/mq/groups')).text).toContain('<base href="/mq/">');
    expect((await get('/mq')).headers.location).toBe('/mq/');
    const paths = ['/mq/api/v1/session', '/mq/assets/app-1.js', '/healthz', '/api/v1/session'];
    const statuses = await Promise.all(paths.map(async (path) => (await get(path)).status));
    expect(statuses).toEqual([200, 200, 200, 404]);
  });
});

test('a console whose cluster is down is healthy, and says why it cannot respond', async () => {
  const url = await startConsole({ cluster: { endpoints: '127.0.0.1:1' } });
  const { outcome, json } = await api('GET /overview', undefined, {}, url);
  expect([outcome, json.error.retryable]).toEqual(['503 HA_NOT_AVAILABLE', true]);
  expect((await call(url, 'GET /healthz', { headers: { host: 'console' } })).status).toBe(200);
  expect((await call(url, 'GET /metrics')).text).toContain(
    'raftmq_console_responses_total{status="503"} 1',
  );
});

test('request bodies have a limit each, and unfinished ones have a limit together', async () => {
  const login = await api('POST /session', { user: 'x', password: 'x'.repeat(9_000) });
  expect(login.outcome).toBe('413 PAYLOAD_TOO_LARGE');

  const part = Buffer.alloc(5 * 1024 * 1024, ' ');
  const statuses: (number | undefined)[] = [];
  const options = { method: 'POST', headers: { 'content-type': 'application/json' }, agent: false };
  const uploads = Array.from({ length: 14 }, () => {
    const upload = request(`${mainUrl}/api/v1/topics`, options, ({ statusCode }) =>
      statuses.push(statusCode),
    );
    // The console closes the connection after its response, which can fail the write first.
    upload.on('error', () => statuses.push(429)).write(part);
    return upload;
  });
  try {
    await waitFor(() => statuses.includes(429), 'an upload is refused');
    expect((await api('POST /topics', { name: 'small' })).outcome).toBe('200');
  } finally {
    for (const upload of uploads) upload.destroy();
  }
  const large = () => api('POST /topics', `${part.toString()}{"name":"large"}`).catch(() => null);
  await waitFor(async () => (await large())?.outcome === '200', 'the memory is released');
});
