import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { WORKLOADS } from '../history/events.js';
import { Machine } from '../machines/machine.js';
import { checkListens } from './listens.js';
import { callRocketMq } from './rocketmq-call.js';
import { type Environment } from '../machines/server.js';
import { ATTEMPTS_MAX, QUEUES, type Cluster, type Target, type TopicType } from './target.js';

const HOST = '127.0.0.1';
const GROUP = 'broker-a';
/** Five JVMs share one machine and restart often: use small heaps and only the C1 compiler. */
const JVM = [
  ...'-Xmx768m -XX:MaxDirectMemorySize=1g -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Djava.net.preferIPv4Stack=true'.split(
    ' ',
  ),
  ...['java.nio', 'sun.nio.ch', 'java.lang', 'java.util', 'jdk.internal.misc'].map(
    (name) => `--add-opens=java.base/${name}=ALL-UNNAMED`,
  ),
];
/** Matches the RaftMQ settings of a run. Elections and routing keep their defaults. */
const SETTINGS = {
  flushDiskType: 'SYNC_FLUSH',
  mappedFileSizeCommitLog: 64 * 1024 * 1024,
  transactionTimeOut: 2_000,
  transactionCheckInterval: 2_000,
  transactionCheckMax: 1_000,
  diskMaxUsedSpaceRatio: 95,
};

/**
 * A local Apache RocketMQ 5: a NameServer, three brokers replicated by DLedger, and a proxy. No
 * faults are injected into the proxy.
 * @param installDirectory a directory that contains the jars, or `lib/`
 * @throws Error when the jars are missing
 */
export function rocketMqTarget(installDirectory: string, settings: object): Target {
  const jars = resolve(installDirectory, existsSync(join(installDirectory, 'lib')) ? 'lib' : '.');
  const version = /^rocketmq-proxy-(.+)\.jar$/m.exec(
    existsSync(jars) ? readdirSync(jars).join('\n') : '',
  )?.[1];
  if (version === undefined)
    throw new Error(
      `${jars} has no rocketmq-proxy-*.jar; specify the directory of Apache RocketMQ 5`,
    );
  return {
    name: 'rocketmq',
    title: `Apache RocketMQ ${version}, 3 replicas, DLedger`,
    // At-least-once delivery.
    guarantees: { blackoutLossMs: 0, failoverLossMs: 0, notPromised: ['duplicated', 'repeated'] },
    hasDefiniteErrors: false,
    // RocketMQ writes through mapped memory, which the shim cannot intercept.
    capabilities: ['kill', 'stop', 'pause', 'namesrv', 'links'],
    // Its proxy has no offset calls.
    workloads: WORKLOADS.filter((one) => one !== 'offsets'),
    // It serves only consumers of the official SDKs.
    clients: ['apache'],
    open: (env) => open(env, jars, settings),
  };
}

async function open(env: Environment, jars: string, settings: object): Promise<Cluster> {
  if (env.shim === null)
    throw new Error(
      'Apache RocketMQ needs the fault injection library to stay on loopback; use Linux with a C compiler',
    );
  const java = ({ directory }: Machine, main: string, flag: string, text: string): string[] => {
    const file = join(directory, 'settings');
    writeFileSync(file, text);
    const directoryFlags = ['user.home', 'rocketmq.home.dir', 'RMQ_PROXY_HOME'].map(
      (name) => `-D${name}=${directory}`,
    );
    return [
      'java',
      ...JVM,
      ...directoryFlags,
      '-cp',
      join(jars, '*'),
      `org.apache.rocketmq.${main}`,
      flag,
      file,
    ];
  };
  const ports = new PortAllocator(loopbackPortIsFree, Math.random);
  const namesPort = await ports.any();
  const grpcServerPort = await ports.any();
  const remotingListenPort = await ports.any();
  const namesrvAddr = `${HOST}:${namesPort}`;
  const nameServer = new Machine(env, 'namesrv', [namesPort], (machine) =>
    java(machine, 'namesrv.NamesrvStartup', '-c', properties({ listenPort: namesPort })),
  );
  const ofProxy = {
    rocketMQClusterName: 'DefaultCluster',
    proxyMode: 'cluster',
    namesrvAddr,
    localServeAddr: HOST,
    grpcServerPort,
    remotingListenPort,
  };
  const proxy = new Machine(env, 'proxy', [grpcServerPort], (machine) =>
    java(machine, 'proxy.ProxyStartup', '-pc', JSON.stringify(ofProxy)),
  );

  const pairs: [ledger: number, clients: number][] = [];
  while (pairs.length < 3) {
    const port = await ports.any();
    // A broker also listens on its port minus 2.
    if (await loopbackPortIsFree(port - 2)) pairs.push([await ports.any(), port]);
  }
  const ofBroker = (id: number, storePathRootDir: string): object => ({
    brokerName: GROUP,
    namesrvAddr,
    brokerIP1: HOST,
    brokerIP2: HOST,
    listenPort: pairs[id]![1],
    storePathRootDir,
    enableDLegerCommitLog: true,
    dLegerGroup: GROUP,
    dLegerPeers: pairs.map(([port], i) => `n${i}-${HOST}:${port}`).join(';'),
    dLegerSelfId: `n${id}`,
    ...SETTINGS,
    ...settings,
  });
  const brokers = pairs.map(
    (pair, id) =>
      new Machine(env, `broker-${id}`, pair, (machine) =>
        java(
          machine,
          'broker.BrokerStartup',
          '-c',
          properties(ofBroker(id, machine.dataDirectory)),
        ),
      ),
  );
  for (const machine of [nameServer, proxy, ...brokers]) await env.network.attach(machine);
  return new RocketMqCluster(nameServer, proxy, brokers);
}

function properties(settings: object): string {
  return Object.entries(settings)
    .map(([name, value]) => `${name}=${value}\n`)
    .join('');
}

const portOf = (server: Machine): number => server.ports.at(-1)!;

class RocketMqCluster implements Cluster {
  readonly endpoints: string;
  readonly nameServers: readonly [Machine];
  readonly brokers: readonly Machine[];
  readonly #proxy: Machine;
  /** The end of the longest log at the previous health check; null if that check passed. */
  #goalPosition: number | null = null;

  constructor(nameServer: Machine, proxy: Machine, brokers: readonly Machine[]) {
    this.endpoints = `${HOST}:${portOf(proxy)}`;
    this.nameServers = [nameServer];
    this.brokers = brokers;
    this.#proxy = proxy;
  }

  /** RocketMQ does not replicate topics and consumer groups, so each broker gets a request. */
  async createTopic(topic: string, type: TopicType): Promise<void> {
    const queues = { readQueueNums: `${QUEUES}`, writeQueueNums: `${QUEUES}` };
    const fields = {
      topic,
      ...queues,
      defaultTopic: 'TBW102',
      perm: '6',
      topicFilterType: 'SINGLE_TAG',
      order: 'false',
      attributes: `+message.type=${type}`,
    };
    for (const broker of this.brokers)
      await callRocketMq(portOf(broker), 'UPDATE_AND_CREATE_TOPIC', fields);
  }

  async createGroup(groupName: string, consumeMessageOrderly: boolean): Promise<void> {
    const body = { groupName, consumeMessageOrderly, retryMaxTimes: ATTEMPTS_MAX };
    for (const broker of this.brokers)
      await callRocketMq(portOf(broker), 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, body);
  }

  /** The broker that the NameServer lists with id 0. */
  async leader(): Promise<Machine | null> {
    const port = /\b0"?:"[\d.]+:(\d+)"/.exec(
      await callRocketMq(portOf(this.nameServers[0]), 'GET_BROKER_CLUSTER_INFO'),
    )?.[1];
    return (
      this.brokers.find((broker) => broker.isRunning && portOf(broker) === Number(port)) ?? null
    );
  }

  async checkHealthy(): Promise<void> {
    if ((await this.leader()) === null) throw new Error('there is no leader');
    const states = await Promise.all(
      this.brokers.map((broker) => callRocketMq(portOf(broker), 'GET_BROKER_RUNTIME_INFO')),
    );
    const positions = states.map((state) =>
      Number(/"commitLogMaxOffset":"(-?\d+)"/.exec(state)![1]),
    );
    const goalPosition = this.#goalPosition ?? Math.max(...positions);
    this.#goalPosition = Math.max(...positions);
    if (Math.min(...positions) < goalPosition)
      throw new Error(`the logs end at ${positions.join(', ')}`);
    this.#goalPosition = null;
    // The proxy exits if it finds no broker at startup, so it starts last.
    await this.#proxy.start();
    await checkListens(this.endpoints);
  }

  close(): void {}
}
