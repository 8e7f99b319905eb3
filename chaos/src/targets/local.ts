import { execFile } from 'node:child_process';
import { appendFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { FORMAT_VERSION_MIN } from '@raftmq/base';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { CLIENTS } from '../clients/sdk.js';
import { STORAGE_WORKLOADS, WORKLOADS } from '../history/events.js';
import { Machine } from '../machines/machine.js';
import { Minio } from '../machines/minio.js';
import {
  DURABILITIES,
  guaranteesOf,
  RaftMqCluster,
  type Durability,
  type Replica,
} from './raftmq-cluster.js';
import { type Environment } from '../machines/server.js';
import { createSecurity, type Security } from './security.js';
import { SmallDisks } from './small-disks.js';
import { type Standby, type Target } from './target.js';

const HOST = '127.0.0.1';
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

/**
 * A small file moves to S3 after four times `localRetentionMs`. A replica that is down for more than
 * ten seconds needs a snapshot.
 */
const MINIO_SETTINGS = { archiveAfterMs: '5s', localRetentionMs: '4s', absentReplicaMs: '1s' };

/** Consumers that lag at all read from the slave. */
const PAIR_SETTINGS = { slaveReadEnable: true, slaveReadLagBytes: 1024 };
/** The slave stores an entry within this time, unless a fault delays it. */
const UNCONFIRMED_MS = 1_000;

type Settings = Readonly<Record<string, unknown>>;

/** What the active cluster and the standby share. */
interface Setup {
  readonly ports: PortAllocator;
  readonly settings: Settings;
  readonly security: Security | null;
  readonly isPair: boolean;
  readonly oldBuild: string | undefined;
}

/**
 * Two NameServers and one RaftMQ broker group, as local processes; optionally with a standby, or
 * with a second broker group of the same layout.
 * @param replicas 2 is a synchronous master and its slave, unless they have a witness
 */
export function localTarget(
  durability: Durability,
  replicas: number,
  settings: Settings,
  {
    hasStandby,
    hasWitness = false,
    hasNeighbor,
    isSecure,
    hasRemotingDefaults,
    oldBuild,
    diskBytes,
    minioProgram,
  }: {
    /** Set for a run that moves its messages to MinIO within seconds. */
    readonly minioProgram?: string | undefined;
    /** Set for a run on small disks. */
    readonly diskBytes?: number | undefined;
    readonly hasStandby: boolean;
    readonly hasWitness?: boolean;
    readonly hasNeighbor: boolean;
    readonly isSecure: boolean;
    readonly hasRemotingDefaults?: boolean;
    readonly oldBuild?: string | undefined;
  },
): Target {
  const isPair = replicas === 2 && !hasWitness;
  const layout = isPair
    ? `SYNC_MASTER and SLAVE, ${durability}`
    : `${replicas} replicas${hasWitness ? ' and a witness' : ''}, ${Object.values(DURABILITIES[durability]).join(' and ')}`;
  return {
    name: durability,
    title: `RaftMQ, ${hasNeighbor ? 'two broker groups of ' : ''}${layout}${isSecure ? ', authentication and mutual TLS' : ''}${minioProgram === undefined ? '' : ', MinIO'}`,
    guarantees: { ...guaranteesOf(durability), promotionLossMs: isPair ? UNCONFIRMED_MS : 0 },
    // gRPC has one status for a refusal and for a send that only the master has stored.
    hasDefiniteErrors: !isPair,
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
      'scrub',
      (diskBytes ?? minioProgram) === undefined ? 'whole-log' : 'archive',
      ...(minioProgram === undefined ? [] : (['minio'] as const)),
      ...(hasStandby ? (['mirror'] as const) : []),
      ...(isPair ? (['pair'] as const) : []),
      ...(hasWitness ? (['witness'] as const) : []),
      ...(isSecure ? (['secure'] as const) : []),
      ...(hasNeighbor ? (['two-groups'] as const) : []),
    ],
    workloads: [...WORKLOADS, ...STORAGE_WORKLOADS],
    clients: CLIENTS,
    async open(env) {
      const ports = new PortAllocator(loopbackPortIsFree, Math.random);
      const smallDisks = diskBytes === undefined ? undefined : new SmallDisks(env, diskBytes);
      const minio =
        minioProgram === undefined
          ? undefined
          : await Minio.start(env, minioProgram, await ports.any());
      const all = {
        ...SETTINGS,
        // The tuned remoting client polls routes every second.
        ...(!hasRemotingDefaults && { maxDrainMs: '1500ms' }),
        ...DURABILITIES[durability],
        ...(isPair && PAIR_SETTINGS),
        ...(await smallDisks?.open()),
        ...(minio && { ...MINIO_SETTINGS, archiveBucket: minio.url }),
        ...settings,
      };
      const security = isSecure ? createSecurity(join(env.machinesDirectory, 'secrets')) : null;
      const setup = { ports, settings: all, security, isPair, oldBuild };
      const cluster = await open(env, setup, '', replicas);
      if (hasNeighbor)
        cluster.neighbor = await openGroup(
          env,
          setup,
          'broker-b',
          'second-',
          replicas,
          cluster.nameServers as Machine[],
        );
      cluster.smallDisks = smallDisks;
      for (const broker of cluster.brokers) smallDisks?.mount(broker as Machine);
      cluster.minio = minio;
      for (const broker of cluster.brokers) await minio?.attach(broker as Machine);
      if (hasStandby) cluster.standby = await openStandby(env, setup, cluster.endpoints);
      return cluster;
    },
  };
}

/** A standby of one replica, which gets no faults, and its mirror. */
async function openStandby(faulty: Environment, setup: Setup, from: string): Promise<Standby> {
  const env = { ...faulty, shim: null };
  const cluster = await open(env, setup, 'standby-', 1);
  const clusters = [
    '--from',
    from,
    '--to',
    cluster.endpoints,
    ...(setup.security?.adminFlags ?? []),
  ];
  const mirror = new Machine(env, 'mirror', [], () => [
    process.execPath,
    LAUNCHER,
    'mirror',
    ...clusters,
  ]);
  await env.network.attach(mirror);
  // These commands read both clusters completely.
  const options = {
    timeout: 4 * env.timeoutMs,
    killSignal: 'SIGKILL',
    maxBuffer: Infinity,
  } as const;
  const run: Standby['run'] = (...args) =>
    new Promise((resolve) => {
      const child = execFile(
        process.execPath,
        [LAUNCHER, ...args, ...clusters],
        options,
        (_, stdout, stderr) => {
          const output = stdout + stderr;
          appendFileSync(
            join(env.logDirectory, 'switchover.log'),
            `raftmq ${args.join(' ')}\n${output}`,
          );
          resolve({ code: child.exitCode, stdout, output });
        },
      );
    });
  return { cluster, mirror, run };
}

/** @param prefix starts the names of the machines */
async function open(
  env: Environment,
  setup: Setup,
  prefix: string,
  count: number,
): Promise<RaftMqCluster> {
  const { ports, security } = setup;
  const nameServers: Machine[] = [];
  for (const name of ['namesrv-0', 'namesrv-1'].slice(0, count)) {
    const port = await ports.any();
    nameServers.push(
      new Machine(env, prefix + name, [port], (machine) =>
        command(machine, 'namesrv', { port, metricsPort: 0, ...security?.nameServerSettings }),
      ),
    );
  }
  for (const machine of nameServers) await env.network.attach(machine);
  const cluster = await openGroup(env, setup, 'broker-a', prefix, count, nameServers);
  if (security !== null) cluster.manageUsers();
  return cluster;
}

async function openGroup(
  env: Environment,
  { ports, settings, security, isPair, oldBuild }: Setup,
  brokerGroup: string,
  prefix: string,
  count: number,
  nameServers: readonly Machine[],
): Promise<RaftMqCluster> {
  const namesrvAddr = nameServers.map((one) => `${HOST}:${one.ports[0]}`);
  const blocks = [];
  for (let id = 0; id < count; id++) blocks.push(await ports.brokerPorts(0));
  const peers = blocks.map(({ raft, grpc }, id) => `${id}@${HOST}:${raft}@${HOST}:${grpc}`);
  const witnessPort = count === 2 && !isPair ? await ports.any() : null;
  if (witnessPort !== null) peers.push(`2@${HOST}:${witnessPort}@witness`);
  const replicas: Replica[] = blocks.map(({ raft, grpc, remoting, metrics }, id) => {
    let starts = id;
    const server = new Machine(env, `${prefix}broker-${id}`, [raft, grpc], (machine) => {
      // Each start switches the build.
      const build = starts++ % 2 === 0 ? oldBuild : undefined;
      return command(
        machine,
        'broker',
        {
          brokerGroup,
          ...(oldBuild !== undefined && { initialFormatVersion: FORMAT_VERSION_MIN }),
          nodeId: replicas[id]!.id,
          ...(replicas.some((one) => one.id >= count) ? { join: true } : { peers }),
          raftPort: raft,
          grpcPort: grpc,
          remotingPort: remoting,
          metricsPort: metrics,
          namesrvAddr,
          dataDir: machine.dataDirectory,
          bootIdFile: machine.bootIdFile,
          ...security?.brokerSettings,
          ...settings,
          ...(isPair && {
            peers: [],
            brokerId: id,
            brokerRole: id === 0 ? 'SYNC_MASTER' : 'SLAVE',
          }),
        },
        build,
      );
    });
    return { id, server, address: `${HOST}:${grpc}`, raftAddress: `${HOST}:${raft}` };
  });
  for (const { server } of replicas) await env.network.attach(server as Machine);
  const cluster = new RaftMqCluster(brokerGroup, replicas, nameServers, security ?? undefined);
  cluster.nameServerEndpoints = namesrvAddr.join(';');
  if (witnessPort === null) return cluster;
  const witness = new Machine(env, `${prefix}witness`, [witnessPort], (machine) =>
    command(machine, 'witness', {
      brokerGroup,
      raftPort: witnessPort,
      metricsPort: 0,
      dataDir: machine.dataDirectory,
      machineName: machine.name,
      ...security?.nameServerSettings,
    }),
  );
  await env.network.attach(witness);
  cluster.witness = witness;
  return cluster;
}

function command(machine: Machine, program: string, settings: Settings, build?: string): string[] {
  const file = join(machine.directory, 'settings.json');
  writeFileSync(file, JSON.stringify({ host: HOST, ...settings }, null, 2));
  const launcher = build === undefined ? LAUNCHER : resolve(build, 'packages/cli/bin/raftmq.js');
  return [process.execPath, launcher, program, '--config', file];
}
