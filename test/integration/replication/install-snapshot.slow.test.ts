import { beforeEach, expect, test } from '@jest/globals';
import { existsSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { expectStored, send } from './sdk-load.js';

// Replicas that their leader's log cannot bring up to date any more (docs/internals/adr/0011-install-snapshot.md).

const TOPIC = 'Installed';

let cluster: Cluster;
beforeEach(async () => {
  const settings = {
    segmentSizeBytes: 65_536,
    archiveAfterMs: 1_000,
    absentReplicaMs: 0,
    electionTimeoutMs: '10s',
    checkpointIntervalMs: 200,
    stateFlushIntervalMs: 200,
  };
  cluster = await startCluster({ dev: true, nameserver: false, settings });
  await cluster.run('topic', 'create', TOPIC);
});

const firstSegment = ({ dataDir }: ClusterNode): string =>
  readdirSync(join(dataDir, 'commitlog')).filter((name) => /^\d{20}$/.test(name))[0]!;

/** Sends until `node` has dropped the beginning of its log. */
async function outgrow(node: ClusterNode): Promise<void> {
  const producer = await cluster.producer({ endpoints: node.grpc, requestTimeoutMs: 30_000 });
  const dropped = async (): Promise<boolean> => {
    await producer.send({ topic: 'Filler', body: Buffer.alloc(16_384) });
    return Number(firstSegment(node)) > 65_536;
  };
  await waitFor(dropped, 'the first segments are archived');
}

/** All replicas have the same state, and each of them, as leader, has all of these messages. */
async function expectIntact(messages: ReadonlySet<number>): Promise<void> {
  await cluster.converged();
  for (const { id, group } of cluster.brokers()) {
    if ((await cluster.leader()).id !== id) {
      await cluster.run('raft', 'transfer', group, '--to', String(id));
      await waitFor(async () => (await cluster.leader()).id === id, `${id} leads`);
    }
    await expectStored(cluster, TOPIC, messages);
  }
}

test('a replica that is behind the start of the log gets a snapshot', async () => {
  const leader = await cluster.leader();
  const victim = await cluster.follower();
  // Killed, not paused: the leader's messages would wait in the socket of a paused process.
  await victim.whileDown(() => outgrow(leader));
  const messages = await send(cluster, TOPIC, 100, leader.grpc);
  await expectIntact(messages);
  expect(Number(firstSegment(victim))).toBeGreaterThan(65_536);
});

test('a replica that lost its disk gets a snapshot after archiving has shortened the log', async () => {
  const leader = await cluster.leader();
  await outgrow(leader);
  const messages = await send(cluster, TOPIC, 100, leader.grpc);
  const victim = await cluster.follower();
  await victim.whileDown(() => renameSync(victim.dataDir, `${victim.dataDir}.lost`));
  await expectIntact(messages);
});

test('a replica that lost its state and its local snapshot keeps its log', async () => {
  const leader = await cluster.leader();
  await outgrow(leader);
  const victim = await cluster.follower();
  await outgrow(victim);
  const messages = await send(cluster, TOPIC, 100, leader.grpc);
  const first = firstSegment(victim);
  await victim.whileDown(() => {
    for (const name of ['state', 'install'])
      rmSync(join(victim.dataDir, name), { recursive: true });
  });
  await waitFor(() => existsSync(join(victim.dataDir, 'state')), 'it runs again');
  await expectIntact(messages);
  expect(Number(firstSegment(victim))).toBeGreaterThanOrEqual(Number(first));
});
