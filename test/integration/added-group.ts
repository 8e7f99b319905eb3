import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { loopbackPortIsFree, PortAllocator, V8_THREADS, type BrokerPorts } from '@raftmq/cli';
import { type DevCluster, RAFTMQ } from '@raftmq/simulator';

export interface AddedGroup {
  readonly endpoints: string;
  /** Call this before stopping the cluster, whose directory holds this group's data. */
  readonly stop: () => Promise<void>;
}

const HOST = '127.0.0.1';

/** Starts the processes of one more broker group at the NameServer of a cluster, and waits until they serve. */
export async function addGroup(
  cluster: DevCluster,
  name: string,
  replicas: number,
): Promise<AddedGroup> {
  const allocator = new PortAllocator(loopbackPortIsFree, Math.random);
  const ports: BrokerPorts[] = [];
  while (ports.length < replicas) ports.push(await allocator.brokerPorts(0));
  const peers = ports
    .map(({ raft, grpc }, id) => `${id}@${HOST}:${raft}@${HOST}:${grpc}`)
    .join(';');
  const children = ports.map(({ grpc, raft, remoting, metrics }, id) => {
    const flags = {
      group: name,
      peers,
      host: HOST,
      'node-id': id,
      'grpc-port': grpc,
      'raft-port': raft,
      'remoting-port': remoting,
      'metrics-port': metrics,
      'data-dir': join(cluster.directory, `${name}-${id}`),
      'cluster-secret-file': cluster.secretFile,
      'namesrv-addr': cluster.ready().namesrv[0],
    };
    const args = Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, String(value)]);
    return spawn(process.execPath, [V8_THREADS, RAFTMQ, 'broker', ...args], {
      stdio: ['pipe', 'ignore', 'ignore'],
      env: { RAFTMQ_STOP_WITH_PARENT: '1' },
    });
  });
  const ended = Promise.all(children.map((child) => once(child, 'exit')));
  for (const { metrics } of ports) {
    await waitFor(
      () =>
        fetch(`http://${HOST}:${metrics}/readyz`).then(
          ({ ok }) => ok,
          () => false,
        ),
      `${name} serves`,
    );
  }
  return {
    endpoints: ports.map(({ grpc }) => `${HOST}:${grpc}`).join(';'),
    stop: async () => {
      for (const child of children) child.kill('SIGKILL');
      await ended;
    },
  };
}
