/*
 * Every build opens the golden data of every supported format version, computes the same bytes from
 * its log, and refuses data from before the first release. If this test fails, a format has changed without a new version.
 *
 *   format-N/killed            a directory with messages, killed before its first checkpoint
 *   format-N/stopped           the same directory after a restart and a graceful stop
 *   format-N/archived          the same with archive files, a ConsumeQueue file, a scrub and a repair
 *   format-N/backup            a backup of `stopped`
 *   format-N/archived-backup   a backup with archive files
 *   format-N/expected.json     the live settings, and a recall handle that a client holds
 *   unsupported/               data directories and backups of versions from before the first release
 *
 * `REWRITE=N` writes the data of a new version N. Use Node.js 24, so that older versions of Node.js
 * are tested with its codec. `test/architecture/format-freeze.test.ts` keeps the data unchanged.
 */
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from '@jest/globals';
import {
  FORMAT_VERSION_MAX,
  FORMAT_VERSION_MIN,
  FORMAT_VERSION_UNSET,
  systemClock,
  type Clock,
} from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { RejectedMessage, roleEntries, type SimpleConsumer } from '@raftmq/client';
import { KvStateStore, openRocksDb } from '@raftmq/broker-store';
import { CHECKOUT } from '../../checkout.js';
import { archiveLog } from '../../harness/archive-log.js';
import { ADMIN } from '../../harness/grpc-caller.js';
import {
  createCluster,
  credentialsOf,
  filesOf,
  RAFTMQ,
  raftmqInProcess,
  runNode,
  startCluster,
  temporaryDirectory,
  type Cluster,
  type CommandResult,
} from '../../harness/index.js';
import { writeIdentityVersion } from './identity-version.js';

const TOPICS = { plain: 'NORMAL', ordered: 'FIFO', later: 'DELAY', open: 'TRANSACTION' } as const;
const PENDING = ['later 0', 'open 0', 'ordered 0', 'plain 0', 'plain 1'];
const DELAY_MS = 300_000;
const DAY_MS = 86_400_000;
const QUOTA = { sendMessagesPerSecond: 5_000 };
const GROUP_QUOTA = { consumeMessagesPerSecond: 4_000 };
const RETENTION = { retentionMs: DAY_MS, retentionBytes: 1 << 29 };
/** The queue in which a remoting consumer has committed offset 2. */
const PULLED_QUEUE = { consumerGroup: 'pullers', topic: 'plain', queueId: 0 };
/** The ConsumeQueue of fewer messages would stay in the journal. */
const LONG_QUEUE_MESSAGES = 1_024;
/** Every other live setting is stored as the opposite of its default, or as its default plus 1. */
const LIVE_VALUES: Readonly<Record<string, string>> = {
  logLevel: 'warn',
  retentionHours: '4',
  retentionBytes: '1073741824',
  diskRetention: 'off',
  diskRefusePercent: '99',
  groupConsumeFrom: 'last',
  maxMessageBytes: '65536',
};

/** The contents of `expected.json`. */
interface Expected {
  readonly settings: Record<string, string>;
  readonly recallHandle: string;
}

const goldenOf = (name: string): string => join(__dirname, 'testdata', name);
const consumerOf = (cluster: Cluster, topic: string): Promise<SimpleConsumer> =>
  cluster.simpleConsumer({ group: topic, subscriptions: { [topic]: '*' }, awaitMs: 0 });
const restore = (backup: string, dataDir: string): Promise<CommandResult> =>
  raftmqInProcess(['restore', '--from', backup, '--data-dir', dataDir]);

/** The settings that the cluster overrides. */
async function liveSettingsOf({ admin }: Cluster): Promise<Record<string, string>> {
  const stored = (await admin.settings.list()).settings.filter(
    ({ source }) => source === 'cluster',
  );
  return Object.fromEntries(stored.map(({ name, value }) => [name, value]));
}

/** Sets every live setting, and leaves leases, a delayed message and an open transaction pending. */
async function fill(cluster: Cluster): Promise<void> {
  const { admin } = cluster;
  for (const { name, value, live } of (await admin.settings.list()).settings) {
    const other = /^\d/.test(value) ? Number(value) + 1 : value === 'false';
    if (live) await admin.settings.set(name, LIVE_VALUES[name] ?? String(other));
  }
  await cluster.addUser({ name: 'shop', acl: roleEntries('producer', { topics: ['plain'] }) });
  for (const [name, type] of Object.entries(TOPICS)) {
    await cluster.createTopic(name, type);
    await admin.consumerGroups.create({
      name,
      fifo: type === 'FIFO',
      maxAttempts: 9,
      consumeFrom: { kind: 'first' },
    });
  }
  const producer = await cluster.producer({ checker: { check: () => 'unknown' } });
  const plain = { topic: 'plain', tag: 't', keys: ['k'] };
  await producer.sendBatch(['consumed', 'plain 0', 'plain 1'].map((body) => ({ ...plain, body })));
  await producer.send({ topic: 'ordered', body: 'ordered 0', messageGroup: 'm' });
  await producer.send({ topic: 'later', body: 'later 0', delayMs: DELAY_MS });
  await producer.send({ topic: 'open', body: 'open 0' }, producer.beginTransaction());
  const rolledBack = producer.beginTransaction();
  await producer.send({ topic: 'open', body: 'rolled back' }, rolledBack);
  await rolledBack.rollback();
  for (const topic of ['plain', 'ordered']) {
    const consumer = await consumerOf(cluster, topic);
    const [first] = await consumer.receive(2, 60_000);
    if (topic === 'plain') await consumer.ack(first!);
    await consumer.close();
  }
  await producer.close();
}

/**
 * Adds a quota, a retention, a remoting offset, a lite topic, a dead letter and a distant timer.
 * @returns the recall handle of the timer
 */
async function fillFurther(cluster: Cluster): Promise<string> {
  const { quotas, topics, consumerGroups, deadLetters } = cluster.admin;
  await quotas.set('user', 'shop', QUOTA);
  await topics.setRetention('plain', RETENTION);
  await cluster.createTopic('sessions', 'LITE');
  await cluster.createTopic('jobs');
  for (const name of ['pullers', 'handlers'])
    await consumerGroups.create({
      name,
      fifo: false,
      maxAttempts: 1,
      consumeFrom: { kind: 'first' },
    });
  await cluster.remoting().ok('UPDATE_CONSUMER_OFFSET', { ...PULLED_QUEUE, commitOffset: 2 });
  const producer = await cluster.producer();
  await producer.send({ topic: 'sessions', body: 'lite', liteTopic: 'session-1' });
  await producer.send({ topic: 'jobs', body: 'rejected job' });
  const { recallHandle } = await producer.send({ topic: 'later', body: 'x', delayMs: DAY_MS / 2 });
  await producer.close();
  const handler = await cluster.pushConsumer({
    group: 'handlers',
    subscriptions: { jobs: '*' },
    listener: () => Promise.reject(new RejectedMessage('invalid')),
  });
  await waitFor(async () => (await deadLetters.counts()).groups.length > 0, 'a dead letter');
  await handler.close();
  return recallHandle;
}

/** Adds a deletion of offsets, and a drain that has ended. */
async function fillDeletionAndDrain(cluster: Cluster): Promise<void> {
  const queue = { ...PULLED_QUEUE, topic: 'jobs' };
  await cluster.remoting().ok('UPDATE_CONSUMER_OFFSET', { ...queue, commitOffset: 1 });
  expect(await cluster.admin.consumerGroups.deleteOffsets(queue)).toHaveLength(1);
  await cluster.admin.brokerGroups.drain('broker-a');
  await cluster.admin.brokerGroups.resume('broker-a');
}

const eventsOf = (cluster: Cluster, group: string): Promise<SimpleConsumer> =>
  cluster.simpleConsumer({ group, subscriptions: { events: '*' }, awaitMs: 0 });

/** Adds an open lane with two rules, a closed lane that has returned its messages, and a group quota. */
async function fillLanes(cluster: Cluster): Promise<void> {
  const { consumerGroups, lanes, quotas } = cluster.admin;
  await cluster.createTopic('events');
  for (const name of ['billing', 'shipping'])
    await consumerGroups.create({ name, fifo: false, maxAttempts: 9 });
  const members = [await eventsOf(cluster, 'billing'), await eventsOf(cluster, 'shipping')];
  for (const member of members) await member.receive(1, 60_000);
  await quotas.set('group', 'billing', GROUP_QUOTA);
  for (const group of ['billing', 'shipping'])
    await lanes.open({ name: `${group}-canary`, group, percent: 100 });
  const producer = await cluster.producer();
  await producer.send({ topic: 'events', body: 'first rule' });
  await lanes.open({ name: 'billing-canary', group: 'billing', where: "env = 'canary'" });
  for (const env of ['canary', 'stable'])
    await producer.send({ topic: 'events', body: env, properties: { env } });
  await lanes.close('shipping-canary');
  for (const client of [producer, ...members]) await client.close();
}

async function expectLanes(cluster: Cluster): Promise<void> {
  const { lanes, quotas } = cluster.admin;
  expect((await quotas.list()).quotas).toContainEqual({
    kind: 'group',
    name: 'billing',
    limits: GROUP_QUOTA,
  });
  expect((await lanes.list()).lanes).toMatchObject([
    { name: 'billing-canary', group: 'billing', state: 'open', where: "env = 'canary'" },
    { name: 'shipping-canary', group: 'shipping', state: 'closed', percent: 100 },
  ]);
  for (const [group, expected] of Object.entries({
    billing: ['stable'],
    'billing-canary': ['canary', 'first rule'],
    shipping: ['canary', 'first rule', 'stable'],
  })) {
    const consumer = await eventsOf(cluster, group);
    const bodies: string[] = [];
    await waitFor(async () => {
      for (const { body } of await consumer.receive(8, 600_000)) bodies.push(body.toString());
      return bodies.length >= expected.length;
    }, `${group} gets its messages`);
    expect([group, bodies.sort(), await consumer.receive(8, 600_000)]).toEqual([
      group,
      expected,
      [],
    ]);
  }
}

/** Adds the remnant of a lane with a filter, whose message its group has not passed. */
async function fillRemnant(cluster: Cluster): Promise<void> {
  const { consumerGroups, lanes } = cluster.admin;
  await cluster.createTopic('payments');
  const memberOf = (group: string): Promise<SimpleConsumer> =>
    cluster.simpleConsumer({ group, subscriptions: { payments: 'paid' }, awaitMs: 0 });
  await consumerGroups.create({ name: 'ledger', fifo: false, maxAttempts: 9 });
  const member = await memberOf('ledger');
  await member.receive(1, 60_000);
  await lanes.open({ name: 'ledger-canary', group: 'ledger', percent: 100 });
  const producer = await cluster.producer();
  for (const tag of ['paid', 'refunded'])
    await producer.send({ topic: 'payments', body: tag, tag });
  const canary = await memberOf('ledger-canary');
  await canary.ack(await waitFor(async () => (await canary.receive(1, 60_000))[0]));
  for (const client of [producer, member, canary]) await client.close();
  await lanes.close('ledger-canary');
  await consumerGroups.delete('ledger-canary');
}

async function expectRemnant(cluster: Cluster): Promise<void> {
  const member = await cluster.simpleConsumer({
    group: 'ledger',
    subscriptions: { payments: '*' },
    awaitMs: 0,
  });
  const first = await waitFor(async () => (await member.receive(1, 60_000))[0]);
  expect(first.body.toString()).toBe('refunded');
}

/** Checks what {@link fillFurther} has added. */
async function expectFurther(cluster: Cluster, recallHandle: string): Promise<void> {
  const { quotas, topics, liteTopics } = cluster.admin;
  const ofUsers = (await quotas.list()).quotas.filter(({ kind }) => kind === 'user');
  expect(ofUsers).toMatchObject([{ name: 'shop', limits: QUOTA }]);
  expect(await topics.getStorage('plain')).toMatchObject(RETENTION);
  const { fields } = await cluster.remoting().ok('QUERY_CONSUMER_OFFSET', PULLED_QUEUE);
  expect(fields['offset']).toBe('2');
  expect((await liteTopics.list({ topic: 'sessions' })).liteTopics).toMatchObject([
    { name: 'session-1' },
  ]);
  expect(await cluster.run('dlq', 'list', 'handlers')).toMatch(/jobs 0\/0 .* waiting +invalid/);
  expect(await cluster.run('message', 'list', '--topic', '%DLQ%handlers')).toContain(
    'rejected job',
  );
  await (await cluster.producer()).recall('later', recallHandle);
}

/** Makes the broker write a ConsumeQueue file, `scrub.json` and `faults.json`. */
async function addLocalFiles(cluster: Cluster): Promise<void> {
  await cluster.createTopic('long');
  const producer = await cluster.producer();
  await producer.sendBatch(
    Array.from({ length: LONG_QUEUE_MESSAGES }, (_, n) => ({ topic: 'long', body: `${n}` })),
  );
  await producer.close();
  flipBit(join(cluster.node().dataDir, 'raft', 'vote-a'));
  await cluster.admin.replicas.scrub();
}

function flipBit(path: string): void {
  const bytes = readFileSync(path);
  bytes[bytes.length - 1]! ^= 1;
  writeFileSync(path, bytes);
}

async function writeGolden(version: number): Promise<void> {
  const golden = goldenOf(`format-${version}`);
  const bootIdFile = join(temporaryDirectory(), 'boot-id');
  writeFileSync(bootIdFile, 'golden');
  const settings = {
    segmentSizeBytes: '64KiB',
    checkpointIntervalMs: '10m',
    bootIdFile,
    initialFormatVersion: version,
  };
  const cluster = await createCluster({ processes: true, secure: true, settings });
  const node = cluster.node();
  const save = async (name: string, signal: NodeJS.Signals): Promise<void> => {
    await node.stop(signal);
    const filter = (path: string): boolean =>
      !/\/(LOG|LOCK|OPTIONS|host|lock|tls)[^/]*$/.test(path);
    cpSync(node.dataDir, join(golden, name), { recursive: true, filter });
  };
  // This fails if the version has its data already.
  mkdirSync(golden);
  await fill(await cluster.start());
  const recallHandle = await fillFurther(cluster);
  await fillDeletionAndDrain(cluster);
  await fillLanes(cluster);
  await fillRemnant(cluster);
  const expected: Expected = { settings: await liveSettingsOf(cluster), recallHandle };
  writeFileSync(join(golden, 'expected.json'), `${JSON.stringify(expected, null, 2)}\n`);
  await save('killed', 'SIGKILL');
  const backUp = async (name: string): Promise<void> => {
    const backup = [RAFTMQ, 'backup', '--to', join(golden, name)];
    expect(await runNode(backup, undefined, cluster.variables())).toMatchObject({ code: 0 });
  };
  await cluster.start();
  await backUp('backup');
  await save('stopped', 'SIGTERM');
  const { archiveAfterMs } = await liveSettingsOf(await cluster.start());
  await cluster.createTopic('filler');
  const producer = await cluster.producer();
  for (let n = 0; n < 20; n++) await producer.send({ topic: 'filler', body: 'x'.repeat(60_000) });
  await producer.close();
  await archiveLog(cluster);
  await cluster.admin.settings.set('archiveAfterMs', archiveAfterMs!);
  await backUp('archived-backup');
  await addLocalFiles(cluster);
  await save('archived', 'SIGTERM');
}

function copyOf(name: string, to = temporaryDirectory()): string {
  cpSync(goldenOf(name), to, { recursive: true });
  return to;
}

/** Starts a broker whose clock continues from `nowMs`. It creates no user, but accepts stored ones. */
async function open(dataDir: string, nowMs: number, secure = true): Promise<Cluster> {
  const offsetMs = nowMs - Date.now();
  const clock: Clock = {
    wallMs: () => Date.now() + offsetMs,
    monotonicMs: () => systemClock.monotonicMs(),
    setTimer: (delayMs, fire) => systemClock.setTimer(delayMs, fire),
  };
  const settings = { dataDir, diskRefusePercent: 99, adminPasswordFile: undefined };
  // Each test has a copy of the data, and a detected copy would add a divergence.
  return startCluster({
    secure,
    settings: { ...settings, stableInodes: false },
    inject: { clock },
  });
}

/** Commits the open transactions, and returns the sorted bodies that the consumer groups get. */
async function receivePending(cluster: Cluster): Promise<string[]> {
  const { transactions } = cluster.admin;
  for (const transaction of (await transactions.list()).transactions)
    await transactions.commit(transaction);
  const consumers = await Promise.all(
    Object.keys(TOPICS).map((topic) => consumerOf(cluster, topic)),
  );
  const bodies: string[] = [];
  await waitFor(async () => {
    for (const consumer of consumers)
      for (const { body } of await consumer.receive(8, 600_000)) bodies.push(body.toString());
    return bodies.length >= PENDING.length;
  }, 'the pending messages are delivered');
  return bodies.sort();
}

const identityOf = (dataDir: string): { createdAtMs: number; formatVersion: number } =>
  JSON.parse(readFileSync(join(dataDir, 'identity.json'), 'utf8')) as never;

/** The rows in hexadecimal, except for those that have the broker's address. */
async function rowsOf(dataDir: string): Promise<Record<string, string>> {
  const store = new KvStateStore(await openRocksDb(join(dataDir, 'state')));
  const { rows } = await store.load().finally(() => store.close());
  const stable = [...rows].filter(([key]) => !/^(shared\/metadata|metadata\/broker\/)/.test(key));
  return Object.fromEntries(stable.map(([key, row]) => [key, row.toString('hex')]));
}

/** For each codec of commands, rows and metadata values: the types that it writes, in order. */
function codecs(): string {
  const root = join(CHECKOUT, 'packages');
  const lines = ['broker/src', 'broker-store/src/schema']
    .flatMap((folder) =>
      readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map(
        (path) => `${folder}/${path}`,
      ),
    )
    .filter((path) => /(?<!\.test)\.ts$/.test(path))
    .sort()
    .flatMap((path) => {
      const calls = readFileSync(join(root, path), 'utf8').match(
        /(?<=\bwriter\.)(?!finish|write\(|drained)\w+(?=\()/g,
      );
      return calls === null ? [] : [`${path}: ${calls.join(' ')}\n`];
    });
  return lines.join('');
}

const count = FORMAT_VERSION_MAX - FORMAT_VERSION_MIN + 1;
const VERSIONS = Array.from({ length: count }, (_, at) => FORMAT_VERSION_MIN + at);

describe.each(VERSIONS)('format version %d', (version) => {
  const golden = `format-${version}`;
  let createdAtMs: number;

  beforeAll(async () => {
    if (process.env['REWRITE'] === String(version)) await writeGolden(version);
    ({ createdAtMs } = identityOf(goldenOf(`${golden}/stopped`)));
  });

  test('this build computes the stored rows from the log', async () => {
    const replayed = copyOf(`${golden}/stopped`);
    rmSync(join(replayed, 'state'), { recursive: true });
    await (await open(replayed, createdAtMs)).stop();
    const stored = await rowsOf(copyOf(`${golden}/stopped`));
    // The replay has added a term. The terms follow the version byte and their number.
    const terms = expect.stringMatching(`^.{4}${stored['shared/terms']!.slice(4)}`);
    expect(await rowsOf(replayed)).toEqual({ ...stored, 'shared/terms': terms });
    expect(identityOf(replayed).formatVersion).toBe(version);
  });

  type Case = [name: string, prepare: (dataDir: string) => unknown];
  test.each<Case>([
    ['a directory with an archive', (to) => copyOf(`${golden}/archived`, to)],
    ['a backup with an archive', (to) => restore(goldenOf(`${golden}/archived-backup`), to)],
    ['the directory of a stopped broker', (to) => copyOf(`${golden}/stopped`, to)],
    [
      'a directory without a checkpoint',
      async (to) => {
        expect(await rowsOf(copyOf(`${golden}/killed`))).toEqual({});
        copyOf(`${golden}/killed`, to);
      },
    ],
    [
      'a backup',
      async (to) =>
        expect(await restore(goldenOf(`${golden}/backup`), to)).toMatchObject({ code: 0 }),
    ],
  ])('%s opens with all messages, offsets, users and live settings', async (_name, prepare) => {
    const dataDir = temporaryDirectory();
    await prepare(dataDir);
    const cluster = await open(dataDir, createdAtMs + 2 * DELAY_MS);
    const expected: Expected = JSON.parse(
      readFileSync(goldenOf(`${golden}/expected.json`), 'utf8'),
    );
    expect(await liveSettingsOf(cluster)).toEqual(expected.settings);
    expect(await cluster.admin.cluster.finalizeUpgrade()).toEqual({
      from: version,
      to: FORMAT_VERSION_MAX,
    });
    expect(identityOf(dataDir).formatVersion).toBe(FORMAT_VERSION_MAX);

    // The acknowledged message is stored, and the group's offset is past it.
    expect(await cluster.run('message', 'list', '--topic', 'plain')).toContain('consumed');
    expect(await receivePending(cluster)).toEqual(PENDING);
    await expectFurther(cluster, expected.recallHandle);
    await expectLanes(cluster);
    await expectRemnant(cluster);
    await waitFor(async () => {
      const { messages } = await cluster.admin.messages.findByKey({ topic: 'plain', key: 'k' });
      return messages.length === 3;
    }, 'the messages are found by their key');

    const shop = await cluster.producer({ credentials: credentialsOf('shop') });
    await shop.send({ topic: 'plain', body: 'allowed' });
    await expect(
      shop.send({ topic: 'ordered', body: 'denied', messageGroup: 'm' }),
    ).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
  });

  test('the files that are not replicated keep their contents', async () => {
    const cluster = await open(copyOf(`${golden}/archived`), createdAtMs + 2 * DELAY_MS);
    const { audit, cluster: health, replicas } = cluster.admin;
    const stored = await cluster
      .remoting()
      .pull('long', { consumerGroup: 'pullers', queueOffset: 1_022 });
    expect(stored.map(({ body }) => body.toString())).toEqual(['1022', '1023']);
    expect((await audit.list({ action: 'CreateUser' })).events).toMatchObject([
      { resource: 'User:shop' },
    ]);
    expect((await health.diagnose()).leaderChanges.map(({ term }) => term)).toEqual([1, 2, 3, 4]);
    expect(await cluster.metricSum(/^raftmq_store_last_repair_timestamp_s/)).toBeGreaterThan(0);
    const status = cluster.grpc().open('GetScrubStatus', {}, ADMIN);
    await status.first;
    expect(status.responses).toMatchObject([{ last: { requested: true } }]);
    expect((await replicas.scrub()).replicas).toMatchObject([{ state: 'intact' }]);
  });

  test('the data has no path of the machine that wrote it', () => {
    const texts = readdirSync(goldenOf(golden), { recursive: true, encoding: 'utf8' })
      .map((name) => join(goldenOf(golden), name))
      .filter((path) => statSync(path).isFile())
      .map((path) => readFileSync(path, 'latin1'));
    expect(texts.join().match(/\/(tmp|home|root|var|Users)\/[\w./-]*/g)).toBeNull();
  });
});

describe('a broker that stopped before it wrote version 11 to its identity', () => {
  test.each<[string, (dataDir: string) => unknown]>([
    ['its log', (to) => copyOf('format-11/killed', to)],
    ['its local snapshot', (to) => copyOf('format-11/archived', to)],
    [
      'a staged snapshot',
      (to) => {
        copyOf('format-11/archived', to);
        renameSync(join(to, 'install/snapshot'), join(to, 'install/received'));
      },
    ],
  ])('finds the version in %s', async (_name, prepare) => {
    const dataDir = temporaryDirectory();
    prepare(dataDir);
    writeIdentityVersion(dataDir, FORMAT_VERSION_UNSET);
    const cluster = await open(dataDir, identityOf(dataDir).createdAtMs + 2 * DELAY_MS);
    expect(await receivePending(cluster)).toEqual(PENDING);
    expect(identityOf(dataDir).formatVersion).toBe(11);
  });
});

describe('an unsupported format version', () => {
  const refusalOf = (version: number): RegExp =>
    new RegExp(`has format version ${version}, .* needs at least 11.* an empty data directory`);

  test.each([
    ['format-8', 8],
    ['format-10', 10],
    ['format-10-restored', 10],
  ])('the data directory %s is refused and left unchanged', async (name, version) => {
    const dataDir = copyOf(`unsupported/${name}`);
    await expect(startCluster({ settings: { dataDir } })).rejects.toThrow(refusalOf(version));
    const detach = ['detach', '--data-dir', dataDir, '--cluster', 'other', '--yes'];
    expect(await raftmqInProcess(detach)).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(refusalOf(version)),
    });
    expect(filesOf(dataDir)).toEqual(filesOf(goldenOf(`unsupported/${name}`)));
  });

  test.each([
    ['format-5-backup', /has format 2, .*: restore it with RaftMQ 0\.1\.0\+/],
    ['format-10-backup', refusalOf(10)],
  ])('%s is refused and left unchanged', async (name, refusal) => {
    const backup = copyOf(`unsupported/${name}`);
    const dataDir = temporaryDirectory();
    const verified = await raftmqInProcess(['backup', 'verify', '--from', backup]);
    for (const { code, stdout, stderr } of [verified, await restore(backup, dataDir)])
      expect([code, stdout + stderr]).toEqual([1, expect.stringMatching(refusal)]);
    expect(filesOf(backup)).toEqual(filesOf(goldenOf(`unsupported/${name}`)));
    expect(filesOf(dataDir)).toEqual([]);
  });
});

// After a refactoring that changes no bytes, update the list with `REWRITE=codecs`.
test('no codec has gained or lost a field within the newest format version', () => {
  const path = `${goldenOf(`format-${FORMAT_VERSION_MAX}`)}-codecs.txt`;
  if (process.env['REWRITE'] === 'codecs') writeFileSync(path, codecs());
  expect(codecs()).toBe(readFileSync(path, 'utf8'));
});
