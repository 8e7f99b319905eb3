import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type SimpleConsumer } from '@raftmq/client';
import { filesBelow } from '../../../chaos/src/machines/power-loss.js';
import { AdjustableClock } from '../../harness/clocks.js';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';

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

async function damageState(node: ClusterNode): Promise<void> {
  await node.stop();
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
  const note = `note broker-a replica ${node.id}: damage in its "${store}" directory was resolved`;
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

test('a leader with a damaged state store gets a snapshot from its successor', async () => {
  const cluster = await startCluster({ replicas: 3, settings: SHORT_LOG });
  const victim = await cluster.follower();
  await sendDelayed(cluster);
  await compactLog(cluster, victim);
  await damageState(victim);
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

test('a master reports its damaged state store until its slave is back, and then copies that one', async () => {
  const cluster = await startCluster({ pair: 'ASYNC_MASTER', settings: SHORT_LOG });
  const [master, slave] = [cluster.node(0), cluster.node(1)];
  await sendDelayed(cluster);
  await compactLog(cluster, master);
  await cluster.converged();
  await slave.stop();
  await damageState(master);
  await master.ready();
  await expect(countDelayed(cluster)).rejects.toThrow('could not access its storage; try again');
  expect(await cluster.transcript('doctor')).toMatch(/^1 FAILING: .* state store is damaged/);
  expect(await master.metric('raftmq_store_state_damaged')).toBe(1);
  expect(isSetAside(master)).toBe(false);

  await master.stop();
  await master.start();
  await cluster.eventually('the master waits for its slave', async () =>
    /^1 FAILING: .* rebuilding its "state"/.test(await cluster.transcript('doctor')),
  );
  expect(await master.metric('raftmq_store_rebuilding')).toBe(1);
  await slave.start();
  await expectResolved(cluster, master, 'state');
  expect([await cluster.converged(), await countDelayed(cluster)]).toEqual([master, TIMERS]);
});

test('a master keeps serving when the snapshot for its empty slave is damaged', async () => {
  const cluster = await startCluster({ pair: 'ASYNC_MASTER', settings: SHORT_LOG });
  const [master, slave] = [cluster.node(0), cluster.node(1)];
  await sendDelayed(cluster);
  await compactLog(cluster, master);
  await slave.stop();
  rmSync(slave.dataDir, { recursive: true });
  await damageState(master);
  await slave.start();
  await waitFor(
    async () => (await master.metric('raftmq_store_state_damaged')) === 1,
    'the snapshot has met the damage',
  );
  await (await cluster.producer()).send({ topic: 'filler', body: 'still accepted' });
  expect(isSetAside(master)).toBe(false);
});

test('a single replica with a compacted log keeps its damaged state store, and says what to do', async () => {
  const cluster = await startCluster({ settings: SHORT_LOG });
  const node = cluster.node();
  await sendDelayed(cluster);
  await compactLog(cluster, node);
  await damageState(node);
  await node.ready();
  await expect(countDelayed(cluster)).rejects.toMatchObject({ retryable: true });
  await node.restart();
  expect(await cluster.transcript('doctor')).toMatch(/^1 FAILING: .* restore a backup/);
  expect(await cluster.transcript('raft add broker-a 1@127.0.0.1:1@127.0.0.1:2')).toContain(
    'damaged state store',
  );
  await (await cluster.producer()).send({ topic: 'filler', body: 'still accepted' });
  await node.stop();
  for (const path of filesBelow(join(node.dataDir, 'state')))
    if (/MANIFEST/.test(path)) rmSync(path);
  await expect(node.start()).rejects.toThrow('Restore a backup');
  expect(isSetAside(node)).toBe(false);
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
