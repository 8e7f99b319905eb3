/* Starts the brokers that are compared. Each runs in its own namespaces and working directory. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { openSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { AdminClient } from '@raftmq/client';
import { requestCode } from '@raftmq/protocol';
import { RemotingClient } from '@raftmq/rpc';
import { RAFTMQ } from '../../soak/programs.js';
import {
  classPath,
  NATS_DIR,
  RABBIT_DIR,
  JARS,
  type JavaClient,
  NATS_VERSION,
  RABBIT_VERSION,
} from './install.js';
import { writtenBytes } from './processes.js';

export interface System {
  readonly title: string;
  /** Of a peer. */
  readonly version?: string;
  /** The files of a replica that count as its disk use. */
  readonly dataDir: (id: number) => string;
  /** Moves the stored messages into the files in which they are measured. */
  readonly finishStoring?: (isCompressed: boolean) => Promise<void>;
  /** Its idle servers use so much CPU that they are stopped between its turns. */
  readonly isPaused?: true;
  /** Its backlog has to be written again after a turn of reads. */
  readonly deletesWhenRead?: true;
  /** Present if the v5 SDK cannot consume as a group that does not exist. */
  readonly createGroup?: (name: string) => Promise<void>;
  /** Creates {@link RETRYING_GROUP}. */
  readonly createRetryingGroup?: () => Promise<void>;
  /** @param servesGrpc the client is the v5 SDK */
  start(servesGrpc: boolean): Promise<unknown>;
}

export const IDS = [0, 1, 2];
/** A consumer group that waits {@link RETRY_WAIT_MS} before each retry. */
export const RETRYING_GROUP = 'retrying';
const RETRY_WAIT_MS = 1_000;
const HOST = '127.0.0.1';
const START_MS_MAX = 180_000;
/** Per replica. Without a limit, Kafka would fill the disk while it warms up. */
const RETENTION_BYTES = 2 ** 30;
/** An idle RaftMQ replica can keep this much log that is archived. */
const IDLE_LOG_BYTES = 2 ** 20;

/**
 * Starts a program that logs to `NAME.log`. Waits for `ready`, or for exit code 0 if it is null.
 */
export async function launch(
  name: string,
  words: readonly string[],
  ready: RegExp | null,
  variables = {},
): Promise<ChildProcess> {
  const log = openSync(`${name}.log`, 'a');
  const env = { ...process.env, HOME: process.cwd(), ...variables };
  const child = spawn(words[0]!, words.slice(1), { env, stdio: ['ignore', log, log] });
  await once(child, 'spawn');
  for (const endMs = performance.now() + START_MS_MAX; ; await pause(200)) {
    const said = readFileSync(`${name}.log`, 'utf8');
    if (ready?.test(said) ?? child.exitCode === 0) return child;
    if (child.exitCode !== null || performance.now() > endMs)
      throw new Error(`${name} did not start:\n${said.slice(-2_000)}`);
  }
}

/** @returns the path of a file of `name = value` lines */
export function settingsFile(name: string, settings: object): string {
  const lines = Object.entries(settings).map((pair) => `${pair.join(' = ')}\n`);
  writeFileSync(`${name}.conf`, lines.join(''));
  return resolve(`${name}.conf`);
}

export function java(client: JavaClient, ...words: string[]): string[] {
  const opened = ['java.nio', 'sun.nio.ch', 'java.lang', 'jdk.internal.misc', 'jdk.internal.ref'];
  return [
    ...['java', '-Xmx1g', '-cp', classPath(client)],
    ...opened.map((name) => `--add-opens=java.base/${name}=ALL-UNNAMED`),
    ...['user.home', 'rocketmq.home.dir'].map((name) => `-D${name}=${process.cwd()}`),
    ...words,
  ];
}

async function kafka(id: number): Promise<void> {
  const name = `kafka-${id}`;
  const file = settingsFile(name, {
    'process.roles': 'broker,controller',
    'node.id': id,
    'controller.quorum.voters': IDS.map((one) => `${one}@${HOST}:${9190 + one}`).join(),
    'controller.listener.names': 'CONTROLLER',
    listeners: `PLAINTEXT://${HOST}:${9090 + id},CONTROLLER://${HOST}:${9190 + id}`,
    'log.dirs': resolve(name),
    'log.retention.bytes': RETENTION_BYTES,
    'log.segment.bytes': RETENTION_BYTES / 8,
    'log.retention.check.interval.ms': 5_000,
    'log.segment.delete.delay.ms': 1_000,
  });
  const format = ['format', '-t', 'cmFmdG1xLWJlbmNoLXBlZQ', '-c', file];
  await launch(name, java('Kafka', 'kafka.tools.StorageTool', ...format), null);
  // Kafka logs nothing here, so its client waits until it is ready.
  await launch(name, java('Kafka', 'kafka.Kafka', file), /^/);
}

async function nats(id: number): Promise<void> {
  const routes = JSON.stringify(IDS.map((one) => `nats://${HOST}:${6222 + one}`));
  const file = settingsFile(`nats-${id}`, {
    server_name: `"${4222 + id}"`,
    listen: `${HOST}:${4222 + id}`,
    jetstream: `{ store_dir: nats-${id}, sync_interval: always }`,
    cluster: `{ name: peers, listen: ${HOST}:${6222 + id}, routes: ${routes} }`,
  });
  await launch(`nats-${id}`, [join(NATS_DIR, 'nats-server'), '-c', file], /metadata leader/);
  // Waits until the leader knows the storage capacity of each server.
  await pause(3_000);
}

function launchRabbit(
  id: number,
  words: readonly string[],
  ready: RegExp | null,
): Promise<unknown> {
  const name = `rabbit-${id}`;
  return launch(name, words, ready, {
    PATH: `${RABBIT_DIR}/bin:${RABBIT_DIR}/lib/rabbitmq/sbin:${process.env['PATH']}`,
    RABBITMQ_NODENAME: `${name}@localhost`,
    RABBITMQ_NODE_PORT: 5672 + id,
    RABBITMQ_MNESIA_BASE: resolve(name),
    RABBITMQ_LOG_BASE: resolve('logs'),
    RABBITMQ_ENABLED_PLUGINS_FILE: resolve('plugins'),
  });
}

async function rabbit(): Promise<void> {
  for (const id of IDS) {
    await launchRabbit(id, ['rabbitmq-server'], /completed with/);
    if (id > 0) await launchRabbit(id, ['rabbitmqctl', 'join_cluster', 'rabbit-0@localhost'], null);
  }
}

/** Moves the messages from the write-ahead log into segments, so that each is stored once. */
async function rollRabbitLogs(): Promise<void> {
  for (const id of IDS)
    await launchRabbit(
      id,
      ['rabbitmqctl', 'eval', 'ra_log_wal:force_roll_over(ra_log_wal).'],
      null,
    );
}

/** A master and two slaves. With DLedger, RocketMQ would acknowledge a send before syncing it. */
export const SYNC_GROUP = IDS.map((brokerId) => ({
  brokerName: 'broker-a',
  brokerId,
  brokerRole: brokerId === 0 ? 'SYNC_MASTER' : 'SLAVE',
  flushDiskType: 'SYNC_FLUSH',
  totalReplicas: 3,
  inSyncReplicas: 2,
  waitTimeMillsInSendQueue: 10_000,
  maxTransferCountOnMessageInMemory: 512,
  maxTransferBytesOnMessageInMemory: 1024 * 1024,
}));

/**
 * A NameServer at port 9876, and a broker for each of these settings.
 *
 * @param hasProxy the first broker runs inside a proxy at port 8081, which saves a network hop
 */
export async function rocketMq(
  brokers: readonly object[],
  jars: JavaClient = 'Reference',
  hasProxy = false,
): Promise<void> {
  await launch('namesrv', java(jars, 'org.apache.rocketmq.namesrv.NamesrvStartup'), /boot success/);
  for (const [id, settings] of brokers.entries()) {
    const name = `broker-${id}`;
    const file = settingsFile(name, {
      namesrvAddr: `${HOST}:9876`,
      brokerIP1: HOST,
      brokerIP2: HOST,
      listenPort: 10911 + 10 * id,
      haListenPort: 10912 + 10 * id,
      storePathRootDir: resolve(name),
      ...settings,
    });
    const broker = ['org.apache.rocketmq.broker.BrokerStartup', '-c', file];
    if (hasProxy && id === 0) await proxy(name, file);
    else await launch(name, java(jars, ...broker), /boot success/);
  }
}

function proxy(name: string, brokerFile: string): Promise<unknown> {
  writeFileSync('proxy.json', JSON.stringify({ rocketMQClusterName: 'DefaultCluster' }));
  const words = [
    ...['org.apache.rocketmq.proxy.ProxyStartup', '-pm', 'local', '-n', `${HOST}:9876`],
    ...['-pc', resolve('proxy.json'), '-bc', brokerFile],
  ];
  return launch(name, java('Proxy', ...words), /startup successfully/);
}

/** Three replicas, with the same limit on a pull as in {@link SYNC_GROUP}, and these settings. */
export function raftMq(...settings: string[]): Promise<unknown> {
  const flags = ['maxRemotingPullMessages=512', ...settings].flatMap((one) => ['--set', one]);
  const words = [
    process.execPath,
    RAFTMQ,
    'dev',
    '--no-console',
    '--data',
    resolve('raftmq'),
    ...flags,
  ];
  return launch('raftmq', words, /Ctrl-C stops/);
}

const raftMqDir = (id: number): string => `raftmq/broker-a-${id}`;

async function archiveRaftMqLog(): Promise<void> {
  const admin = new AdminClient({ endpoints: `${HOST}:8081` });
  await admin.settings.set('archiveAfterMs', '1s');
  while (IDS.some((id) => writtenBytes([join(raftMqDir(id), 'commitlog')]) > IDLE_LOG_BYTES))
    await pause(500);
  await admin.settings.unset('archiveAfterMs');
  admin.close();
}

async function createRaftMqRetryingGroup(): Promise<void> {
  const admin = new AdminClient({ endpoints: `${HOST}:8081` });
  const retryPolicy = { kind: 'list', waitsMs: [RETRY_WAIT_MS] } as const;
  await admin.consumerGroups.create({
    name: RETRYING_GROUP,
    fifo: false,
    maxAttempts: 17,
    retryPolicy,
  });
  admin.close();
}

function createRocketMqRetryingGroup(): Promise<void> {
  // RocketMQ expects a wait for each of its 18 delay levels.
  const customizedRetryPolicy = { next: Array<number>(18).fill(RETRY_WAIT_MS) };
  const groupRetryPolicy = { type: 'CUSTOMIZED', customizedRetryPolicy };
  return createRocketMqGroup(RETRYING_GROUP, { groupRetryPolicy });
}

async function createRocketMqGroup(groupName: string, fields = {}): Promise<void> {
  const client = new RemotingClient();
  const body = Buffer.from(JSON.stringify({ groupName, ...fields }));
  const request = { code: requestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, fields: {}, body };
  const { code, remark } = await client
    .invoke(`${HOST}:10911`, request, START_MS_MAX)
    .finally(() => client.close());
  if (code !== 0) throw new Error(`the group ${groupName} was not created: ${remark}`);
}

/** A master and its slaves stay connected while they are paused for the other systems' turns. */
const PAUSED_GROUP = SYNC_GROUP.map((broker) => ({ ...broker, haHousekeepingInterval: 600_000 }));

export const SYSTEMS = {
  raftmq: {
    title: 'RaftMQ',
    dataDir: raftMqDir,
    createRetryingGroup: createRaftMqRetryingGroup,
    finishStoring: async (isCompressed) => (isCompressed ? archiveRaftMqLog() : undefined),
    // With `retentionBytes`, or on a disk that is 60% full, RaftMQ would archive its log early, and
    // take CPU time from the turns of the other systems.
    start: () => raftMq('retentionDiskPercent=89'),
  },
  rocketmq: {
    title: 'Apache RocketMQ',
    version: JARS.Remoting,
    dataDir: (id) => `broker-${id}`,
    isPaused: true,
    createGroup: createRocketMqGroup,
    createRetryingGroup: createRocketMqRetryingGroup,
    start: (servesGrpc) => rocketMq(PAUSED_GROUP, 'Remoting', servesGrpc),
  },
  kafka: {
    title: 'Kafka',
    version: JARS.Kafka,
    dataDir: (id) => `kafka-${id}`,
    start: () => Promise.all(IDS.map(kafka)),
  },
  nats: {
    title: 'NATS JetStream',
    version: NATS_VERSION,
    // Without the Raft log, which has a second copy of the most recent messages.
    dataDir: (id) => `nats-${id}/jetstream/$G`,
    start: () => Promise.all(IDS.map(nats)),
  },
  rabbitmq: {
    title: 'RabbitMQ',
    version: RABBIT_VERSION,
    dataDir: (id) => `rabbit-${id}`,
    finishStoring: rollRabbitLogs,
    deletesWhenRead: true,
    start: rabbit,
  },
} satisfies Record<string, System>;

export type SystemName = keyof typeof SYSTEMS;
