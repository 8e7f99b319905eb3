import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { CLIENTS } from '../clients/sdk.js';
import { WORKLOADS } from '../history/events.js';
import { Machine } from '../machines/machine.js';
import {
  DURABILITIES,
  guaranteesOf,
  RaftMqCluster,
  type Durability,
  type Replica,
} from './raftmq-cluster.js';
import { type Environment } from '../machines/server.js';
import { type Cluster, type Target } from './target.js';

const HOST = '127.0.0.1';
const GROUP = 'broker-a';
const LAUNCHER = join(__dirname, '../bin/raftmq.js');

/** Overrides that make slow processes happen within minutes, and tolerate a nearly full disk. */
const SETTINGS = {
  segmentSizeBytes: '4MiB',
  stateFlushIntervalMs: '10s',
  transactionCheckFirstMs: '2s',
  transactionCheckIntervalMs: '2s',
  transactionCheckMax: 1_000,
  renewUnseenMs: '60s',
  diskCheckIntervalMs: 500,
  diskRefusePercent: 99,
};

type Settings = Readonly<Record<string, unknown>>;

/** Two NameServers and one RaftMQ broker group, as local processes. */
export function localTarget(durability: Durability, replicas: number, settings: Settings): Target {
  return {
    name: durability,
    title: `RaftMQ, ${replicas} replicas, ${Object.values(DURABILITIES[durability]).join(' and ')}`,
    guarantees: guaranteesOf(durability),
    hasDefiniteErrors: true,
    capabilities: [
      'kill',
      'stop',
      'pause',
      'namesrv',
      'transfer',
      'members',
      'links',
      'flips',
      'disk',
      'files',
      'clock',
    ],
    workloads: WORKLOADS,
    clients: CLIENTS,
    open: (env) => open(env, replicas, { ...SETTINGS, ...DURABILITIES[durability], ...settings }),
  };
}

async function open(env: Environment, count: number, settings: Settings): Promise<Cluster> {
  const ports = new PortAllocator(loopbackPortIsFree, Math.random);
  const nameServers: Machine[] = [];
  for (const name of ['namesrv-0', 'namesrv-1']) {
    const port = await ports.any();
    nameServers.push(
      new Machine(env, name, [port], (machine) =>
        command(machine, 'namesrv', { port, metricsPort: 0 }),
      ),
    );
  }
  const blocks = [];
  for (let id = 0; id < count; id++) blocks.push(await ports.brokerPorts(0));
  const peers = blocks.map(({ raft, grpc }, id) => `${id}@${HOST}:${raft}@${HOST}:${grpc}`);
  const replicas: Replica[] = blocks.map(({ raft, grpc, remoting, metrics }, id) => {
    const server = new Machine(env, `broker-${id}`, [raft, grpc], (machine) =>
      command(machine, 'broker', {
        brokerGroup: GROUP,
        nodeId: replicas[id]!.id,
        ...(replicas.some((one) => one.id >= count) ? { join: true } : { peers }),
        raftPort: raft,
        grpcPort: grpc,
        remotingPort: remoting,
        metricsPort: metrics,
        namesrvAddr: nameServers.map((one) => `${HOST}:${one.ports[0]}`),
        dataDir: machine.dataDirectory,
        bootIdFile: machine.bootIdFile,
        ...settings,
      }),
    );
    return { id, server, address: `${HOST}:${grpc}`, raftAddress: `${HOST}:${raft}` };
  });
  for (const machine of [...nameServers, ...replicas.map(({ server }) => server as Machine)])
    await env.network.attach(machine);
  return new RaftMqCluster(GROUP, replicas, nameServers);
}

function command(machine: Machine, program: string, settings: Settings): string[] {
  const file = join(machine.directory, 'settings.json');
  writeFileSync(file, JSON.stringify({ host: HOST, ...settings }, null, 2));
  return [process.execPath, LAUNCHER, program, '--config', file];
}
