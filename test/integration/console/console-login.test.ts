/* The console on a cluster that enforces authentication: every request acts as its own user. */
import { beforeAll, beforeEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { RejectedMessage, roleEntries } from '@raftmq/client';
import { type AnyRoute, routes } from '@raftmq/console';
import { call, startTestConsole } from '../../harness/console-client.js';
import { credentialsOf, startCluster, type Cluster } from '../../harness/index.js';

type Headers = Readonly<Record<string, string>>;

let cluster: Cluster;
let url: string;

const api = (headers: Headers, route: string, body?: object) =>
  call(`${url}/api/v1`, route, { headers, ...(body && { body }) });
const basic = (user: string, password = credentialsOf(user).secretKey): Headers => ({
  authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`,
});
const logIn = (user: string, headers: Headers = {}, password = credentialsOf(user).secretKey) =>
  api(headers, 'POST /session', { user, password });
const cookieOf = async (user: string): Promise<Headers> => ({
  cookie: (await logIn(user)).headers['set-cookie']![0]!.split(';')[0]!,
});

beforeAll(async () => {
  cluster = await startCluster({
    secure: true,
    groups: 2,
    users: [
      { name: 'viewer', acl: roleEntries('read-only') },
      { name: 'team', acl: [{ resource: 'Topic:mine', actions: ['All'] }] },
      {
        name: 'tenant',
        acl: [
          { resource: 'Topic:mine', actions: ['All'] },
          { resource: 'Cluster:*', actions: ['Get'] },
        ],
      },
    ],
  });
  for (const name of ['mine', 'theirs', 'orders']) await cluster.createTopic(name);
  await cluster.admin.consumerGroups.create({ name: 'theirs', fifo: false, maxAttempts: 3 });
});

beforeEach(async () => {
  url = await startTestConsole(cluster, {
    trustedProxies: ['127.0.0.1'],
    sampleIntervalMs: 100,
  });
});

test('without a login, only the session routes respond', async () => {
  const open: string[] = [];
  for (const key of Object.keys(routes))
    if ((await api({}, key.replace(/:\w+/g, 'x'))).outcome !== '401 LOGIN_REQUIRED') open.push(key);
  expect(open).toEqual(['GET /session', 'POST /session', 'DELETE /session']);
  expect((await api({}, 'GET /session')).json).toMatchObject({ loginRequired: true, user: null });
});

test('a session lasts from the login to the logout', async () => {
  const { json, headers } = await logIn('viewer');
  expect(json.user).toMatchObject({ name: 'viewer', type: 'Normal' });
  expect(headers['set-cookie']![0]).toMatch(/; HttpOnly; SameSite=Strict$/);
  const proxied = await logIn('viewer', {
    'x-forwarded-proto': 'https',
    'x-forwarded-for': '192.0.2.1',
  });
  expect(proxied.headers['set-cookie']![0]).toMatch(/; Secure$/);
  const session = await cookieOf('viewer');
  const other = await cookieOf('viewer');
  expect((await api(session, 'GET /settings')).outcome).toBe('200');
  await api(session, 'DELETE /session');
  expect((await api(session, 'GET /settings')).outcome).toBe('401 LOGIN_REQUIRED');
  expect((await api(other, 'GET /settings')).outcome).toBe('200');
});

test('a failed login does not say whether the user exists', async () => {
  const failures = await Promise.all([
    logIn('admin', {}, 'wrong'),
    logIn('absent'),
    logIn('用户'),
    api(basic('admin', ''), 'GET /cluster'),
  ]);
  expect(failures[0].outcome).toBe('401 LOGIN_FAILED');
  expect(new Set(failures.map(({ text }) => text)).size).toBe(1);
});

test('parallel guesses are limited, and leave other addresses and users alone', async () => {
  const guesser = { 'x-forwarded-for': '192.0.2.7' };
  const many = (headers: (i: number) => Headers) =>
    Promise.all(
      Array.from(
        { length: 15 },
        async (_, i) => (await api({ ...guesser, ...headers(i) }, 'GET /session')).outcome,
      ),
    );
  expect(new Set(await many(() => basic('admin')))).toEqual(new Set(['200']));
  const outcomes = await many((i) => basic('admin', `wrong-${i}`));
  expect(outcomes.filter((outcome) => outcome === '401 LOGIN_FAILED')).toHaveLength(10);
  expect((await logIn('admin', guesser)).outcome).toBe('429 TOO_MANY_LOGINS');
  expect((await logIn('admin')).outcome).toBe('200');
  expect((await api({ ...guesser, ...basic('viewer') }, 'GET /settings')).outcome).toBe('200');
});

test.each([{ enabled: false }, { password: 'another-dummy-password' }])(
  'a session ends for good after the update %j',
  async (update) => {
    const name = Object.keys(update)[0]!;
    const { secretKey } = await cluster.addUser({ name, type: 'Super' });
    const session = await cookieOf(name);
    const idle = await cookieOf(name);
    expect((await api(basic('admin'), `PATCH /access/users/${name}`, update)).outcome).toBe('200');
    expect((await api(session, 'PUT /settings/logLevel', { value: 'info' })).outcome).toBe(
      '401 LOGIN_REQUIRED',
    );
    const undo = 'enabled' in update ? { enabled: true } : { password: secretKey };
    await cluster.admin.access.updateUser(name, undo);
    expect((await api(session, 'GET /settings')).outcome).toBe('401 LOGIN_REQUIRED');
    const renewed = await cookieOf(name);
    expect((await api(idle, 'GET /settings')).outcome).toBe('401 LOGIN_REQUIRED');
    expect((await api(renewed, 'GET /settings')).outcome).toBe('200');
  },
);

test('a user has the permissions of the ACL', async () => {
  const send = async (topic: string) =>
    (await api(basic('tenant'), `POST /topics/${topic}/messages`, { body: 'x' })).outcome;
  expect([await send('mine'), await send('theirs')]).toEqual(['200', '403 FORBIDDEN']);
});

/** Without a dead letter, a resend has nothing to be refused for. */
async function addDeadLetter(reason: string): Promise<void> {
  await api(basic('admin'), 'POST /topics/theirs/messages', { body: 'x' });
  const consumer = await cluster.pushConsumer({
    group: 'theirs',
    subscriptions: { theirs: '*' },
    listener: () => Promise.reject(new RejectedMessage(reason)),
  });
  const exists = async () => (await cluster.admin.deadLetters.counts()).groups.length > 0;
  await waitFor(exists, 'a dead letter exists').finally(() => consumer.close());
}

test('a read-only user can change nothing', async () => {
  await addDeadLetter('attempts used up');
  const params: Headers = { topic: 'theirs', group: 'theirs', user: 'tenant', kind: 'user' };
  const outcomes: Record<string, string> = {};
  for (const [key, { readOnly, example }] of Object.entries<AnyRoute>(routes)) {
    if (key.startsWith('GET') || readOnly) continue;
    const name = key.includes('broker-groups') ? 'broker-a' : 'retentionMs';
    const route = key.replace(/:(\w+)/g, (_, param: string) => params[param] ?? name);
    outcomes[key] = (await api(basic('viewer'), route, example as object | undefined)).outcome;
  }
  expect(Object.keys(outcomes).filter((key) => outcomes[key] === '200')).toEqual([]);
  expect(outcomes).toMatchObject({
    'POST /topics/:topic/messages': '403 FORBIDDEN',
    'POST /groups/:group/receive': '403 FORBIDDEN',
    'PUT /settings/:name': '403 FORBIDDEN',
    'POST /access/users': '403 FORBIDDEN',
    'POST /cluster/broker-groups/:name/transfer-leadership': '403 FORBIDDEN',
  });
});

test('an owner manages its consumer group, and reaches nothing else', async () => {
  if ((await cluster.admin.cluster.stats()).deadLetters === 0) await addDeadLetter('failed');
  const acl = roleEntries('owner', { topics: ['theirs'], groups: ['theirs'] });
  await cluster.addUser({ name: 'owner', acl });
  const outcome = async (route: string, body?: object) =>
    (await api(basic('owner'), route, body)).outcome;
  for (const path of ['topics/theirs', 'groups/theirs'])
    expect([path, await outcome(`GET /${path}`)]).toEqual([path, '200']);
  for (const path of ['topics/mine', 'access/users', 'access/audit', 'settings', 'history'])
    expect([path, await outcome(`GET /${path}`)]).toEqual([path, '403 FORBIDDEN']);
  expect(await outcome('POST /topics/theirs/messages', { body: 'x' })).toBe('403 FORBIDDEN');
  const { consumerGroups, deadLetters } = cluster.as('owner');
  const reset = (topic: string) =>
    consumerGroups.resetOffsets({ consumerGroup: 'theirs', topic, target: { kind: 'end' } });
  await reset('theirs');
  await expect(reset('mine')).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  for (const brokerGroup of ['broker-a', 'broker-b'])
    await deadLetters.resend({ consumerGroup: 'theirs', brokerGroup, offsets: [0] });
  expect((await deadLetters.counts()).groups).toMatchObject([{ waiting: 0 }]);
  expect(() => roleEntries('owner')).toThrow('needs a topic or a consumer group');
});

test("neither the cache nor the history shows one user's view to another", async () => {
  for (const route of ['GET /history?topic=theirs', 'GET /history?group=theirs']) {
    expect((await api(basic('admin'), route)).outcome).toBe('200');
    expect([route, (await api(basic('tenant'), route)).outcome]).toEqual([route, '403 FORBIDDEN']);
  }
  expect((await api(basic('admin'), 'GET /overview')).text).toContain('theirs');
  expect((await api(basic('tenant'), 'GET /overview')).text).not.toContain('theirs');
  await waitFor(
    async () => (await api(basic('tenant'), 'GET /history?topic=mine')).json.points.length > 1,
    "the tenant's own topic is sampled",
  );
});

test('a user who may not read the cluster is refused, and is not told of failed replicas', async () => {
  for (const route of ['GET /cluster', 'GET /cluster/elections', 'GET /clients', 'GET /settings'])
    expect([route, (await api(basic('team'), route)).outcome]).toEqual([route, '403 FORBIDDEN']);
});

test('the overview and the charts of such a user cause no refusal', async () => {
  const acl = ['Topic:mine', 'Group:mine'].map((resource) => ({
    resource,
    actions: ['All' as const],
  }));
  await cluster.addUser({ name: 'quiet', acl });
  const quiet = basic('quiet');
  const { json } = await api(quiet, 'GET /overview');
  await api(quiet, 'GET /history?topic=mine');
  const audit = await api(basic('admin'), 'GET /access/audit?user=quiet');
  expect(audit.json.events).toEqual([]);
  expect(json).toMatchObject({ health: null, stats: null, laggingGroups: { total: 0 } });
  expect((await api(quiet, 'GET /session')).json.restricted).toBe(true);
  expect((await api(basic('tenant'), 'GET /session')).json.restricted).toBe(false);
});

test('a change is audited under the name of the user who made it', async () => {
  await cluster.addUser({ name: 'operator', type: 'Super' });
  const session = await cookieOf('operator');
  const limits = { sendMessagesPerSecond: 1000 };
  expect((await api(session, 'PATCH /access/quotas/topic/theirs', limits)).outcome).toBe('200');
  const { current } = (await api(session, 'DELETE /access/quotas/topic/theirs?dryRun=true')).json;
  expect(current.limits).toEqual(limits);
  const { events } = (await api(session, 'GET /access/audit?user=operator&limit=5')).json;
  // Each broker group records the change.
  expect(events).toMatchObject(
    cluster.groups.map(() => ({ action: 'PutQuota', result: 'success' })),
  );
});

test('users and ACLs are managed through the API', async () => {
  const admin = basic('admin');
  const role = { name: 'producer', topics: ['mine'] };
  const { generatedPassword } = (await api(admin, 'POST /access/users', { name: 'shop', role }))
    .json;
  const send = async () =>
    (await api(basic('shop', generatedPassword), 'POST /topics/mine/messages', { body: 'x' }))
      .outcome;
  expect(await send()).toBe('200');
  const preview = await api(admin, 'POST /access/users/shop/revoke?dryRun=true', { role });
  expect(preview.json).toMatchObject({ affected: [{ resource: 'Topic:mine' }] });
  expect((await api(admin, 'POST /access/check', { user: 'shop', role })).json.allowed).toBe(true);
  await api(admin, 'POST /access/users/shop/revoke', { role });
  expect(await send()).toBe('403 FORBIDDEN');
  await api(admin, 'DELETE /access/users/shop');
  expect((await api(admin, 'GET /access/users/shop')).outcome).toBe('404 NOT_FOUND');
});
