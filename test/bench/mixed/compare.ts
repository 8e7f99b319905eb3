/*
 * The load `mixed` of the regression benchmark: what every other party gets while producers
 * saturate a broker group.
 *
 *   producers.ts       2,048 remoting sends in flight, in their own process
 *   grpc-consumers.ts  a gRPC consumer group of the same topic, in its own process
 *   observers.ts       a remoting consumer group of that topic, and the parties that measure a wait
 *   archiver.ts        an archive job
 *   verdict.ts         the limits
 */
import { readdirSync } from 'node:fs';
import { setPriority } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { ClientProcess } from '../../client-process.js';
import { type Cluster } from '../../harness/index.js';
import { say } from '../../say.js';
import { verdict } from '../../soak/programs.js';
import { cpuUsOf, takeTurns } from '../turns.js';
import { archiveJobMs, prepareArchiveJob } from './archiver.js';
import { consumeOverRemoting, delayedTopicOf, openProbes } from './observers.js';
import { QUEUES, type Tally, type Turn } from './turn.js';
import { findingsOf, type Figures } from './verdict.js';

const RAMP_MS = 2_000;
const MEASURED_MS = 6_000;
/** Brokers are idle if they use less than this share of a core for `IDLE_MS`. */
const IDLE_SHARE = 0.15;
const IDLE_MS = 500;
/** Clients get a core as soon as they need one, as if they had their own machine. */
const BROKER_NICENESS = 5;

type Clients = Record<'producers' | 'grpcConsumers', ClientProcess<Turn, Tally>>;
interface Result extends Figures {
  /** Of the busiest client process. */
  readonly utilization: number;
}

/** Waits for the archiver, which would otherwise take CPU time from the turn of the other build. */
async function becomeIdle(cluster: Cluster): Promise<void> {
  await cluster.eventually('the brokers are idle', async () => {
    const beforeUs = cpuUsOf(cluster.brokers());
    await pause(IDLE_MS);
    return cpuUsOf(cluster.brokers()) - beforeUs < IDLE_SHARE * IDLE_MS * 1_000;
  });
}

/** @returns the function that runs one turn on this cluster */
async function prepare(cluster: Cluster, clients: Clients): Promise<() => Promise<Result>> {
  const leader = await cluster.leader();
  const measureWaits = await openProbes(cluster, leader);
  for (const { pid } of cluster.brokers())
    for (const thread of readdirSync(`/proc/${pid}/task`))
      setPriority(Number(thread), BROKER_NICENESS);
  let turns = 0;
  return async () => {
    const topic = `mixed-${turns++}`;
    await cluster.createTopic(topic, 'NORMAL', QUEUES);
    await cluster.createTopic(delayedTopicOf(topic), 'DELAY');
    await prepareArchiveJob(cluster, `${topic}-archived`);
    const fromMs = Date.now() + RAMP_MS;
    const untilMs = fromMs + MEASURED_MS;
    const turn = { endpoints: cluster.endpoints, leader: leader.remoting, topic, fromMs, untilMs };
    const [sent, grpc, remoting, waits, archiveMs] = await Promise.all([
      clients.producers.request(turn),
      clients.grpcConsumers.request(turn),
      consumeOverRemoting(turn),
      measureWaits(turn),
      archiveJobMs(leader, turn),
    ]);
    await becomeIdle(cluster);
    const perSecond = (messages: number): number => (1_000 * messages) / MEASURED_MS;
    return {
      ...waits,
      sentPerSecond: perSecond(sent.messages),
      remotingReadPerSecond: perSecond(remoting.messages),
      grpcReadPerSecond: perSecond(grpc.messages),
      archiveMs,
      utilization: Math.max(sent.utilization, grpc.utilization, remoting.utilization),
    };
  };
}

/** @param clusters the base, then the candidate, both with `ARCHIVER_SETTINGS` */
export async function compareMixed(
  clusters: readonly Cluster[],
  rounds: number,
  warmUpRounds: number,
): Promise<void> {
  const clients: Clients = {
    producers: new ClientProcess(join(__dirname, 'producers.js')),
    grpcConsumers: new ClientProcess(join(__dirname, 'grpc-consumers.js')),
  };
  try {
    const sides = await Promise.all(clusters.map((cluster) => prepare(cluster, clients)));
    await takeTurns(sides, warmUpRounds, (turn) => turn());
    const [base = [], candidate = []] = await takeTurns(sides, rounds, (turn) => turn());
    const utilization = Math.max(...[...base, ...candidate].map((result) => result.utilization));
    say(`mixed: the busiest client process was busy ${(100 * utilization).toFixed(0)}% of a turn`);
    for (const { party, holds, text } of findingsOf(base, candidate))
      verdict(holds, `mixed, ${party}: ${text}`);
  } finally {
    for (const client of Object.values(clients)) client.kill();
  }
}
