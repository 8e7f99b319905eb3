/*
 * Checks the memory of three replicas under sustained load. Each replica runs in a control group.
 *
 * 1. For a fifth of the time, the limit is 1 GiB, at which the caches have their full sizes. The
 *    resident memory must stay within the allowance of the sizing formula.
 * 2. Then a new cluster has the smallest supported limit. It stores sends as fast as it can,
 *    archives them, and serves consumers that are far behind. Its memory must not grow, and it must
 *    not refuse sends for longer than the budget.
 *
 *   npm run soak -- small-memory [--minutes 20] [--memory-mib 512]
 *
 * Needs Linux, root, 15 GB of disk, and at least 5 minutes. No broker may be killed.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Producer } from '@raftmq/client';
import { useOf } from '../bench/peers/processes.js';
import { BUDGETS } from '../budgets.js';
import { type Cluster, type ClusterNode } from '../harness/index.js';
import { median } from '../percentile.js';
import { say } from '../say.js';
import { usedMib, withLimitedCluster } from './cgroups.js';
import { bench, BODIES_ONLY, secondsSince, verdict, type BenchResult } from './programs.js';

const FULL_CACHES_LIMIT_MIB = 1024;
const MIB_PER_MB = 1e6 / 2 ** 20;
const SETTINGS = { retentionBytes: '3GiB', archiveAfterMs: '20s' };
const LOAD_SECONDS = 20;
const PROBE_INTERVAL_MS = 250;
/** One round runs each load. Small messages fill the tables, and large ones the buffers. */
const LOADS = [
  { size: 1024, batch: 100, concurrency: 16 },
  { size: 128, batch: 500, concurrency: 16 },
  { size: 1024, batch: 1, concurrency: 512 },
  { size: 65_536, batch: 1, concurrency: 256 },
];

/** Sends a small message regularly, and returns the longest time in which all of them failed. */
async function longestRefusalSeconds(endpoints: string, isOver: () => boolean): Promise<number> {
  const producer = new Producer({ endpoints, topics: ['probe'], attemptsMax: 1 });
  await producer.start();
  let longest = 0;
  let failingSinceMs = Infinity;
  for (; !isOver(); await pause(PROBE_INTERVAL_MS)) {
    const sentAtMs = performance.now();
    failingSinceMs = await producer.send({ topic: 'probe', body: 'probe' }).then(
      () => Infinity,
      () => Math.min(failingSinceMs, sentAtMs),
    );
    longest = Math.max(longest, secondsSince(failingSinceMs));
  }
  await producer.close();
  return longest;
}

/** Returns the result of `work`, and the highest value that `read` returned meanwhile. */
async function withPeak<T>(read: () => number[], work: Promise<T>): Promise<[T, number]> {
  let peak = 0;
  const timer = setInterval(() => (peak = Math.max(peak, ...read())), PROBE_INTERVAL_MS);
  return [await work.finally(() => clearInterval(timer)), Math.round(peak)];
}

const rateOf = ({ messagesPerSecond, failed }: BenchResult): string =>
  `${messagesPerSecond.toFixed(0)}/s (${failed} failed)`;

async function checkArchive(cluster: Cluster): Promise<void> {
  const archivedMib =
    (await (await cluster.leader()).metric('raftmq_archive_local_bytes')) / 2 ** 20;
  verdict(archivedMib > 0, `the archive has ${archivedMib.toFixed(0)} MiB`);
}

async function checkAllowance(cluster: Cluster, seconds: number): Promise<void> {
  await cluster.createTopic('bench');
  const common = { endpoints: cluster.endpoints, topic: 'bench', duration: `${seconds}s` };
  const residentMib = ({ pid }: ClusterNode): number =>
    useOf([String(pid)]).residentMb * MIB_PER_MB;
  const [[sent, consumed], peakMib] = await withPeak(
    () => cluster.brokers().map(residentMib),
    Promise.all([
      bench('produce', { ...common, ...BODIES_ONLY, batch: 100, concurrency: 16 }),
      bench('consume', { ...common, headers: 'raftmq', 'ack-batch': 32 }),
    ]),
  );
  say(`full-size caches: sent ${rateOf(sent)}, consumed ${rateOf(consumed)}`);
  verdict(peakMib < BUDGETS.brokerMemoryMibMax, `a broker took at most ${peakMib} MiB`);
  await checkArchive(cluster);
}

async function checkSmallestLimit(cluster: Cluster, rounds: number): Promise<void> {
  const { endpoints } = cluster;
  for (const topic of ['probe', 'bench']) await cluster.createTopic(topic);
  let isOver = false;
  const refusal = longestRefusalSeconds(endpoints, () => isOver);
  const common = { endpoints, topic: 'bench', duration: `${LOAD_SECONDS}s` };
  const roundsMib: number[][] = [];
  let readCount = 0;
  try {
    for (let round = 0; round < rounds; round++) {
      const roundMib: number[] = [];
      for (const [i, load] of LOADS.entries()) {
        const [[sent, consumed, pulled], peakMib] = await withPeak(
          () => usedMib(cluster),
          Promise.all([
            bench('produce', { ...common, ...load }),
            bench('consume', { ...common, 'ack-batch': 32 }),
            // A new group reads from the oldest message, which is in the archive.
            bench('pull', { ...common, group: `backlog-${round}-${i}` }),
          ]),
        );
        readCount += pulled.ok;
        roundMib.push(peakMib);
        say(
          `${load.batch} x ${load.size} bytes: sent ${rateOf(sent)}, consumed ${rateOf(consumed)}, pulled ${rateOf(pulled)}; at most ${peakMib} MiB`,
        );
        if (cluster.brokers().some(({ isRunning }) => !isRunning)) return;
      }
      roundsMib.push(roundMib);
    }
  } finally {
    isOver = true;
  }
  const seconds = await refusal;
  verdict(
    seconds <= BUDGETS.smallMemoryRefusalSecondsMax,
    `the longest refusal took ${seconds.toFixed(1)} s`,
  );
  // The first round fills the caches. A single peak depends on when garbage is collected.
  const percents = roundsMib.at(-1)!.map((mib, i) => 100 * (mib / roundsMib[1]![i]! - 1));
  verdict(
    median(percents) <= BUDGETS.brokerMemoryGrowthPercentMax,
    `since the second round, the peak memory of the loads grew by ${percents.map((one) => `${one.toFixed(1)}%`).join(', ')}`,
  );
  await checkArchive(cluster);
  verdict(readCount > 0, `${readCount} messages of the backlog were pulled`);
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string', default: '20' },
      'memory-mib': { type: 'string', default: '512' },
    },
  });
  const fifthSeconds = (Number(values.minutes) * 60) / 5;
  const rounds = Math.floor((4 * fifthSeconds) / (LOADS.length * LOAD_SECONDS));
  if (!(rounds >= 3))
    throw new Error(`--minutes is ${values.minutes}: measuring growth needs at least 5`);
  await withLimitedCluster({ memoryMib: FULL_CACHES_LIMIT_MIB }, SETTINGS, (cluster) =>
    checkAllowance(cluster, fifthSeconds),
  );
  await withLimitedCluster({ memoryMib: Number(values['memory-mib']) }, SETTINGS, (cluster) =>
    checkSmallestLimit(cluster, rounds),
  );
}

void main();
