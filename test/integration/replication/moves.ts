/* What the tests of members with new addresses share (ADR 0110). */
import { once } from 'node:events';
import { cpSync, renameSync } from 'node:fs';
import { createServer } from 'node:net';
import { expect } from '@jest/globals';
import { type adminProto } from '@raftmq/rpc';
import { ADMIN } from '../../harness/grpc-caller.js';
import {
  autoClose,
  startCluster,
  type Cluster,
  type ClusterNode,
  type ClusterOptions,
  type Settings,
} from '../../harness/index.js';
import { sendThrough, TOPIC } from './witness.js';

/** Starts three replicas whose log has their addresses, and stores one message. */
export async function startChangedGroup(options: ClusterOptions = {}): Promise<Cluster> {
  const cluster = await startCluster({ replicas: 3, nameserver: true, ...options });
  const founders = cluster.brokers();
  const added = await (await cluster.createBroker(3)).start({ join: true });
  await cluster.run('raft', 'add', 'broker-a', added.peer);
  await cluster.run('raft', 'remove', 'broker-a', '3');
  await added.stop();
  cluster.nodes.splice(cluster.nodes.indexOf(added), 1);
  await cluster.createTopic(TOPIC);
  await sendThrough(cluster, founders[0]!, ['before']);
  await cluster.converged();
  return cluster;
}

/**
 * Stops nodes, and gives their data directories to new nodes of `site`, which are not started.
 * @param how a renamed directory keeps its inodes, and the old node leaves its cluster
 */
export async function relocate(
  from: Cluster,
  nodes: readonly ClusterNode[],
  site = from,
  how: 'rename' | 'copy' = 'rename',
): Promise<ClusterNode[]> {
  await Promise.all(nodes.map((node) => node.stop()));
  const moved = [];
  for (const node of nodes) {
    const next = await (node.kind === 'witness'
      ? site.createWitness(node.id)
      : site.createBroker(node.id));
    if (how === 'copy') cpSync(node.dataDir, next.dataDir, { recursive: true });
    else {
      renameSync(node.dataDir, next.dataDir);
      from.nodes.splice(from.nodes.indexOf(node), 1);
    }
    const { brokerRole, brokerId } = node.settings;
    next.settings = { ...next.settings, brokerRole, brokerId };
    moved.push(next);
  }
  return moved;
}

export const peersOf = (nodes: readonly ClusterNode[]): string =>
  nodes.map(({ peer }) => peer).join(';');

/** Starts the nodes together. The brokers keep these settings. */
export async function startAll(nodes: readonly ClusterNode[], settings: Settings): Promise<void> {
  for (const node of nodes)
    if (node.kind === 'broker') node.settings = { ...node.settings, ...settings };
  await Promise.all(nodes.map((node) => node.start()));
}

/** What one replica reports, without asking the others. */
export async function statusAt(
  cluster: Cluster,
  node: ClusterNode,
): Promise<adminProto.RaftStatusResponse> {
  const call = cluster.grpc(node).open('GetRaftStatus', { withoutDigest: true }, ADMIN);
  await call.first;
  return call.responses[0] as unknown as adminProto.RaftStatusResponse;
}

/** Waits until each replica is connected to all others, and names exactly their addresses. */
export async function expectConnected(
  cluster: Cluster,
  replicas: readonly ClusterNode[],
): Promise<void> {
  for (const node of replicas)
    await cluster.eventually(`${node.name} has found the others`, async () => {
      const status = await statusAt(cluster, node);
      expect(status.connectedIds).toHaveLength(replicas.length - 1);
      expect(
        status.replicas.map((one) => `${one.nodeId}@${one.raftAddress}@${one.grpcAddress}`),
      ).toEqual(replicas.map(({ peer }) => peer));
      return true;
    });
}

/** Listens at the ports of stopped nodes. @returns the ports that have been called */
export async function watchPorts(nodes: readonly ClusterNode[]): Promise<number[]> {
  const called: number[] = [];
  for (const { host, ports } of nodes)
    for (const port of [ports.raft, ports.grpc]) {
      const server = createServer((socket) => {
        called.push(port);
        socket.destroy();
      });
      await once(autoClose(server).listen(port, host), 'listening');
    }
  return called;
}
