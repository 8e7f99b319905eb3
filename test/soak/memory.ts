/*
 * Checks that broker memory stays flat. Batches are sent as fast as they are acknowledged, and a
 * consumer group consumes what it can, so that its backlog grows to the retention limit. Needs
 * Linux and 20 GB of disk.
 *
 *   npm run soak -- memory [--minutes 60]
 */
import { parseArgs } from 'node:util';
import { useOf } from '../bench/peers/processes.js';
import { BUDGETS } from '../budgets.js';
import { startCluster, type Cluster } from '../harness/index.js';
import { say } from '../say.js';
import { bench, BODIES_ONLY, verdict } from './programs.js';

const PARTS = 6;
const MIB_PER_MB = 1e6 / 2 ** 20;

async function run(cluster: Cluster, minutes: number): Promise<void> {
  const { endpoints } = cluster;
  const pids = [...new Set([await cluster.leader(), ...cluster.brokers()].map(({ pid }) => pid))];
  const load = { endpoints, topic: 'bench', duration: `${(60 * minutes) / PARTS}s` };
  await bench('produce', { ...load, ...BODIES_ONLY, duration: '1s' });
  const peaks: number[] = [];
  for (let part = 1; part <= PARTS; part++) {
    let mostMib = pids.map(() => 0);
    const watch = setInterval(() => {
      mostMib = pids.map((pid, i) =>
        Math.max(mostMib[i]!, useOf([String(pid)]).residentMb * MIB_PER_MB),
      );
    }, 1_000);
    const [sent, consumed] = await Promise.all([
      bench('produce', { ...load, ...BODIES_ONLY, batch: 100, concurrency: 16 }),
      bench('consume', { ...load, headers: 'raftmq', 'ack-batch': 32 }),
    ]).finally(() => clearInterval(watch));
    const rates = [sent, consumed].map(
      (one) => `${one.messagesPerSecond.toFixed(0)}/s (${one.failed} failed)`,
    );
    say(
      `part ${part}: sent ${rates[0]}, consumed ${rates[1]}; at most ${mostMib.map(Math.round).join(', ')} MiB`,
    );
    peaks.push(Math.round(Math.max(...mostMib)));
  }
  // The leader runs the archive jobs, so it is the largest.
  const peakMib = Math.max(...peaks);
  verdict(peakMib < BUDGETS.brokerMemoryMibMax, `a broker took ${peakMib} MiB at most`);
  // The first part fills the caches.
  verdict(
    100 * (peaks.at(-1)! / peaks[1]! - 1) <= BUDGETS.brokerMemoryGrowthPercentMax,
    `${peaks[1]} MiB in the second part, ${peaks.at(-1)} in the last`,
  );
}

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { minutes: { type: 'string', default: '60' } } });
  const cluster = await startCluster({
    dev: true,
    // Archiving must begin in the first period, or its memory would count as growth.
    settings: { retentionBytes: 4 * 1024 ** 3, archiveAfterMs: '20s' },
    autoRestart: false,
  });
  await run(cluster, Number(values.minutes)).finally(() => cluster.stop());
}

void main();
