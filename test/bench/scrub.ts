/*
 * Measures what the background scrub costs: the CPU time of the brokers per single send of 1 KiB,
 * with the scrub reading at its default rate limit and without a scrub.
 * Exits with code 1 if the difference exceeds its budget.
 *
 * The scrub runs at that limit only with more than 21 GiB of data, so this is its highest cost. A
 * short `scrubIntervalMs` has the same effect with little data. Both sides are the same processes
 * in alternating turns, because two processes of one build differ by a few percent. Each load has a
 * fixed rate, since the scrub costs time per second rather than per message.
 *
 *   npm run bench -- scrub [--rates 100,2000] [--rounds 21] [--seconds 4] [--replicas 3]
 */
import { parseArgs } from 'node:util';
import { defaultsOf } from '@raftmq/base';
import { brokerSettings } from '@raftmq/broker';
import { BUDGETS } from '../budgets.js';
import { startCluster, type Cluster } from '../harness/index.js';
import { median } from '../percentile.js';
import { say } from '../say.js';
import { BenchClient, sendsOf } from './load-client.js';
import { cpuUsOf, medianRatio, numberOf, takeTurns } from './turns.js';

const { values } = parseArgs({
  options: {
    rates: { type: 'string', default: '100,2000' },
    rounds: { type: 'string', default: '21' },
    seconds: { type: 'string', default: '4' },
    replicas: { type: 'string', default: '3' },
  },
});

const RATIO_MAX = 1 + BUDGETS.scrubCpuPercentMax / 100;
const MIB = 1024 * 1024;
const RATE_LIMIT = defaultsOf(brokerSettings).maxScrubBytesPerSecond;
/** Entries of one message each, which cost the most to verify. They also warm up the brokers. */
const FILL_MESSAGES = 12_000;
const TURN_MS = 1000 * numberOf('--seconds', values.seconds, 1);

interface Turn {
  readonly cpuUsPerMessage: number;
  /** By one replica. */
  readonly scrubbedBytesPerSecond: number;
}

async function turn(
  cluster: Cluster,
  client: BenchClient,
  rate: number,
  isScrubbing: boolean,
): Promise<Turn> {
  await cluster.admin.settings.set('maxScrubBytesPerSecond', `${isScrubbing ? RATE_LIMIT : 0}`);
  const scrubbed = (): Promise<number> => cluster.metricSum(/^raftmq_scrub_verified_bytes_total/);
  const beforeBytes = await scrubbed();
  const startMs = performance.now();
  const count = Math.round((rate * TURN_MS) / 1000);
  const beforeUs = cpuUsOf(cluster.brokers());
  await client.send({ ...sendsOf(1_024, 1, 64, rate), count, durationMs: 10 * TURN_MS });
  const cpuUsPerMessage = (cpuUsOf(cluster.brokers()) - beforeUs) / count;
  const replicaSeconds = (cluster.brokers().length * (performance.now() - startMs)) / 1000;
  return {
    cpuUsPerMessage,
    scrubbedBytesPerSecond: ((await scrubbed()) - beforeBytes) / replicaSeconds,
  };
}

async function measure(cluster: Cluster, client: BenchClient, rate: number): Promise<boolean> {
  const run = (rounds: number): Promise<Turn[][]> =>
    takeTurns([false, true], rounds, (isScrubbing) => turn(cluster, client, rate, isScrubbing));
  await run(1);
  const [off = [], on = []] = await run(numberOf('--rounds', values.rounds, 1));
  const costs = (turns: Turn[]): number[] => turns.map((one) => one.cpuUsPerMessage);
  const ratio = medianRatio(costs(on), costs(off));
  const scrubRate = median(on.map((one) => one.scrubbedBytesPerSecond));
  say(
    `${rate} messages/s: ${median(costs(off)).toFixed(1)} µs without a scrub, ` +
      `${median(costs(on)).toFixed(1)} µs with one at ${(scrubRate / MIB).toFixed(2)} MiB/s; ` +
      `ratio ${ratio.toFixed(3)}, limit ${RATIO_MAX}`,
  );
  if (scrubRate < RATE_LIMIT / 2) throw new Error('the scrub ran at less than half of its rate');
  return ratio <= RATIO_MAX;
}

async function main(): Promise<void> {
  const rates = values.rates.split(',').map((rate) => numberOf('--rates', rate, 1));
  const cluster = await startCluster({
    dev: true,
    replicas: numberOf('--replicas', values.replicas, 1),
    settings: { scrubIntervalMs: 1, maxScrubBytesPerSecond: 0 },
  });
  const { endpoints } = cluster;
  const client = new BenchClient({
    endpoints,
    fields: [],
    headers: 'raftmq',
    pullBatch: 1,
    polls: 1,
    replica: (await cluster.leader()).grpc,
  });
  try {
    await client.create('scrub', 1);
    await client.send({ ...sendsOf(1_024, 1, 1), count: FILL_MESSAGES, durationMs: 600_000 });
    for (const rate of rates) if (!(await measure(cluster, client, rate))) process.exitCode = 1;
  } finally {
    await client.close();
    await cluster.stop();
  }
}

void main();
