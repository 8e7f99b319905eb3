/*
 * Many consumers connect to the leader of three replicas at a constant rate, hold long polls, and
 * then all disconnect at once. They use TLS and access control, and are one user.
 *
 *   npm run soak -- many-clients [--protocol grpc|remoting] [--consumers 1000] [--group-size 100]
 *     [--sends-in-flight 0] [--ramp-seconds 20] [--hold-seconds 15] [--measure]
 *
 * Exits with code 0 only if every consumer joined in time and had no error, no send of another
 * producer failed or was slow, and no election took place. With `--measure`, it reports the times
 * without failing on them. Without sends in flight, it also prints the leader's memory per consumer.
 * Needs Linux, and `ulimit -n` above the number of consumers.
 */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { errorText } from '@raftmq/base';
import { RemotingClient } from '@raftmq/rpc';
import { collectGarbage, COLLECT_ON_SIGNAL } from '../../bench/broker-memory.js';
import { remotingSend, sendRequestOf } from '../../bench/remoting-send.js';
import { cpuUsOf, numberOf } from '../../bench/turns.js';
import { BUDGETS } from '../../budgets.js';
import { ClientProcess } from '../../client-process.js';
import {
  credentialsOf,
  startCluster,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { median, percentile } from '../../percentile.js';
import { say } from '../../say.js';
import { secondsSince, verdict } from '../programs.js';
import { type Report } from './consumers.js';
import {
  CONSUMED_QUEUES,
  CONSUMED_TOPIC,
  CONSUMER_USER,
  groupOf,
  POLLS_PER_CONSUMER,
  SENT_TOPIC,
  type Plan,
} from './plan.js';

const PROBE_INTERVAL_MS = 20;
const PROBE_BODY = Buffer.alloc(200, 'x');
const WARM_UP_MS = 5_000;
const LEAVING_MS = 10_000;

const { values } = parseArgs({
  options: {
    protocol: { type: 'string', default: 'grpc' },
    consumers: { type: 'string', default: '1000' },
    'group-size': { type: 'string', default: '100' },
    'sends-in-flight': { type: 'string', default: '0' },
    'ramp-seconds': { type: 'string', default: '20' },
    'hold-seconds': { type: 'string', default: '15' },
    measure: { type: 'boolean', default: false },
  },
});

function protocolOf(text: string): Plan['protocol'] {
  if (text === 'grpc' || text === 'remoting') return text;
  throw new Error(`--protocol is "${text}"; use grpc or remoting`);
}

const protocol = protocolOf(values.protocol);
const consumers = numberOf('--consumers', values.consumers, 1);
const groups = Math.ceil(consumers / numberOf('--group-size', values['group-size'], 1));
const sendsInFlight = numberOf('--sends-in-flight', values['sends-in-flight'], 0);
const rampMs = 1_000 * numberOf('--ramp-seconds', values['ramp-seconds'], 0);
const holdMs = 1_000 * numberOf('--hold-seconds', values['hold-seconds'], 1);

const prober = new RemotingClient({
  credentials: credentialsOf(SENT_TOPIC),
  tls: { verify: false },
});
/** Far from those of the busy producers, because the broker deduplicates by message ID. */
let probeSequence = 2 ** 48;

/** Sends at a fixed rate during `work`, and returns the waits and errors of those sends. */
async function probe(address: string, work: () => Promise<unknown>) {
  const errors: string[] = [];
  const sends: Promise<number>[] = [];
  const send = async (): Promise<number> => {
    const startMs = performance.now();
    const request = sendRequestOf({
      topic: SENT_TOPIC,
      sequence: probeSequence++,
      body: PROBE_BODY,
    });
    await remotingSend(prober, address, request).catch((error: unknown) =>
      errors.push(errorText(error)),
    );
    return performance.now() - startMs;
  };
  sends.push(send());
  const timer = setInterval(() => sends.push(send()), PROBE_INTERVAL_MS);
  await work().finally(() => clearInterval(timer));
  return { waitsMs: await Promise.all(sends), errors };
}

function checkTime(what: string, tookMs: number, limitMs: number): void {
  const finding = `${what} took ${tookMs.toFixed(0)} ms`;
  if (values.measure) say(finding);
  else verdict(tookMs <= limitMs, `${finding}; the limit is ${limitMs} ms`);
}

async function checkSends(
  phase: string,
  address: string,
  work: () => Promise<unknown>,
): Promise<void> {
  const { waitsMs, errors } = await probe(address, work);
  checkTime(`${phase}: the slowest send`, percentile(waitsMs, 1), BUDGETS.manyClientsSendMsMax);
  verdict(errors.length === 0, `${phase}: ${errors.length} of ${waitsMs.length} sends failed`);
  if (errors.length > 0) say(`  the first error: ${errors[0]}`);
}

function checkConsumers({ joinsMs, failures }: Report): void {
  const limitMs = Math.max(
    BUDGETS.manyClientsJoinMsMax,
    BUDGETS.manyClientsJoinMsPerConsumerMax * consumers,
  );
  verdict(
    joinsMs.length === consumers,
    `${joinsMs.length} of ${consumers} consumers joined, half of them in ${median(joinsMs).toFixed(0)} ms`,
  );
  checkTime('the slowest join', percentile(joinsMs, 1), limitMs);
  for (const [error, count] of failures) verdict(false, `${count} consumers failed: ${error}`);
}

async function memoryOf(cluster: Cluster, node: ClusterNode) {
  await collectGarbage(cluster, node);
  return {
    resident: await node.metric('process_resident_memory_bytes'),
    heap: await node.metric('nodejs_heap_size_used_bytes'),
  };
}

async function createTopicsAndUsers(cluster: Cluster): Promise<void> {
  await cluster.createTopic(CONSUMED_TOPIC, 'NORMAL', CONSUMED_QUEUES);
  await cluster.createTopic(SENT_TOPIC, 'NORMAL', 8);
  await cluster.addUser({
    name: SENT_TOPIC,
    acl: [{ resource: `Topic:${SENT_TOPIC}`, actions: ['Pub'] }],
  });
  const resources = [
    `Topic:${CONSUMED_TOPIC}`,
    ...Array.from({ length: groups }, (_, index) => `Group:${groupOf(index)}`),
  ];
  await cluster.addUser({
    name: CONSUMER_USER,
    acl: resources.map((resource) => ({ resource, actions: ['Sub'] })),
  });
}

async function run(
  cluster: Cluster,
  consumerProcess: ClientProcess<Plan, Report>,
  producerProcess: ClientProcess<Plan, number>,
): Promise<void> {
  await createTopicsAndUsers(cluster);
  const leader = await cluster.leader();
  const address = protocol === 'grpc' ? leader.grpc : leader.remoting;
  const plan = { address, protocol, consumers, groups, rampMs, sendsInFlight };
  const termOfLeader = (): Promise<number> => leader.metric('raftmq_raft_term');
  const termBefore = await termOfLeader();
  await producerProcess.request(plan);
  const startMs = performance.now();
  const { waitsMs } = await probe(address, () => pause(WARM_UP_MS));
  say(`without consumers: the slowest send took ${percentile(waitsMs, 1).toFixed(0)} ms`);
  // Under load, the messages would count as memory of the consumers.
  const before = sendsInFlight === 0 ? await memoryOf(cluster, leader) : null;

  const leaderBeforeUs = cpuUsOf([leader]);
  await checkSends('joining', address, () => consumerProcess.request(plan));
  const leaderCpuMs = (cpuUsOf([leader]) - leaderBeforeUs) / 1_000;
  await checkSends('holding', address, () => pause(holdMs));
  const report = await consumerProcess.request(plan);
  say(`the consumers began to connect within ${report.rampMs.toFixed(0)} ms`);
  say(
    `CPU time of the joins: ${leaderCpuMs.toFixed(0)} ms in the leader, ${report.cpuMs.toFixed(0)} ms in the clients`,
  );
  checkConsumers(report);
  const waiting = await leader.metric('raftmq_poll_waiting');
  verdict(waiting > 0, `${waiting} of ${POLLS_PER_CONSUMER * consumers} polls wait at the leader`);
  if (before !== null && waiting > 0 && report.failures.size === 0) {
    const after = await memoryOf(cluster, leader);
    const kib = (kind: keyof typeof after): string =>
      ((after[kind] - before[kind]) / 1_024 / consumers).toFixed(1);
    say(
      `memory of the leader per consumer: ${kib('resident')} KiB resident, ${kib('heap')} KiB of heap`,
    );
  }

  await checkSends('leaving', address, () => {
    consumerProcess.kill();
    return pause(LEAVING_MS);
  });
  const remaining = await leader.metric('raftmq_poll_waiting');
  verdict(remaining === 0, `${remaining} polls remain`);
  if (sendsInFlight > 0) {
    const perSecond = (await producerProcess.request(plan)) / secondsSince(startMs);
    verdict(perSecond > 0, `the busy producers stored ${perSecond.toFixed(0)} messages per second`);
  }
  const termAfter = await termOfLeader();
  verdict(termAfter === termBefore, `the Raft term was ${termBefore}, and is ${termAfter}`);
}

async function main(): Promise<void> {
  const cluster = await startCluster({
    dev: true,
    secure: true,
    nameserver: false,
    autoRestart: false,
    variables: COLLECT_ON_SIGNAL,
  });
  const consumerProcess = new ClientProcess<Plan, Report>(join(__dirname, 'consumers.js'));
  const producerProcess = new ClientProcess<Plan, number>(join(__dirname, 'producers.js'));
  try {
    await run(cluster, consumerProcess, producerProcess);
  } finally {
    consumerProcess.kill();
    producerProcess.kill();
    prober.close();
    await cluster.stop();
  }
}

void main();
