/*
 * The pause of Java remoting clients with default settings after the leader's host disappears. Each
 * of three hosts has a broker and a NameServer. It runs in the namespaces of one system.
 */
import { availableParallelism, loadavg } from 'node:os';
import { setTimeout as pause } from 'node:timers/promises';
import { QUICK_JVM } from '../../conformance/harness/maven.js';
import { TestRemotingClient } from '../../harness/remoting-client.js';
import { median } from '../../percentile.js';
import { Flow, QUEUES } from '../../soak/network/flow.js';
import { Installation } from '../../soak/network/installation.js';
import { createSwitch, Machine, SCRATCH, until } from '../../soak/network/machines.js';
import { type Sample } from './results.js';
import { IDS, java, settingsFile, SYSTEMS, type SystemName } from './systems.js';

const TOPICS = Array.from({ length: 10 }, (_, i) => `topic-${i}`);
/** A pause depends on a client's next route refresh, so the clients start evenly spread over this. */
const ROUTE_REFRESH_MS = 30_000;
const SETTLING_MS = 5_000;

/** A running cluster that has the topics. */
interface Hosts {
  readonly clientVariables: NodeJS.ProcessEnv;
  readonly leader: Machine;
}

async function startRaftMq(): Promise<Hosts> {
  const site = new Installation('host');
  await site.boot();
  for (const name of TOPICS)
    await site.admin.topics.create({ name, type: 'NORMAL', queues: QUEUES, permission: 6 });
  return { clientVariables: site.clientVariables, leader: (await site.leader()).machine };
}

/** In controller mode, with a controller in each NameServer. */
async function startRocketMq(): Promise<Hosts> {
  const machines = IDS.map((id) => new Machine(`host-${id}`));
  const list = (port: number): string =>
    machines.map(({ address }) => `${address}:${port}`).join(';');
  const startAll = (server: string, settingsOf: (id: number, address: string) => object) => {
    const main = `org.apache.rocketmq.${server.toLowerCase()}.${server}Startup`;
    const started = machines.map((machine, id) => {
      const file = settingsFile(`${server}-${id}`, settingsOf(id, machine.address));
      return machine.start(java('Remoting', ...QUICK_JVM, main, '-c', file));
    });
    const areReady = () => started.every(({ lines }) => lines.join().includes('boot success'));
    return until(areReady, `each ${server} has started`);
  };
  await startAll('Namesrv', (id) => ({
    enableControllerInNamesrv: true,
    controllerDLegerGroup: 'controllers',
    controllerDLegerPeers: machines
      .map(({ address }, peer) => `n${peer}-${address}:9878`)
      .join(';'),
    controllerDLegerSelfId: `n${id}`,
    controllerStorePath: `${SCRATCH}/controller-${id}`,
  }));
  await startAll('Broker', (id, address) => ({
    brokerName: 'broker-a',
    brokerIP1: address,
    brokerIP2: address,
    namesrvAddr: list(9876),
    enableControllerMode: true,
    controllerAddr: list(9878),
    brokerId: -1,
    brokerRole: 'SLAVE',
    allAckInSyncStateSet: true,
    minInSyncReplicas: 2,
    storePathRootDir: `${SCRATCH}/store-${id}`,
    mappedFileSizeCommitLog: 2 ** 26,
  }));
  const nameserver = new TestRemotingClient(`${machines[0]!.address}:9876`);
  const leader = await until(async () => {
    const { body } = await nameserver.ok('GET_BROKER_CLUSTER_INFO', {});
    const master = /[{,]"?0"?:"([\d.]+):/.exec(String(body))?.[1];
    return machines.find(({ address }) => address === master) ?? false;
  }, 'a master is elected');
  const broker = new TestRemotingClient(`${leader.address}:10911`);
  const queues = { readQueueNums: QUEUES, writeQueueNums: QUEUES, perm: 6, order: false };
  const fields = { ...queues, defaultTopic: 'TBW102', topicFilterType: 'SINGLE_TAG' };
  for (const topic of TOPICS) await broker.ok('UPDATE_AND_CREATE_TOPIC', { topic, ...fields });
  for (const client of [nameserver, broker]) client.close();
  const clientVariables = {
    NAMESRV_ADDR: list(9876),
    ACCESS_KEY: 'admin',
    SECRET_KEY: 'unchecked',
  };
  return { clientVariables, leader };
}

/** @throws if a client does not recover, or an acknowledged message is not delivered */
export async function measureLostHost(system: SystemName): Promise<Sample> {
  createSwitch();
  const { clientVariables, leader } = await (system === 'raftmq' ? startRaftMq : startRocketMq)();
  const clients = new Machine('clients');
  const flow = new Flow(clients, clientVariables, TOPICS, ROUTE_REFRESH_MS / TOPICS.length);
  const recovered = async (): Promise<number> => {
    const nowMs = Date.now();
    const haveRecovered = () => TOPICS.every((topic) => flow.hasRecovered(topic, nowMs));
    await until(haveRecovered, 'all clients send, and have received every acknowledged message');
    return Date.now();
  };
  await recovered();
  const fromMs = await pause(SETTLING_MS).then(recovered);
  leader.disappear(clients);
  const toMs = await pause(SETTLING_MS).then(recovered);
  await recovered();
  const pausesSeconds = TOPICS.map((topic) => flow.pauses(topic, fromMs, toMs).consumerMs / 1_000);
  const machine = `${availableParallelism()} cores at a load average of ${loadavg()[0]!.toFixed(1)}`;
  return {
    cell: {
      medianPauseSeconds: Math.round(median(pausesSeconds)),
      longestPauseSeconds: Math.round(Math.max(...pausesSeconds)),
    },
    conditions: `one lost host of ${SYSTEMS[system].title} on ${machine}`,
  };
}
