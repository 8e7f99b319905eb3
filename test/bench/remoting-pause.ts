/*
 * Measures how long Java remoting clients with default settings pause when the leader's process is
 * killed, and when its host disappears. Each of three hosts runs a broker and a NameServer.
 *
 *   npm run bench -- remoting-pause [--setup floating|haproxy|plain|rocketmq] [--fault kill|disappear]
 *                                   [--clients 10] [--rate 100] [--rounds 1]
 *
 * `--rate` is the sends per second of all clients. RaftMQ runs as `raftmq init` sets it up, with TLS
 * and access control. Apache RocketMQ runs in controller mode, with a controller in each NameServer.
 *
 * A pause can depend on when a client next polls its routes, so the clients start evenly spread over
 * that interval. Exits with code 1 if a client does not recover, or an acknowledged message is missing.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { CHECKOUT } from '../checkout.js';
import { QUICK_JVM } from '../conformance/harness/maven.js';
import { TestRemotingClient } from '../harness/remoting-client.js';
import { say } from '../say.js';
import { Flow, flowClassPath, QUEUES, reportPauses } from '../soak/network/flow.js';
import { FLOATING_ADDRESS, Installation } from '../soak/network/installation.js';
import {
  Machine,
  runOnSwitch,
  SCRATCH,
  until,
  type Process,
  addHostName,
} from '../soak/network/machines.js';
import { install } from './peers/install.js';
import { java, settingsFile } from './peers/systems.js';

const ROUTE_POLL_MS = 30_000;
/** A thread waits for each response, so a higher rate needs more threads. */
const SENDS_PER_THREAD_SECOND = 10;

const { values } = parseArgs({
  options: {
    setup: {
      type: 'string',
      multiple: true,
      default: ['floating', 'haproxy', 'plain', 'rocketmq'],
    },
    fault: { type: 'string', multiple: true, default: ['kill', 'disappear'] },
    clients: { type: 'string', default: '10' },
    rate: { type: 'string', default: '100' },
    rounds: { type: 'string', default: '1' },
  },
});
const TOPICS = Array.from({ length: Number(values.clients) }, (_, i) => `topic-${i}`);

/** A running cluster that has the topics. */
interface Setup {
  readonly clientVariables: NodeJS.ProcessEnv;
  /** Kills the leader's broker. @returns a function that repairs the cluster */
  fail(disappearsFor: readonly Machine[]): Promise<() => Promise<void>>;
  stop(): Promise<unknown>;
}

async function raftMq(
  site: Installation,
  variables = {},
  proxies: readonly Machine[] = [],
): Promise<Setup> {
  await site.boot(variables);
  await site.leader();
  for (const name of TOPICS)
    await site.admin.topics.create({ name, type: 'NORMAL', queues: QUEUES, permission: 6 });
  return {
    clientVariables: site.clientVariables,
    async fail(observers) {
      const host = await site.leader();
      const isLost = observers.length > 0;
      for (const observer of isLost ? [...observers, ...proxies] : [])
        host.machine.disappear(observer);
      await (isLost ? host.powerOff() : host.stop('broker'));
      return () => {
        if (isLost) host.machine.reappear(FLOATING_ADDRESS);
        return site.boot(variables);
      };
    },
    async stop() {
      site.admin.close();
      for (const host of site.hosts)
        await host.powerOff().then(() => host.machine.reappear(FLOATING_ADDRESS));
    },
  };
}

/** Runs the configuration of the guide on a fourth machine. */
async function behindHaproxy(name: string): Promise<Setup> {
  const site = new Installation(name);
  const proxy = new Machine(`${name}-proxy`);
  const guide = readFileSync(join(CHECKOUT, 'docs/operate/load-balancers.md'), 'utf8');
  const config = /remoting-pause\.ts -->\n```haproxy\n([^`]*)/.exec(guide)![1]!;
  const hostOf = (_: string, number: string): string =>
    site.hosts[Number(number) - 1]!.machine.address;
  writeFileSync(`${SCRATCH}/${name}.cfg`, config.replace(/10\.0\.0\.(\d)/g, hostOf));
  // The limit on open files may be below what the guide's `maxconn` needs.
  const { child } = proxy.start(['haproxy', '-n', '400', '-f', `${SCRATCH}/${name}.cfg`]);
  addHostName(`broker-a.${name}`, proxy.address);
  const setup = await raftMq(site, { RAFTMQ_ROUTE_ADDRESS: `remoting://{group}.${name}:10911` }, [
    proxy,
  ]);
  return { ...setup, stop: () => setup.stop().then(() => child.kill('SIGKILL')) };
}

async function rocketMq(name: string): Promise<Setup> {
  const machines = [0, 1, 2].map((id) => new Machine(`${name}-${id}`));
  const list = (port: number): string =>
    machines.map(({ address }) => `${address}:${port}`).join(';');
  mkdirSync(`${SCRATCH}/${name}`);
  process.chdir(`${SCRATCH}/${name}`);
  const start = async (id: number, server: string, settings: object): Promise<Process> => {
    const file = settingsFile(`${server}-${id}`, settings);
    const main = `org.apache.rocketmq.${server.toLowerCase()}.${server}Startup`;
    const started = machines[id]!.start(java('Remoting', ...QUICK_JVM, main, '-c', file));
    await until(
      () => started.lines.some((line) => line.includes('boot success')),
      `${file} has started`,
    );
    return started;
  };
  const nameservers = await Promise.all(
    machines.map((_, id) =>
      start(id, 'Namesrv', {
        enableControllerInNamesrv: true,
        controllerDLegerGroup: 'controllers',
        controllerDLegerPeers: machines
          .map(({ address }, peer) => `n${peer}-${address}:9878`)
          .join(';'),
        controllerDLegerSelfId: `n${id}`,
        controllerStorePath: `${process.cwd()}/controller-${id}`,
      }),
    ),
  );
  const brokers = await Promise.all(
    machines.map(({ address }, id) =>
      start(id, 'Broker', {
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
        storePathRootDir: `${process.cwd()}/store-${id}`,
        mappedFileSizeCommitLog: 2 ** 26,
      }),
    ),
  );
  const call = (address: string, ...request: Parameters<TestRemotingClient['ok']>) => {
    const client = new TestRemotingClient(address);
    return client.ok(...request).finally(() => client.close());
  };
  const masterId = (): Promise<number> =>
    until(async () => {
      const { body } = await call(`${machines[0]!.address}:9876`, 'GET_BROKER_CLUSTER_INFO', {});
      const id = machines.findIndex(({ address }) =>
        new RegExp(`[{,]"?0"?:"${address}:`).test(String(body)),
      );
      return id >= 0 && { id };
    }, 'a master is elected').then(({ id }) => id);
  const queues = { readQueueNums: QUEUES, writeQueueNums: QUEUES, perm: 6, order: false };
  for (const topic of TOPICS)
    await call(`${machines[await masterId()]!.address}:10911`, 'UPDATE_AND_CREATE_TOPIC', {
      topic,
      defaultTopic: 'TBW102',
      topicFilterType: 'SINGLE_TAG',
      ...queues,
    });
  const kill = (...all: Process[]): void => all.forEach(({ child }) => child.kill('SIGKILL'));
  return {
    clientVariables: { NAMESRV_ADDR: list(9876), ACCESS_KEY: 'admin', SECRET_KEY: 'unchecked' },
    async fail(observers) {
      const id = await masterId();
      for (const observer of observers) machines[id]!.disappear(observer);
      kill(brokers[id]!, ...(observers.length > 0 ? [nameservers[id]!] : []));
      return () => Promise.reject(new Error('the setup rocketmq has only one round'));
    },
    stop: () => Promise.resolve(kill(...brokers, ...nameservers)),
  };
}

const SETUPS: Readonly<Record<string, (name: string) => Promise<Setup>>> = {
  floating: (name) =>
    raftMq(new Installation(name, ['--floating-address', `${FLOATING_ADDRESS}/24`])),
  haproxy: behindHaproxy,
  plain: (name) => raftMq(new Installation(name)),
  rocketmq: rocketMq,
};

async function measure(setupName: string, fault: string): Promise<void> {
  if (fault !== 'kill' && fault !== 'disappear')
    throw new Error(`--fault is "${fault}"; it must be kill or disappear`);
  if (!(setupName in SETUPS))
    throw new Error(
      `--setup is "${setupName}"; it must be one of ${Object.keys(SETUPS).join(', ')}`,
    );
  const name = `${setupName}-${fault}`;
  const setup = await SETUPS[setupName]!(name);
  const clients = new Machine(`${name}-clients`);
  const threads = Math.ceil(Number(values.rate) / TOPICS.length / SENDS_PER_THREAD_SECOND);
  const variables = { ...setup.clientVariables, SEND_THREADS: String(threads) };
  const flow = new Flow(clients, variables, TOPICS, {
    staggerMs: ROUTE_POLL_MS / TOPICS.length,
    sendIntervalMs: (1_000 * TOPICS.length) / Number(values.rate),
  });
  const recovered = async (): Promise<number> => {
    const nowMs = Date.now();
    const late = () => TOPICS.find((topic) => !flow.hasRecovered(topic, nowMs));
    const progress = setInterval(
      () => say(`  waiting for ${flow.describe(late() ?? TOPICS[0]!)}`),
      ROUTE_POLL_MS,
    );
    await until(() => late() === undefined, 'all clients send and receive');
    clearInterval(progress);
    return Date.now();
  };
  const pauses: { producerMs: number; consumerMs: number }[] = [];
  for (let round = 1; ; round++) {
    await recovered();
    const fromMs = await pause(5_000).then(recovered);
    const sends = TOPICS.flatMap((topic) => flow.events('sent', topic)).filter(
      ({ atMs }) => atMs > fromMs - 5_000 && atMs <= fromMs,
    );
    const repair = await setup.fail(fault === 'disappear' ? [clients] : []);
    const toMs = await pause(3_000).then(recovered);
    await recovered();
    pauses.push(...TOPICS.map((topic) => flow.pauses(topic, fromMs, toMs)));
    say(`${name}: round ${round} is done, at ${Math.round(sends.length / 5)} sends per second`);
    if (round >= Number(values.rounds)) break;
    await repair();
  }
  flow.stop();
  await setup.stop();
  reportPauses(name, pauses);
}

runOnSwitch(
  () => {
    flowClassPath();
    if (values.setup.includes('rocketmq')) install('Remoting');
  },
  async () => {
    for (const setup of values.setup) for (const fault of values.fault) await measure(setup, fault);
  },
);
