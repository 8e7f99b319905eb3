import { closeSync, openSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from '@jest/globals';
import { type ScrubReport } from '@raftmq/client';
import { AdjustableClock } from '../../harness/clocks.js';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';

const segmentOf = ({ dataDir }: ClusterNode): string => join(dataDir, 'commitlog', '0'.repeat(20));

/** Flips a bit in the message with this body, and in no other byte of the file. */
function damage(node: ClusterNode, body: string): void {
  const bytes = readFileSync(segmentOf(node));
  const at = bytes.indexOf(body);
  const fd = openSync(segmentOf(node), 'r+');
  writeSync(fd, Buffer.of(bytes[at]! ^ 1), 0, 1, at);
  closeSync(fd);
}

async function send(cluster: Cluster, bodies: readonly string[]): Promise<void> {
  await cluster.createTopic('orders');
  const producer = await cluster.producer();
  for (const body of [...bodies, 'the last message'])
    await producer.send({ topic: 'orders', body });
  await cluster.converged();
}

describe('raftmq raft scrub with three replicas', () => {
  const bodies = ['first order', 'second order', 'third order'];
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ replicas: 3 });
    await send(cluster, bodies);
  });

  test('finds different damage on each replica, and reports its repair', async () => {
    for (const node of cluster.brokers()) damage(node, bodies[node.id]!);
    const { replicas } = JSON.parse(await cluster.run('raft', 'scrub', '--json')) as ScrubReport;
    const repaired = {
      state: 'repaired',
      damage: [{ target: 'commitlog', found: 1, unrepaired: 0 }],
    };
    expect(replicas).toMatchObject([repaired, repaired, repaired]);
    for (const node of cluster.brokers())
      expect(readFileSync(segmentOf(node), 'latin1')).toContain(bodies[node.id]);
    expect(await cluster.metricSum(/^raftmq_scrub_damage_found_total/)).toBe(3);
  });

  test('scrubs one replica, and refuses an unknown one', async () => {
    expect(await cluster.transcript('raft scrub broker-a 1')).toMatch(
      /^0 BROKER GROUP.*\nbroker-a +1 +[\d.]+KiB +intact +none\n/,
    );
    expect(await cluster.transcript('raft scrub broker-a 7')).toMatch(/^1 .*known are 0, 1, 2/);
    expect(await cluster.transcript('raft scrub --rate 1KiB')).toMatch(/^1 .*at least 65536/);
  });

  test('fails if a replica is down, and scrubs the others', async () => {
    await cluster.node(2).stop();
    expect(await cluster.transcript('raft scrub')).toMatch(
      /^1 [^]* 1 .* intact [^]* 2 .* failed [^]*replica 2 of broker-a was not scrubbed/,
    );
  });
});

test('raftmq raft scrub fails if damage cannot be repaired', async () => {
  const cluster = await startCluster();
  await send(cluster, ['the only copy']);
  // The restart removes the copy in memory.
  await cluster.node().stop();
  await (await cluster.node().start()).ready();
  damage(cluster.node(), 'the only copy');
  expect(await cluster.transcript('raft scrub --timeout 0s')).toMatch(
    /^1 [^]*damaged +commitlog: 1 found, 1 not repaired/,
  );
});

test('raftmq raft scrub restores a removed segment file of a single broker', async () => {
  const cluster = await startCluster();
  await send(cluster, ['the only copy']);
  rmSync(segmentOf(cluster.node()));
  expect(await cluster.transcript('raft scrub')).toMatch(/^0 [^]*commitlog: 1 found, repaired/);
  expect(await cluster.transcript('doctor')).toContain('"commitlog" directory was resolved');
  await cluster.node().stop();
  await (await cluster.node().start()).ready();
  expect(readFileSync(segmentOf(cluster.node()), 'latin1')).toContain('the only copy');
});

test('the background scrub repairs the slave of a pair', async () => {
  const settings = { scrubIntervalMs: 100, maxScrubBytesPerSecond: 0 };
  const cluster = await startCluster({ pair: 'SYNC_MASTER', settings });
  await send(cluster, ['an old order']);
  damage(cluster.node(1), 'an old order');
  await cluster.run('config', 'set', 'maxScrubBytesPerSecond', '16MiB');
  await cluster.eventually('the entry is repaired', () =>
    readFileSync(segmentOf(cluster.node(1))).includes('an old order'),
  );
});

test('doctor reports an overdue scrub until a pass ends, and not without saved progress', async () => {
  const clock = new AdjustableClock();
  const settings = { scrubIntervalMs: '1m', maxScrubBytesPerSecond: '1KiB' };
  const cluster = await startCluster({ inject: { clock }, settings });
  const node = cluster.node();
  const codes = async (): Promise<string[]> =>
    (await cluster.admin.cluster.diagnose()).findings.map(({ code }) => code);
  await cluster.run('raft', 'scrub');
  expect(await codes()).not.toContain('scrub-overdue');

  // At this rate, the pass that now starts needs half an hour.
  clock.turnForward(200_000);
  expect(await codes()).toContain('scrub-overdue');
  expect(await node.metric('raftmq_scrub_overdue')).toBe(1);
  expect(await node.metric('raftmq_scrub_age_seconds')).toBeGreaterThan(200);
  await cluster.run('raft', 'scrub');
  expect(await codes()).not.toContain('scrub-overdue');

  await node.stop();
  writeFileSync(join(node.dataDir, 'scrub.json'), '{"version":1,');
  clock.turnForward(200_000);
  await (await node.start()).ready();
  expect(await codes()).not.toContain('scrub-overdue');
});
