import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { existsSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { DevCluster, raftmq, type ClusterNode } from '@raftmq/simulator';
import { expectStored, send, settledDigests } from '../group.js';

// Replicas that their leader's log cannot bring up to date any more (docs/internals/adr/0011-install-snapshot.md).

const TOPIC = 'Installed';

let cluster: DevCluster;
beforeEach(async () => {
  const settings = {
    segmentSizeBytes: 65_536,
    retentionBytes: 262_144,
    absentReplicaMs: 0,
    checkpointIntervalMs: 200,
    stateFlushIntervalMs: 200,
  };
  const set = Object.entries(settings).map(([name, value]) => `${name}=${value}`);
  cluster = await DevCluster.start({ set });
  await cluster.admin('topic', 'create', TOPIC);
});
afterEach(() => cluster.stop());

const firstSegment = ({ dataDir }: ClusterNode): string =>
  readdirSync(join(dataDir, 'commitlog')).filter((name) => /^\d{20}$/.test(name))[0]!;

/** Sends until `node` has dropped the beginning of its log. */
async function outgrow(node: ClusterNode): Promise<void> {
  const endpoints = ['--endpoints', node.grpc];
  const load = ['--topic', 'Filler', '--size', '4096', '--rate', '100', '--duration', '2s'];
  const dropped = async (): Promise<boolean> => {
    const { code, stderr } = await raftmq(['bench', 'produce', ...endpoints, ...load]);
    if (code !== 0) throw new Error(stderr);
    return Number(firstSegment(node)) > 65_536;
  };
  await waitFor(dropped, 'the log has lost its beginning');
}

/** All replicas have the same state, and each of them, as leader, has all of these messages. */
async function expectIntact(messages: ReadonlySet<number>): Promise<void> {
  await cluster.allUp();
  expect(new Set(await settledDigests(cluster)).size).toBe(1);
  for (const { id, group } of cluster.brokers()) {
    if ((await cluster.leader()).id !== id) {
      await cluster.admin('raft', 'transfer', group, '--to', String(id));
      await waitFor(async () => (await cluster.leader()).id === id, `${id} leads`);
    }
    await expectStored(cluster, TOPIC, messages);
  }
}

function followerOf(leader: ClusterNode): ClusterNode {
  return cluster.brokers().find(({ id }) => id !== leader.id)!;
}

test('a replica that was away for longer than the log of its leader reaches back', async () => {
  const leader = await cluster.leader();
  const victim = followerOf(leader);
  // Killed, not paused: the leader's messages would wait in the socket of a paused process.
  await cluster.whileDown(victim, () => outgrow(leader));
  const messages = await send(cluster, TOPIC, 100, leader.grpc);
  await expectIntact(messages);
  expect(Number(firstSegment(victim))).toBeGreaterThan(65_536);
});

test('a replica that lost its disk, when no log has its beginning any more', async () => {
  const leader = await cluster.leader();
  await outgrow(leader);
  const messages = await send(cluster, TOPIC, 100, leader.grpc);
  const victim = followerOf(leader);
  await cluster.whileDown(victim, () => renameSync(victim.dataDir, `${victim.dataDir}.lost`));
  await expectIntact(messages);
});

test('a replica that lost its state keeps its log', async () => {
  const leader = await cluster.leader();
  await outgrow(leader);
  const victim = followerOf(leader);
  await outgrow(victim);
  const messages = await send(cluster, TOPIC, 100, leader.grpc);
  const first = firstSegment(victim);
  await cluster.whileDown(victim, () => {
    rmSync(join(victim.dataDir, 'state'), { recursive: true });
  });
  await waitFor(() => existsSync(join(victim.dataDir, 'state')), 'it runs again');
  await expectIntact(messages);
  expect(Number(firstSegment(victim))).toBeGreaterThanOrEqual(Number(first));
});
