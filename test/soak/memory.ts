/*
 * Checks that broker memory stays flat. Batches are sent as fast as they are acknowledged, and a
 * consumer group consumes what it can, so that its backlog grows to the retention limit. Needs
 * Linux and 20 GB of disk.
 *
 *   npm run soak -- memory [--minutes 60]
 */
import { parseArgs } from 'node:util';
import { useOf } from '../bench/peers/processes.js';
import { startCluster, type Cluster } from '../harness/index.js';
import { say } from '../say.js';
import { bench, BODIES_ONLY, verdict } from './programs.js';

/** The allowance in docs/operate/production.md. The leader runs the archive jobs, so it is largest. */
const MEMORY_MB_MAX = 500;
const PARTS = 6;
/**
 * The allowed growth of the peak from the second period to the last. The first fills the caches.
 */
const GROWTH_MAX = 1.1;

async function run(cluster: Cluster, minutes: number): Promise<void> {
  const { endpoints } = cluster;
  const pids = [...new Set([await cluster.leader(), ...cluster.brokers()].map(({ pid }) => pid))];
  const load = { endpoints, topic: 'bench', duration: `${(60 * minutes) / PARTS}s` };
  await bench('produce', { ...load, ...BODIES_ONLY, duration: '1s' });
  const peaks: number[] = [];
  for (let part = 1; part <= PARTS; part++) {
    let mostMb = pids.map(() => 0);
    const watch = setInterval(() => {
      mostMb = pids.map((pid, i) => Math.max(mostMb[i]!, useOf([String(pid)]).residentMb));
    }, 1_000);
    const [sent, consumed] = await Promise.all([
      bench('produce', { ...load, ...BODIES_ONLY, batch: 100, concurrency: 16 }),
      bench('consume', { ...load, headers: 'raftmq', 'ack-batch': 32 }),
    ]).finally(() => clearInterval(watch));
    const rates = [sent, consumed].map(
      (one) => `${one.messagesPerSecond.toFixed(0)}/s (${one.failed} failed)`,
    );
    say(
      `part ${part}: sent ${rates[0]}, consumed ${rates[1]}; at most ${mostMb.map(Math.round).join(', ')} MB`,
    );
    peaks.push(Math.round(Math.max(...mostMb)));
  }
  verdict(Math.max(...peaks) < MEMORY_MB_MAX, `a broker took ${Math.max(...peaks)} MB at most`);
  verdict(
    peaks.at(-1)! <= GROWTH_MAX * peaks[1]!,
    `${peaks[1]} MB in the second part, ${peaks.at(-1)} in the last`,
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
