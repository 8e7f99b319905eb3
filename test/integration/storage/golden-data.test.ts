/*
 * Every build opens the golden data directory of every format version, and computes the same bytes
 * from its log. If this test fails, a format has changed, and the change needs a format version.
 *
 * `REWRITE=N` rewrites the directory of version N, with `RAFTMQ_TEST_OLD_BUILD` if that is set.
 * Never rewrite a version that was released.
 */
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from '@jest/globals';
import { FORMAT_VERSION_MAX, FORMAT_VERSION_MIN, systemClock } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, Producer, SimpleConsumer } from '@raftmq/client';
import { KvStateStore, openRocksDb } from '@raftmq/broker-store';
import { CHECKOUT } from '../../checkout.js';
import { startBroker } from '../local-group.js';
import { Machines } from '../machines.js';

const TOPICS = { plain: 'NORMAL', ordered: 'FIFO', later: 'DELAY', open: 'TRANSACTION' } as const;
const PENDING = ['later 0', 'open 0', 'ordered 0', 'plain 0', 'plain 1'];
const DELAY_MS = 300_000;
const scratch = mkdtempSync(join(tmpdir(), 'raftmq-golden-'));
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

const goldenOf = (version: number): string => join(__dirname, 'testdata', `format-${version}`);
const consumerOf = (endpoints: string, topic: string): SimpleConsumer =>
  new SimpleConsumer({ endpoints, group: topic, subscriptions: { [topic]: '*' }, awaitMs: 0 });

/** Leaves leases, a delayed message and an open transaction pending. */
async function writeGolden(version: number): Promise<void> {
  const machines = new Machines('--segment-size-bytes=64KiB', '--disk-refuse-percent=99');
  const machine = await machines.broker(0);
  const old = process.env['RAFTMQ_TEST_OLD_BUILD'];
  if (old !== undefined) machine.launcher = join(old, 'packages/cli/bin/raftmq.js');
  const endpoints = (await machine.start()).endpoint;
  const admin = new AdminClient({ endpoints });
  const producer = new Producer({ endpoints, checker: { check: () => 'unknown' } });
  try {
    await waitFor(() => machine.output.includes('"ready":true'), 'the broker is ready');
    await producer.start();
    for (const [name, type] of Object.entries(TOPICS)) {
      await admin.topics.create({ name, type, queues: 1, permission: 6 });
      await admin.consumerGroups.create({
        name,
        fifo: type === 'FIFO',
        maxAttempts: 9,
        consumeFrom: { kind: 'first' },
      });
    }
    const plain = { topic: 'plain', tag: 't', keys: ['k'] };
    await producer.sendBatch(
      ['consumed', 'plain 0', 'plain 1'].map((body) => ({ ...plain, body })),
    );
    await producer.send({ topic: 'ordered', body: 'ordered 0', messageGroup: 'm' });
    await producer.send({ topic: 'later', body: 'later 0', delayMs: DELAY_MS });
    await producer.send({ topic: 'open', body: 'open 0' }, producer.beginTransaction());
    const rolledBack = producer.beginTransaction();
    await producer.send({ topic: 'open', body: 'rolled back' }, rolledBack);
    await rolledBack.rollback();
    for (const topic of ['plain', 'ordered']) {
      const consumer = consumerOf(endpoints, topic);
      await consumer.start();
      const [first] = await consumer.receive(2, 60_000);
      if (topic === 'plain') await consumer.ack(first!);
      await consumer.close();
    }
    await machine.end('SIGTERM');
    rmSync(goldenOf(version), { recursive: true, force: true });
    const filter = (path: string): boolean => !/\/(LOG|LOCK|OPTIONS|audit|tls)[^/]*$/.test(path);
    cpSync(machine.directory, goldenOf(version), { recursive: true, filter });
  } finally {
    admin.close();
    await producer.close();
    await machines.close();
  }
}

function copyOf(version: number): string {
  const copy = mkdtempSync(join(scratch, 'data-'));
  cpSync(goldenOf(version), copy, { recursive: true });
  return copy;
}

/** Starts a broker as if `laterMs` had passed since the directory was created. */
async function open(dataDir: string, laterMs: number): ReturnType<typeof startBroker> {
  const { createdAtMs } = identityOf(dataDir);
  const offsetMs = createdAtMs + laterMs - Date.now();
  const broker = await startBroker(
    { dataDir, diskRefusePercent: '99' },
    {
      wallMs: () => Date.now() + offsetMs,
      monotonicMs: () => systemClock.monotonicMs(),
      setTimer: (delayMs, fire) => systemClock.setTimer(delayMs, fire),
    },
  );
  await waitFor(() => broker.role.writable, 'the broker leads');
  return broker;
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
  const root = join(CHECKOUT, 'packages/broker/src');
  const lines = readdirSync(root, { recursive: true, encoding: 'utf8' })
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
describe.each(Array.from({ length: count }, (_, at) => FORMAT_VERSION_MIN + at))(
  'format version %d',
  (version) => {
    test('this build computes the stored rows from the log', async () => {
      if (process.env['REWRITE'] === String(version)) await writeGolden(version);
      const replayed = copyOf(version);
      rmSync(join(replayed, 'state'), { recursive: true });
      await (await open(replayed, 0)).stop();
      expect(await rowsOf(replayed)).toEqual(await rowsOf(copyOf(version)));
      expect(identityOf(replayed).formatVersion).toBe(version);
    });

    test('this build delivers everything pending, after it has finalized the upgrade', async () => {
      const dataDir = copyOf(version);
      const broker = await open(dataDir, 2 * DELAY_MS);
      const endpoints = broker.grpcAddress;
      const admin = new AdminClient({ endpoints });
      const consumers = Object.keys(TOPICS).map((topic) => consumerOf(endpoints, topic));
      try {
        expect(await admin.cluster.finalizeUpgrade()).toEqual({
          from: version,
          to: FORMAT_VERSION_MAX,
        });
        expect(identityOf(dataDir).formatVersion).toBe(FORMAT_VERSION_MAX);
        for (const transaction of (await admin.transactions.list()).transactions)
          await admin.transactions.commit(transaction);
        await Promise.all(consumers.map((consumer) => consumer.start()));
        const bodies: string[] = [];
        await waitFor(async () => {
          for (const consumer of consumers)
            for (const { body } of await consumer.receive(8, 600_000)) bodies.push(body.toString());
          return bodies.length >= PENDING.length;
        }, 'the pending messages are delivered');
        expect(bodies.sort()).toEqual(PENDING);
      } finally {
        admin.close();
        await Promise.all(consumers.map((consumer) => consumer.close()));
        await broker.stop();
      }
    });
  },
);

test('no codec has gained or lost a field within the newest format version', () => {
  const path = `${goldenOf(FORMAT_VERSION_MAX)}-codecs.txt`;
  if (process.env['REWRITE'] === String(FORMAT_VERSION_MAX)) writeFileSync(path, codecs());
  expect(codecs()).toBe(readFileSync(path, 'utf8'));
});
