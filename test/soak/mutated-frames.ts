/*
 * Fuzzes the remoting protocol of three replicas and their NameServer with mutated frames.
 *
 *   npm run soak -- mutated-frames [--frames 1000000] [--seed 1]
 *
 * Exits with code 0 only if no process exited, no error was unexpected, every closed connection was
 * counted with a reason, no buffered bytes or long polls remain, and the heaps have hardly grown.
 * The heaps are garbage-collected before each measurement.
 */
import { parseArgs } from 'node:util';
import { createPrng, type Prng } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { COLLECT_ON_SIGNAL, collectGarbage } from '../bench/broker-memory.js';
import { BUDGETS } from '../budgets.js';
import { startCluster, type Cluster } from '../harness/index.js';
import { sendMutatedFrames } from '../integration/bad-input/mutated-frames.js';
import { say } from '../say.js';

const ROUNDS = 10;
const SENDERS = 8;

async function run(cluster: Cluster, frames: number, prng: Prng): Promise<boolean> {
  const { nodes } = cluster;
  const pids = nodes.map(({ pid }) => pid);
  const addresses = nodes.map(({ remoting }) => remoting);
  const sum = (series: RegExp): Promise<number> => cluster.metricSum(series, nodes);
  const heapsMib: number[] = [];
  let connections = 0;
  for (let round = 1; round <= ROUNDS; round++) {
    const made = await Promise.all(
      Array.from({ length: SENDERS }, (_, i) =>
        sendMutatedFrames(addresses, frames / ROUNDS / SENDERS, prng.fork(`${round}/${i}`)),
      ),
    );
    for (const count of made) connections += count;
    await Promise.all(nodes.map((node) => collectGarbage(cluster, node)));
    heapsMib.push(Math.round((await sum(/heap_size_used_bytes/)) / 2 ** 20));
    say(
      `${(frames / ROUNDS) * round} frames, ${connections} connections, heaps ${heapsMib.at(-1)} MiB`,
    );
  }
  await waitFor(
    async () => (await sum(/remoting_(buffered_bytes|connections)\b|poll_waiting/)) === 0,
    'nothing is held',
  );
  for (const reason of ['malformed', 'too_large', 'hung_up'])
    say(`closed as ${reason}: ${await sum(new RegExp(`remoting_connections_closed.*${reason}`))}`);
  const faults = {
    'processes that ended': nodes.filter(({ pid, isRunning }, i) => !isRunning || pid !== pids[i])
      .length,
    'unforeseen failures': await sum(/unexpected_errors|remoting.*reason="failed"/),
    'connections not counted': connections - (await sum(/remoting_connections_closed/)),
  };
  // The total for four processes, from the minimum of the first rounds to that of the last.
  const growthMib = Math.min(...heapsMib.slice(-3)) - Math.min(...heapsMib.slice(0, 3));
  say(JSON.stringify({ ...faults, 'growth of the heaps, MiB': growthMib }, null, 2));
  return (
    Object.values(faults).every((count) => count === 0) &&
    growthMib <= BUDGETS.fuzzingHeapGrowthMibMax
  );
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      frames: { type: 'string', default: '1000000' },
      seed: { type: 'string', default: '1' },
    },
  });
  const cluster = await startCluster({ dev: true, variables: COLLECT_ON_SIGNAL });
  let ok = false;
  try {
    ok = await run(cluster, Number(values.frames), createPrng(Number(values.seed)));
  } finally {
    if (!ok) say(cluster.output);
    await cluster.stop();
  }
  process.exitCode = ok ? 0 : 1;
}

void main();
