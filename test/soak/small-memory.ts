/*
 * Checks the smallest supported memory limit. Three replicas, each in a control group with that
 * limit, store sends as fast as they can, archive them, and serve consumers that are far behind.
 *
 *   npm run soak -- small-memory [--minutes 20] [--memory-mib 512]
 *
 * Needs Linux, root, and 15 GB of disk. Exits with code 0 only if no broker was killed, and sends
 * were never refused for longer than the budget.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Producer } from '@raftmq/client';
import { BUDGETS } from '../budgets.js';
import { type Cluster } from '../harness/index.js';
import { say } from '../say.js';
import { usedMib, withLimitedCluster } from './cgroups.js';
import { bench, secondsSince, verdict } from './programs.js';

const PART_SECONDS = 30;
const PROBE_INTERVAL_MS = 250;
/** The parts take turns: small messages fill the tables, and large ones the buffers. */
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
  let [longest, failingSinceMs] = [0, Infinity];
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

async function run(cluster: Cluster, minutes: number): Promise<void> {
  const { endpoints } = cluster;
  for (const topic of ['probe', 'bench']) await cluster.createTopic(topic);
  let isOver = false;
  const refusal = longestRefusalSeconds(endpoints, () => isOver);
  let peaksMib = usedMib(cluster);
  const watch = setInterval(() => {
    peaksMib = usedMib(cluster).map((mib, i) => Math.max(mib, peaksMib[i]!));
  }, PROBE_INTERVAL_MS);
  const common = { endpoints, topic: 'bench', duration: `${PART_SECONDS}s` };
  let readCount = 0;
  try {
    for (let part = 0; part * PART_SECONDS < minutes * 60; part++) {
      const load = LOADS[part % LOADS.length]!;
      const [sent, consumed, pulled] = await Promise.all([
        bench('produce', { ...common, ...load }),
        bench('consume', { ...common, 'ack-batch': 32 }),
        // A new group reads from the oldest message, which is in the archive.
        bench('pull', { ...common, group: `backlog-${part}` }),
      ]);
      readCount += pulled.ok;
      const rates = [sent, consumed, pulled].map(
        (one) => `${one.messagesPerSecond.toFixed(0)}/s (${one.failed} failed)`,
      );
      say(
        `${load.batch} x ${load.size} bytes: sent ${rates[0]}, consumed ${rates[1]}, pulled ${rates[2]}; at most ${peaksMib.join(', ')} MiB`,
      );
      if (cluster.brokers().some(({ isRunning }) => !isRunning)) return;
    }
  } finally {
    isOver = true;
    clearInterval(watch);
  }
  const seconds = await refusal;
  verdict(
    seconds <= BUDGETS.smallMemoryRefusalSecondsMax,
    `the longest refusal took ${seconds.toFixed(1)} s`,
  );
  const archivedMib =
    (await (await cluster.leader()).metric('raftmq_archive_local_bytes')) / 2 ** 20;
  verdict(archivedMib > 0, `the archive has ${archivedMib.toFixed(0)} MiB`);
  verdict(readCount > 0, `${readCount} messages of the backlog were pulled`);
}

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '20' },
    'memory-mib': { type: 'string', default: '512' },
  },
});
void withLimitedCluster(
  { memoryMib: Number(values['memory-mib']) },
  { retentionBytes: '3GiB', archiveAfterMs: '20s' },
  (cluster) => run(cluster, Number(values.minutes)),
);
