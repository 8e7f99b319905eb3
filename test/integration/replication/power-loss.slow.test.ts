import { beforeEach, expect, test } from '@jest/globals';
import { readdirSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import {
  startCluster,
  temporaryDirectory,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { expectStored, replicas, send } from './sdk-load.js';

/*
 * Simulates a power loss: kills the process, truncates the recent writes from its log, and changes
 * the file that replaces the kernel's boot id. Flushes are so rare that none of those writes is
 * known to be on disk.
 */

let cluster: Cluster;
let bootIdFile: string;
beforeEach(() => {
  bootIdFile = join(temporaryDirectory(), 'boot_id');
  writeFileSync(bootIdFile, 'boot-1\n');
});

function start(flushDiskType: 'SYNC_FLUSH' | 'ASYNC_FLUSH'): Promise<Cluster> {
  const rareFlushes = { flushIntervalMs: '10s', flushBytes: '1GiB', checkpointIntervalMs: '10m' };
  return startCluster({ dev: true, settings: { flushDiskType, bootIdFile, ...rareFlushes } });
}

/** The file that a broker's log ends with. */
function logFile(node: ClusterNode): string {
  const directory = join(node.dataDir, 'commitlog');
  const names = readdirSync(directory).filter((name) => /^\d+$/.test(name));
  return join(directory, names.sort().at(-1)!);
}

/** Kills a broker, truncates half of what its log has beyond `keptBytes`, and restarts it. */
async function simulatePowerLoss(node: ClusterNode, keptBytes: number): Promise<void> {
  await node.whileDown(() => {
    const path = logFile(node);
    const sizeBytes = statSync(path).size;
    expect(sizeBytes).toBeGreaterThan(keptBytes);
    truncateSync(path, keptBytes + Math.floor((sizeBytes - keptBytes) / 2));
  });
}

/** What the brokers recover from, by id, as this broker sees them. */
async function recoveries(observer: ClusterNode): Promise<ReadonlyMap<number, string | undefined>> {
  const up = (await replicas(cluster, observer)).filter((replica) => replica.up);
  return new Map(up.map(({ id, recovery }) => [id, recovery]));
}

async function readyz(node: ClusterNode): Promise<string> {
  return (await node.get('/readyz')).body;
}

test('a replica that lost power elects no leader together with a lagging replica, and catches up', async () => {
  cluster = await start('ASYNC_FLUSH');
  await cluster.run('topic', 'create', 'PowerLoss');
  const leader = await cluster.leader();
  const [victim, lagging] = cluster.brokers().filter((node) => node.id !== leader.id);
  const keptBytes = statSync(logFile(victim!)).size;
  let acknowledged: ReadonlySet<number>;
  lagging!.signal('SIGSTOP');
  try {
    acknowledged = await send(cluster, 'PowerLoss', 100, leader.grpc);
    leader.signal('SIGSTOP');
    writeFileSync(bootIdFile, 'boot-2\n');
    await simulatePowerLoss(victim!, keptBytes);
  } finally {
    lagging!.signal('SIGCONT');
  }
  try {
    const observer = lagging!;
    const isUnverified = async (): Promise<boolean> =>
      (await recoveries(observer)).get(victim!.id) === 'log-unverified';
    await waitFor(isUnverified, 'the replica knows that it may have forgotten something');
    expect(await readyz(victim!)).toContain('recovering: ');
    // Several election timeouts, in which the two talk to each other all the time.
    const endsAt = Date.now() + 6_000;
    while (Date.now() < endsAt) {
      const roles = await replicas(cluster, observer);
      expect(roles.filter(({ id, role }) => id !== leader.id && role === 'leader')).toEqual([]);
    }
    expect(await readyz(victim!)).toContain(`member ${leader.id}`);
  } finally {
    leader.signal('SIGCONT');
  }
  await cluster.converged();
  const haveRecovered = async (): Promise<boolean> => {
    const all = await recoveries(lagging!);
    return all.size === 3 && [...all.values()].every((recovery) => recovery === undefined);
  };
  await waitFor(haveRecovered, 'all replicas take part');
  await expectStored(cluster, 'PowerLoss', acknowledged);
});

test('when all lose power, ASYNC_FLUSH waits for the last of them and loses nothing that a disk has', async () => {
  cluster = await start('ASYNC_FLUSH');
  await cluster.run('topic', 'create', 'Blackout');
  const leader = await cluster.leader();
  const kept = new Map(cluster.brokers().map((node) => [node.id, statSync(logFile(node)).size]));
  const acknowledged = await send(cluster, 'Blackout', 100, leader.grpc);
  const followers = cluster.brokers().filter((node) => node.id !== leader.id);
  // Both followers have something to lose.
  await cluster.converged();
  // The leader's kernel wrote everything back in time; it is the last to return.
  leader.signal('SIGSTOP');
  writeFileSync(bootIdFile, 'boot-2\n');
  for (const node of followers) await simulatePowerLoss(node, kept.get(node.id)!);
  const observer = followers[0]!;
  const both = async (): Promise<boolean> => {
    const known = await recoveries(observer);
    return followers.every(({ id }) => known.get(id) === 'log-unverified');
  };
  await waitFor(both, 'both followers have lost power');
  const endsAt = Date.now() + 4_000;
  while (Date.now() < endsAt) {
    const roles = await replicas(cluster, observer);
    expect(roles.filter(({ up, role }) => up && role === 'leader')).toEqual([]);
  }
  await leader.kill();
  await cluster.converged();
  await expectStored(cluster, 'Blackout', acknowledged);
  expect(await cluster.metricSum(/^raftmq_raft_elections_by_all_total/)).toBeGreaterThan(0);
});

test('when all lose power, SYNC_FLUSH continues with any majority', async () => {
  cluster = await start('SYNC_FLUSH');
  await cluster.run('topic', 'create', 'Rack');
  const acknowledged = await send(cluster, 'Rack', 50);
  const leader = await cluster.leader();
  const followers = cluster.brokers().filter((node) => node.id !== leader.id);
  leader.signal('SIGSTOP');
  try {
    writeFileSync(bootIdFile, 'boot-2\n');
    for (const node of followers) await node.kill();
    const elected = async (): Promise<boolean> =>
      (await replicas(cluster, followers[0]!)).some(
        ({ id, role }) => id !== leader.id && role === 'leader',
      );
    await waitFor(elected, 'the other two elect a leader');
    const known = await recoveries(followers[0]!);
    for (const { id } of followers) expect(known.get(id)).toBeUndefined();
  } finally {
    leader.signal('SIGCONT');
  }
  await cluster.ready();
  await expectStored(cluster, 'Rack', acknowledged);
});
