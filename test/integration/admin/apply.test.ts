/* `raftmq apply` and `raftmq export` against brokers that enforce access control. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { loadService } from '@raftmq/rpc';
import { GROUP_FIELDS, TOPIC_FIELDS } from '../../../packages/cli/src/apply/fields.js';
import {
  credentialsOf,
  startCluster,
  type Cluster,
  type CommandResult,
} from '../../harness/index.js';

const EVERYTHING = `
topics:
  - { name: orders, type: FIFO, queues: 3, minReadQueues: 6, permission: r, retention: 90061001ms, retentionSize: 1.5GiB, brokerGroups: all }
  - name: 'on'
consumerGroups:
  - name: billing
    fifo: true
    maxAttempts: 5
    retryPolicy: { waits: [1500ms, 2m] }
    consumeFrom: 2026-01-31T12:00:00+01:00
    consumeEnabled: false
  - { name: mail, consumeFrom: last, retryPolicy: { initial: 1s, max: 1h, multiplier: 1.1 } }
users:
  - name: shop
    permissions:
      - { role: consumer, topics: [orders], groups: [billing] }
      - { role: producer, topics: [orders] }
      - { resource: 'topic:audit*', actions: [pub], decision: Deny, sourceIps: [10.0.0.0/8], policy: Default }
  - { name: former, type: Super, enabled: false, passwordFile: passwords/shop }
quotas:
  - { kind: user, name: shop, limits: { sendBytesPerSecond: 5MiB, connections: unlimited } }
  - { kind: namespace, name: '*', limits: { topics: 100 } }
`;

let cluster: Cluster;
let passwords: string;

beforeAll(async () => {
  cluster = await startCluster({ secure: true, groups: 2 });
  passwords = join(cluster.directory, 'passwords');
  mkdirSync(passwords);
  for (const name of ['shop', 'former'])
    writeFileSync(join(passwords, name), `${credentialsOf(name).secretKey}\n`);
});

async function apply(
  yaml: string,
  flags = '',
  { to = cluster, user = 'admin' } = {},
): Promise<CommandResult> {
  const path = join(cluster.directory, 'input.yaml');
  writeFileSync(path, yaml);
  const result = await to.cli(`apply -f ${path} ${flags}`.trim(), user);
  expect(result.stdout + result.stderr).not.toContain('dummy-');
  return { ...result, stdout: result.stdout.trimEnd(), stderr: result.stderr.trimEnd() };
}

async function exported(from = cluster): Promise<string> {
  const { code, stdout, stderr } = await from.cli('export');
  expect([code, stderr]).toEqual([0, '']);
  return stdout;
}

const auditedChanges = async (): Promise<number> =>
  (await cluster.admin.audit.list({ kind: 'change' })).events.length;

test('a dry run shows what apply then does, and a second apply changes nothing', async () => {
  const empty = await exported();
  const flags = `--password-dir ${passwords}`;
  const dry = await apply(EVERYTHING, `${flags} --dry-run`);
  expect(dry.stdout).toContain('+ topic orders\n    type: FIFO\n    queues: 3\n');
  expect(dry.stdout).toContain('8 to create');
  expect(await exported()).toBe(empty);

  const real = await apply(EVERYTHING, flags);
  expect(real.code).toBe(0);
  expect(real.stdout.split('\n').slice(0, -1)).toEqual(dry.stdout.split('\n').slice(0, -1));
  expect(await cluster.admin.topics.inspect('orders')).toMatchObject({
    config: { type: 'FIFO', queues: 3, permission: 4 },
    retention: { retentionMs: 90_061_001, retentionBytes: 1.5 * 1024 ** 3 },
  });
  expect((await cluster.admin.consumerGroups.describe('billing'))[0]!.group).toEqual({
    name: 'billing',
    fifo: true,
    maxAttempts: 5,
    consumeEnabled: false,
    retryPolicy: { kind: 'list', waitsMs: [1_500, 120_000] },
    consumeFrom: { kind: 'timestamp', timestampMs: Date.UTC(2026, 0, 31, 11) },
  });
  await cluster.waitForLogin('shop');
  const both = [{ resource: 'Topic:orders', actions: ['Pub', 'Sub'] as const }];
  expect((await cluster.admin.access.check('shop', both)).allowed).toBe(true);

  const before = await auditedChanges();
  expect((await apply(EVERYTHING, flags)).stdout).toBe(
    '0 created, 0 updated, 0 deleted, 8 unchanged.',
  );
  expect(await auditedChanges()).toBe(before);
});

test('an export changes nothing in its cluster, and recreates everything in an empty one', async () => {
  const yaml = await exported();
  expect((await apply(yaml, '--prune')).stdout).toBe(
    '0 created, 0 updated, 0 deleted, 9 unchanged.',
  );
  const to = await startCluster({ secure: true, groups: 2 });
  const withoutPasswords = await apply(yaml, '', { to });
  expect(withoutPasswords).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/input.yaml:\d+: cannot create user shop: .*password/),
  });
  expect(await to.admin.topics.describe('orders')).toEqual([]);
  expect((await apply(yaml, `--password-dir ${passwords}`, { to })).code).toBe(0);
  expect(await exported(to)).toBe(yaml);
});

test('every field of a topic or a consumer group in the admin API has a YAML key', () => {
  const methods = loadService('raftmq.admin.v1.Admin');
  const keysOf = (method: string, part: string): string[] => {
    const { request } = methods.get(method)!;
    return Object.keys(
      (request.decode(request.encode({ [part]: {} })) as Record<string, object>)[part]!,
    );
  };
  const renamed: Record<string, string> = {
    paused: 'consumeEnabled',
    consumeFromTimestampMs: 'consumeFrom',
  };
  const missing = (keys: string[], fields: object): string[] =>
    keys.filter((key) => !((renamed[key] ?? key) in fields));
  expect(keysOf('PutTopic', 'topic')).toContain('queues');
  expect(missing(keysOf('PutTopic', 'topic'), TOPIC_FIELDS)).toEqual([]);
  expect(missing(keysOf('PutGroup', 'group'), GROUP_FIELDS)).toEqual([]);
});

test('omitted fields keep their values; permissions and limits are replaced as a whole', async () => {
  writeFileSync(join(passwords, 'next'), 'dummy-next');
  const yaml = `
topics: [{ name: orders, queues: 4, permission: rw }]
consumerGroups: [{ name: billing, retryPolicy: default, consumeEnabled: true }]
users: [{ name: shop, passwordFile: passwords/next, permissions: [{ role: producer, topics: [orders] }] }]
quotas: [{ kind: user, name: shop, limits: { connections: 5 } }]`;
  const { stdout } = await apply(yaml);
  expect(stdout).toContain('~ topic orders\n    queues: 3 -> 4\n    permission: r -> rw\n');
  expect(stdout).toContain('      - { resource: Group:billing, actions: [ Sub ] }');
  expect(stdout).toContain('password: (hidden) -> (new)');
  expect((await apply(yaml)).stdout).toContain('0 updated');
  const { topics, consumerGroups, access, quotas } = cluster.admin;
  expect(await topics.inspect('orders')).toMatchObject({
    config: { type: 'FIFO' },
    retention: { retentionMs: 90_061_001 },
  });
  const { group } = (await consumerGroups.describe('billing'))[0]!;
  expect([group.fifo, group.maxAttempts, group.retryPolicy]).toEqual([true, 5, undefined]);
  const shop = await access.getUser('shop');
  expect(shop.acl).toMatchObject([{ resource: 'Topic:orders', actions: ['Pub'] }]);
  expect(await access.hasPassword(shop, 'dummy-next')).toBe(true);
  expect((await quotas.list()).quotas.find(({ name }) => name === 'shop')!.limits).toEqual({
    connections: 5,
  });
});

test('minReadQueues is exported, survives a change of queues, and can be removed', async () => {
  expect(await exported()).toContain('queues: 4\n    minReadQueues: 6\n');
  const low = await apply('topics: [{ name: orders, queues: 4, minReadQueues: 4 }]');
  expect(low.stderr).toContain('minReadQueues must be none, or above');
  await apply('topics: [{ name: orders, minReadQueues: none }]');
  expect(await exported()).not.toContain('minReadQueues: 6');
});

test('comparing a password creates no user', async () => {
  await cluster.admin.access.hasPassword(
    { name: 'absent', type: 'Normal', enabled: true },
    'dummy',
  );
  expect(await cluster.admin.access.listUsers({ filter: 'absent' })).toEqual([]);
});

test('one refused change stops all changes', async () => {
  const producer = await cluster.producer({ topics: ['on'] });
  await producer.send({ topic: 'on', body: 'kept' });
  await apply('topics: [{ name: lite, type: LITE, queues: 2 }]');
  const before = await exported();
  const { code, stderr } = await apply(`topics:
  - { name: fine }
  - { name: 'on', retention: 1h }
  - { name: lite, queues: 3 }
  - { name: far, brokerGroups: [broker-z] }
  - { name: long, retention: 900d }
users: [{ name: admin, enabled: false }]`);
  expect(code).toBe(1);
  expect(stderr.split('\n')).toEqual(
    [
      /:3: cannot update topic on: .*1 message.*--allow-message-loss/,
      /:4: cannot update topic lite: .*LITE/,
      /:5: cannot create topic far: .*broker-z/,
      /:7: cannot update user admin: /,
    ].map((pattern) => expect.stringMatching(pattern)),
  );
  expect(await exported()).toBe(before);
});

test('a failure lists what was applied and what was not', async () => {
  await cluster.addUser({ name: 'team', acl: [{ resource: 'Topic:team*', actions: ['All'] }] });
  const yaml = 'topics: [{ name: team-a }, { name: other }, { name: team-b }]';
  const { code, stdout, stderr } = await apply(yaml, '--json', { user: 'team' });
  expect(code).toBe(1);
  expect(stderr).toMatch(
    /^applied: create topic team-a\nfailed.*topic other: .*\nnot applied: create topic team-b$/,
  );
  expect(JSON.parse(stdout)).toMatchObject({
    changes: [{ applied: true }, { applied: false }, { applied: false }],
  });
  expect((await apply(yaml)).stdout).toContain('2 created, 0 updated, 0 deleted, 1 unchanged');
});

test('--prune needs confirmation, and deletes only in the sections of the input', async () => {
  const before = await exported();
  const yaml = 'topics: [{ name: orders }]\nusers: []\nconsumerGroups:';
  expect((await apply(yaml)).stdout).toContain('0 deleted');
  expect(await apply(yaml, '--prune --yes')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('cannot delete topic on: its 1 message'),
  });
  expect(await apply(yaml, '--prune --allow-message-loss --json')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--yes'),
  });
  expect(await exported()).toBe(before);

  expect((await apply(yaml, '--prune --yes --allow-message-loss')).code).toBe(0);
  expect(JSON.parse((await cluster.cli('export --json')).stdout)).toMatchObject({
    topics: [{ name: 'orders' }],
    consumerGroups: [{ name: 'billing' }, { name: 'mail' }],
    users: [{ name: 'admin' }],
    quotas: [{}, {}],
  });
  expect((await apply('consumerGroups: []\nquotas: []', '--prune --yes')).stdout).toContain(
    '4 deleted',
  );
});

test('a directory is read recursively, without hidden names and other files', async () => {
  const directory = join(cluster.directory, 'tree');
  for (const name of ['sub', '..data']) {
    mkdirSync(join(directory, name), { recursive: true });
    writeFileSync(join(directory, name, 'a.yml'), 'topics: [{ name: from-yaml }]');
  }
  writeFileSync(join(directory, 'b.json'), '{"topics": [{"name": "from-json"}]}');
  writeFileSync(join(directory, 'README.md'), 'not: [yaml');
  expect((await cluster.cli(`apply -f ${directory}`)).stdout).toContain('2 created');
});

test.each([
  ['DELAY', '--delay 1h'],
  ['TRANSACTION', '--transaction open'],
])('--prune keeps the pending messages of a former %s topic', async (type, flags) => {
  const name = `former-${type}`;
  const others = await exported();
  await apply(`topics: [{ name: ${name}, type: ${type} }, { name: empty-${type} }]`);
  await cluster.cli(`message send --topic ${name} --body kept ${flags}`);
  await apply(`topics: [{ name: ${name}, type: NORMAL }]`);
  expect(await apply(others, '--prune --yes')).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(`^--prune: cannot delete topic ${name}: .*--allow-message-loss$`),
  });
});

test('--prune removes a quota before it creates what the quota would refuse', async () => {
  const limited = 'quotas: [{ kind: namespace, name: team, limits: { topics: 1 } }]';
  expect((await apply(`${limited}\ntopics: [{ name: team%a }]`)).code).toBe(0);
  const yaml = 'quotas: []\ntopics: [{ name: team%a }, { name: team%b }]';
  expect(await apply(yaml, '--prune --yes --allow-message-loss')).toMatchObject({ code: 0 });
  expect(await exported()).toContain('team%b');
});

test('export prints the sections of every --only', async () => {
  const { stdout } = await cluster.cli('export --json --only topics,quotas --only users');
  expect(Object.keys(JSON.parse(stdout) as object)).toEqual(['topics', 'users', 'quotas']);
});

test('--prune keeps a consumer group that may have a backlog in an idle lite topic', async () => {
  const to = await startCluster({ secure: true });
  await to.createTopic('chat', 'LITE');
  const producer = await to.producer();
  const send = () => producer.send({ topic: 'chat', liteTopic: 'a', body: 'x' });
  const subscriptions = { chat: '*' };
  const consumer = await to.simpleConsumer({ group: 'idle', subscriptions, liteTopics: true });
  await consumer.lite.subscribe(['a']);
  await send();
  await consumer.ackAll(await consumer.receive(1, 60_000));
  await consumer.close();
  await send();
  const groups = to.admin.consumerGroups;
  await groups.createOrUpdate({ name: 'unrelated', fifo: false, maxAttempts: 1 });
  await to.eventually(
    'the consumer has left',
    async () => (await groups.inspect('idle')).summary.members === 0,
  );
  expect(await apply('consumerGroups: []', '--prune --yes', { to })).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/idle: .*lite topics of chat/),
  });
  const { stdout } = await apply('consumerGroups: [{ name: idle }]', '--prune --yes', { to });
  expect(stdout).toContain('1 deleted');
});

test('a consumer group stays bound to a LITE topic with messages, unless their loss is allowed', async () => {
  const to = await startCluster({ secure: true });
  await to.createTopic('chat', 'LITE');
  const bind = (topic: string, flags = ''): Promise<CommandResult> =>
    apply(`consumerGroups: [{ name: later, liteBindTopic: '${topic}' }]`, flags, { to });
  for (const topic of ['chat', '', 'chat']) expect(await bind(topic)).toMatchObject({ code: 0 });
  await (await to.producer()).send({ topic: 'chat', liteTopic: 'a', body: 'x' });
  expect(await bind('')).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/later: .*lite topics of chat/),
  });
  expect(await bind('', '--allow-message-loss')).toMatchObject({ code: 0 });
});

test('an invalid liteBindTopic is found before anything changes', async () => {
  expect(
    await apply('consumerGroups: [{ name: bound, liteBindTopic: a b }]', '--dry-run'),
  ).toMatchObject({ stderr: expect.stringContaining('consumerGroups[0].liteBindTopic') });
});
