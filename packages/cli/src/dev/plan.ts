import { join } from 'node:path';
import { flagName, MqError } from '@raftmq/base';
import { type BrokerPorts, type PortAllocator } from './ports.js';

/** The options of `raftmq dev`. */
export interface DevOptions {
  readonly groups: number;
  /** Two replicas get a witness. */
  readonly replicas: number;
  readonly dataDir: string;
  /** First gRPC port; 0 = any. */
  readonly grpcPort: number;
  /** Port of the NameServer; 0 = any. */
  readonly namesrvPort: number;
  /** Port of the console, or else the next free one; 0 = any. Absent = no console. */
  readonly consolePort?: number;
  /** Further broker settings, `name=value`. */
  readonly settings: readonly string[];
}

/** How a process is started. */
export interface ProcessPlan {
  /** The name in messages and of the log file. */
  readonly name: string;
  readonly logFile: string;
  /** The arguments after `raftmq`. */
  readonly args: readonly string[];
}

export interface ConsolePlan extends ProcessPlan {
  readonly url: string;
}

/** One process of the cluster: what it is, and where it listens. */
export interface NodePlan extends ProcessPlan {
  readonly kind: 'namesrv' | 'broker' | 'witness';
  /** '' for a NameServer. */
  readonly group: string;
  readonly id: number;
  /** This and the next are '' if the node does not listen there. */
  readonly grpc: string;
  readonly remoting: string;
  readonly metrics: string;
  readonly dataDir: string;
}

export interface ClusterPlan {
  readonly namesrv: NodePlan;
  readonly brokers: readonly NodePlan[];
  readonly witnesses?: readonly NodePlan[];
  readonly console?: ConsolePlan;
}

const HOST = '127.0.0.1';
const WITNESS_ID = 2;
const SHARED_WITH_WITNESS = /^(cluster|electionTimeoutMs|logLevel|logFormat|tls[A-Z]\w*)=/;

/**
 * Decides names, ports, directories and command lines of all nodes.
 * @throws MqError CONFIG_INVALID when ports run out or a setting is not `name=value`
 */
export async function planCluster(options: DevOptions, ports: PortAllocator): Promise<ClusterPlan> {
  const anyPorts = options.grpcPort === 0;
  const hasWitness = options.replicas === 2;
  const namesrvPort = await ports.next(options.namesrvPort);
  const groups: { readonly group: string; readonly ports: readonly BrokerPorts[] }[] = [];
  for (let g = 0; g < options.groups; g++) {
    const blocks: BrokerPorts[] = [];
    for (let id = 0; id < options.replicas + Number(hasWitness); id++) {
      blocks.push(await ports.brokerPorts(options.grpcPort));
    }
    groups.push({ group: groupName(g), ports: blocks });
  }
  const namesrv = namesrvPlan(options, namesrvPort, await ports.metricsPort(anyPorts));
  const extra = settingFlags(options.settings);
  const brokers = groups.flatMap(({ group, ports: blocks }) =>
    Array.from({ length: options.replicas }, (_, id) =>
      brokerPlan(options, { group, id, blocks, namesrv: namesrv.grpc, extra }),
    ),
  );
  const witnesses = hasWitness && {
    witnesses: groups.map(({ group, ports }) => witnessPlan(options, group, ports[WITNESS_ID]!)),
  };
  const nodes = { namesrv, brokers, ...witnesses };
  if (options.consolePort === undefined) return nodes;
  // Last, so that a busy port does not move the console to the port of a broker.
  const port = await ports.next(options.consolePort);
  return { ...nodes, console: consolePlan(options, port, namesrv) };
}

function consolePlan({ dataDir }: DevOptions, port: number, namesrv: NodePlan): ConsolePlan {
  return {
    name: 'console',
    url: `http://${HOST}:${port}`,
    logFile: join(dataDir, 'logs', 'console.log'),
    args: ['console', '--host', HOST, '--port', `${port}`, '--namesrv', namesrv.grpc],
  };
}

/** Where the nodes find the secret of their cluster. */
export function secretFileIn(dataDir: string): string {
  return join(dataDir, 'cluster-secret');
}

/** `broker-a` … `broker-z`, then `broker-26` and so on. */
function groupName(index: number): string {
  return `broker-${index < 26 ? String.fromCharCode(97 + index) : index}`;
}

function namesrvPlan(options: DevOptions, port: number, metricsPort: number): NodePlan {
  return {
    kind: 'namesrv',
    group: '',
    id: 0,
    name: 'namesrv',
    grpc: `${HOST}:${port}`,
    remoting: '',
    metrics: `${HOST}:${metricsPort}`,
    dataDir: '',
    logFile: join(options.dataDir, 'logs', 'namesrv.log'),
    args: [
      ...['namesrv', '--host', HOST, '--port', `${port}`, '--metrics-port', `${metricsPort}`],
      ...['--cluster-secret-file', secretFileIn(options.dataDir)],
      // It listens on loopback only, so mqadmin may change it.
      ...['--allow-anonymous', 'true'],
    ],
  };
}

interface BrokerPlace {
  readonly group: string;
  readonly id: number;
  /** Ports of all replicas of the group and of its witness, by node id. */
  readonly blocks: readonly BrokerPorts[];
  /** Address of the NameServer. */
  readonly namesrv: string;
  readonly extra: readonly string[];
}

function brokerPlan(options: DevOptions, place: BrokerPlace): NodePlan {
  const { group, id, blocks } = place;
  const own = blocks[id]!;
  const name = `${group}-${id}`;
  const dataDir = join(options.dataDir, name);
  const peers = blocks
    .map(({ raft, grpc }, peer) => {
      const clients = peer < options.replicas ? `${HOST}:${grpc}` : 'witness';
      return `${peer}@${HOST}:${raft}@${clients}`;
    })
    .join(';');
  return {
    kind: 'broker',
    group,
    id,
    name,
    grpc: `${HOST}:${own.grpc}`,
    remoting: `${HOST}:${own.remoting}`,
    metrics: `${HOST}:${own.metrics}`,
    dataDir,
    logFile: join(options.dataDir, 'logs', `${name}.log`),
    args: [
      'broker',
      ...['--broker-group', group],
      ...['--node-id', `${id}`],
      ...['--peers', peers],
      ...['--data-dir', dataDir],
      ...['--host', HOST],
      ...['--advertised-host', HOST],
      ...['--grpc-port', `${own.grpc}`],
      ...['--remoting-port', `${own.remoting}`],
      ...['--raft-port', `${own.raft}`],
      ...['--metrics-port', `${own.metrics}`],
      ...['--namesrv-addr', place.namesrv],
      ...['--cluster-secret-file', secretFileIn(options.dataDir)],
      ...['--auto-create-topic', 'true'],
      ...place.extra,
    ],
  };
}

function witnessPlan(options: DevOptions, group: string, ports: BrokerPorts): NodePlan {
  const name = `${group}-witness`;
  const dataDir = join(options.dataDir, name);
  const flags = {
    brokerGroup: group,
    nodeId: WITNESS_ID,
    dataDir,
    host: HOST,
    raftPort: ports.raft,
    metricsPort: ports.metrics,
    clusterSecretFile: secretFileIn(options.dataDir),
    // Each process stands for a machine, so `doctor` need not report that they share one.
    machineName: name,
  };
  return {
    kind: 'witness',
    group,
    id: WITNESS_ID,
    name,
    grpc: '',
    remoting: '',
    metrics: `${HOST}:${ports.metrics}`,
    dataDir,
    logFile: join(options.dataDir, 'logs', `${name}.log`),
    args: [
      'witness',
      ...Object.entries(flags).map(([flag, value]) => `--${flagName(flag)}=${value}`),
      ...settingFlags(options.settings.filter((one) => SHARED_WITH_WITNESS.test(one))),
    ],
  };
}

/** `flushDiskType=ASYNC_FLUSH` becomes `--flush-disk-type ASYNC_FLUSH`. */
function settingFlags(settings: readonly string[]): readonly string[] {
  return settings.flatMap((setting) => {
    const at = setting.indexOf('=');
    if (at < 1) throw new MqError('CONFIG_INVALID', `--set ${setting}: write it as name=value`);
    return [`--${flagName(setting.slice(0, at))}`, setting.slice(at + 1)];
  });
}
