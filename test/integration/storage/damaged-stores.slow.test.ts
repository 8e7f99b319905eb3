import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type SimpleConsumer } from '@raftmq/client';
import { filesBelow } from '../../../chaos/src/machines/power-loss.js';
import { AdjustableClock } from '../../harness/clocks.js';
import { followAdvice, startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';

// Damage in the stores that derive from the log (docs/internals/adr/0064-storage-faults.md).

const TIMERS = 200;
const DELAY_MS = 3_600_000;
/** Retention soon deletes the start of such a log. */
const SHORT_LOG = {
  segmentSizeBytes: 65_536,
  retentionBytes: 131_072,
  archiveAfterMs: 1_000,
  checkpointIntervalMs: 200,
  stateFlushIntervalMs: 200,
};

/** The delayed messages fill most of the state store, and a start does not read them. */
async function sendDelayed(cluster: Cluster): Promise<void> {
  await cluster.createTopic('reminders', 'DELAY');
  const producer = await cluster.producer();
  const send = (): Promise<unknown> =>
    producer.send({ topic: 'reminders', body: randomBytes(1_500), delayMs: DELAY_MS });
  await Promise.all(Array.from({ length: TIMERS }, send));
  await producer.close();
}

async function compactLog(cluster: Cluster, { dataDir }: ClusterNode): Promise<void> {
  await cluster.createTopic('filler');
  const producer = await cluster.producer();
  await waitFor(async () => {
    await producer.send({ topic: 'filler', body: Buffer.alloc(16_384) });
    return !readdirSync(join(dataDir, 'commitlog')).includes('0'.repeat(20));
  }, 'retention has deleted the first segment');
  await producer.close();
}

function flipBitInLargest(directory: string, pattern: RegExp): void {
  const [path] = filesBelow(directory)
    .filter((name) => pattern.test(name))
    .sort((a, b) => statSync(b).size - statSync(a).size);
  const bytes = readFileSync(path!);
  bytes[bytes.length >> 1]! ^= 1;
  writeFileSync(path!, bytes, { flag: 'r+' });
}

const snapshotOf = ({ dataDir }: ClusterNode): string => join(dataDir, 'install', 'snapshot');

async function damageState(node: ClusterNode, alsoSnapshot = false): Promise<void> {
  await node.stop();
  if (alsoSnapshot) rmSync(snapshotOf(node));
  flipBitInLargest(join(node.dataDir, 'state'), /\.sst$/);
  await node.start();
}

/** Reads all delayed messages from the state store of the leader. */
const countDelayed = async (cluster: Cluster): Promise<number> =>
  (await cluster.admin.delayedMessages.list()).messages.length;

const isSetAside = ({ dataDir }: ClusterNode): boolean =>
  existsSync(join(dataDir, 'state.damaged'));

/** Receives `count` messages, each as its first delivery attempt, and returns the errors met. */
async function receive(consumer: SimpleConsumer, count: number): Promise<string> {
  const ids = new Set<string>();
  const errors = new Set<string>();
  await waitFor(async () => {
    const messages = await consumer.receive(32, DELAY_MS).catch((error: unknown) => {
      expect(error).toMatchObject({ retryable: true });
      errors.add(String(error));
      return [];
    });
    for (const { messageId, deliveryAttempt } of messages)
      if (deliveryAttempt === 1) ids.add(messageId);
    return ids.size === count;
  }, `${count} messages have arrived`);
  return [...errors].join('\n');
}

async function expectResolved(cluster: Cluster, node: ClusterNode, store: string): Promise<void> {
  const note = `note \\[damage-resolved\\] broker-a replica ${node.id}[, \\d]*: damage in its "${store}" directory was resolved`;
  await cluster.eventually('doctor finds all well, and notes the damage', async () => {
    expect(await cluster.transcript('doctor')).toMatch(new RegExp(`^0 all is well.*${note}`, 's'));
    return true;
  });
  expect(await node.metric('raftmq_store_last_repair_timestamp_seconds')).toBeGreaterThan(0);
}

test('a single replica rebuilds its state from the log, and delivers every delayed message', async () => {
  const clock = new AdjustableClock();
  const cluster = await startCluster({ inject: { clock } });
  await sendDelayed(cluster);
  await damageState(cluster.node());
  await cluster.node().ready();
  clock.turnForward(DELAY_MS);
  await waitFor(() => isSetAside(cluster.node()), 'the timer service has met the damage');
  await cluster.node().ready();
  // The reopened replica has taken its time from the wall clock again.
  clock.turnForward(DELAY_MS);
  const subscriptions = { reminders: '*' };
  await receive(
    await cluster.simpleConsumer({ group: 'g', subscriptions, awaitMs: 1_000 }),
    TIMERS,
  );
});

test('a leader with a damaged state store and no local snapshot gets one from its successor', async () => {
  const cluster = await startCluster({ replicas: 3, settings: SHORT_LOG });
  const victim = await cluster.follower();
  await sendDelayed(cluster);
  await compactLog(cluster, victim);
  await damageState(victim, true);
  await cluster.eventually('the damage is found', async () => {
    if (isSetAside(victim)) return true;
    await cluster.run('raft', 'transfer', victim.group, '--to', String(victim.id));
    await countDelayed(cluster);
    return false;
  });
  await expectResolved(cluster, victim, 'state');
  await cluster.converged();
  // Without a third replica, no stall of its disk makes the new leader resign.
  await cluster
    .brokers()
    .find((node) => node !== victim)!
    .stop();
  await cluster.leader();
  await cluster.run('raft', 'transfer', victim.group, '--to', String(victim.id));
  expect([await cluster.leader(), await countDelayed(cluster)]).toEqual([victim, TIMERS]);
});

test('a master without a state store and a local snapshot waits for its slave, and copies that state', async () => {
  const cluster = await startCluster({ pair: 'ASYNC_MASTER', settings: SHORT_LOG });
  const master = cluster.node(0);
  const slave = cluster.node(1);
  await sendDelayed(cluster);
  await compactLog(cluster, master);
  await cluster.converged();
  await slave.stop();
  await damageState(master, true);
  await cluster.eventually('the master waits for its slave', async () =>
    /^1 FAILING: .* rebuilding its "state"/.test(await cluster.transcript('doctor')),
  );
  // The master closes its ports while it reopens its data.
  await cluster.eventually('the metric shows the rebuild', async () => {
    return (await master.metric('raftmq_store_rebuilding')) === 1;
  });
  await followAdvice(cluster, 'rebuilding', {
    says: 'start those that are down',
    action: () => slave.start(),
    request: async () => (await cluster.producer()).send({ topic: 'filler', body: 'x' }),
  });
  await expectResolved(cluster, master, 'state');
  expect([await cluster.converged(), await countDelayed(cluster)]).toEqual([master, TIMERS]);
});

test('three replicas with short logs lose their state stores at once, and each rebuilds its own', async () => {
  const cluster = await startCluster({ replicas: 3, settings: SHORT_LOG });
  await sendDelayed(cluster);
  const nodes = cluster.brokers();
  for (const node of nodes) await compactLog(cluster, node);
  for (const node of nodes) await node.stop();
  const [first, second, third] = nodes.map(({ dataDir }) => join(dataDir, 'state'));
  rmSync(first!, { recursive: true });
  flipBitInLargest(second!, /MANIFEST/);
  flipBitInLargest(third!, /CURRENT/);
  await Promise.all(nodes.map((node) => node.start()));
  await expectResolved(cluster, nodes[0]!, 'state');
  await cluster.converged();
  expect(await countDelayed(cluster)).toBe(TIMERS);
});

test('a single replica with a short log repairs its state store and its snapshot from each other', async () => {
  const cluster = await startCluster({ settings: SHORT_LOG });
  const node = cluster.node();
  await sendDelayed(cluster);
  await compactLog(cluster, node);
  const producer = await cluster.producer();
  await producer.send({ topic: 'filler', body: 'after the snapshot', keys: ['late'] });
  await damageState(node);
  await cluster.eventually('the damage is found', async () => {
    await countDelayed(cluster);
    return isSetAside(node);
  });
  await expectResolved(cluster, node, 'state');
  expect(await countDelayed(cluster)).toBe(TIMERS);
  expect(await cluster.transcript('message query --topic filler --key late')).toMatch(/^0 .*late/s);

  rmSync(snapshotOf(node));
  await expectResolved(cluster, node, 'install');
  // RocksDB notices this at its next flush, and then refuses every write.
  rmSync(join(node.dataDir, 'state'), { recursive: true });
  await cluster.eventually('the store is back', async () => {
    await producer.send({ topic: 'filler', body: 'causes a checkpoint' });
    return existsSync(join(node.dataDir, 'state'));
  });
  await expectResolved(cluster, node, 'state');
  expect(await countDelayed(cluster)).toBe(TIMERS);

  await node.stop();
  flipBitInLargest(join(node.dataDir, 'install'), /snapshot$/);
  flipBitInLargest(join(node.dataDir, 'state'), /CURRENT/);
  const before = readdirSync(join(node.dataDir, 'state'));
  await expect(node.start()).rejects.toThrow('raftmq restore topic');
  expect(readdirSync(join(node.dataDir, 'state'))).toEqual(expect.arrayContaining(before));
  const fresh = await startCluster();
  await fresh.run('restore', 'topic', 'filler', '--from-archive', node.dataDir);
  expect(await fresh.run('message', 'query', '--topic', 'filler', '--key', 'late')).toContain(
    'late',
  );
});

test('a damaged ConsumeQueue is rebuilt, and its messages arrive as first attempts', async () => {
  const cluster = await startCluster();
  const node = cluster.node();
  await cluster.createTopic('orders');
  const producer = await cluster.producer();
  // Fewer entries would stay in the journal.
  const count = 1_100;
  await Promise.all(
    Array.from({ length: count }, () => producer.send({ topic: 'orders', body: 'b' })),
  );
  await node.stop();
  flipBitInLargest(join(node.dataDir, 'queues'), /\d{20}$/);
  await (await node.start()).ready();
  const subscriptions = { orders: '*' };
  const consumer = await cluster.simpleConsumer({ group: 'g', subscriptions, awaitMs: 1_000 });
  expect(await receive(consumer, count)).not.toContain(node.dataDir);
  await expectResolved(cluster, node, 'queues');
});
