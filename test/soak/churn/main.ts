/*
 * Checks that memory does not grow with history. For each kind of resource in `kinds.ts`, it creates
 * and deletes one under a new name in every round. After each window of rounds, it measures the live
 * heap and the Buffers of three replicas and a NameServer.
 *
 * A kind passes with the first window after its warm-up in which no process grows by more than the
 * budget. Until then, bounded tables may fill.
 *
 *   npm run soak -- churn [KIND...] [--rounds 5001] [--windows 8]
 */
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { COLLECT_ON_SIGNAL, collectGarbage } from '../../bench/broker-memory.js';
import { BUDGETS } from '../../budgets.js';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { say } from '../../say.js';
import { secondsSince, verdict } from '../programs.js';
import { KINDS, type Kind } from './kinds.js';

/** A full table of tombstones drops this many at once, so it has the same size after each window. */
const WINDOW_ROUNDS = 5_001;
const ROUNDS_IN_FLIGHT = 16;
const CHECKPOINT_INTERVAL_MS = 1_000;
/** Small caches are full after the warm-up. */
const SETTINGS = {
  cacheBytes: '64KiB',
  maxSendDedupEntries: 1_024,
  checkpointIntervalMs: CHECKPOINT_INTERVAL_MS,
};

interface Memory {
  readonly heapBytes: number;
  readonly buffersBytes: number;
  readonly residentBytes: number;
}

async function memoryOf(cluster: Cluster, node: ClusterNode): Promise<Memory> {
  // The Buffers that one collection finds are counted until the next.
  for (let i = 0; i < 2; i++) await collectGarbage(cluster, node);
  return {
    heapBytes: await node.metric('nodejs_heap_size_used_bytes'),
    buffersBytes: await node.metric('nodejs_external_memory_bytes'),
    residentBytes: await node.metric('process_resident_memory_bytes'),
  };
}

/** The memory of each node, once a checkpoint has taken the unsaved rows. */
async function measure(cluster: Cluster): Promise<Memory[]> {
  await pause(3 * CHECKPOINT_INTERVAL_MS);
  return Promise.all(cluster.nodes.map((node) => memoryOf(cluster, node)));
}

async function check(
  cluster: Cluster,
  name: string,
  kind: Kind,
  { rounds, windows }: { readonly rounds: number; readonly windows: number },
): Promise<void> {
  const round = await kind.prepare(cluster, name);
  const heapBytesMax = kind.keeps ? BUDGETS.churnRecordBytesMax : BUDGETS.churnRoundBytesMax;
  let before = await measure(cluster);
  let isLevel = false;
  let next = 0;
  for (let window = 1; window <= windows && !isLevel; window++) {
    const startMs = performance.now();
    const work = async (): Promise<void> => {
      while (next < window * rounds) await round(`${name}-${next}`, next++);
    };
    await Promise.all(Array.from({ length: kind.inFlight ?? ROUNDS_IN_FLIGHT }, work));
    const seconds = secondsSince(startMs).toFixed(0);
    const after = await measure(cluster);
    const perRound = (field: keyof Memory): number[] =>
      after.map((memory, i) => Math.round((memory[field] - before[i]![field]) / rounds));
    const heap = perRound('heapBytes');
    const buffers = perRound('buffersBytes');
    say(
      `${name}, window ${window} (${seconds} s), bytes per round: heap ${heap.join(' ')}, Buffers ${buffers.join(' ')}`,
    );
    isLevel =
      window > 1 &&
      Math.max(...heap) <= heapBytesMax &&
      Math.max(...buffers) <= BUDGETS.churnRoundBytesMax;
    before = after;
  }
  const goal = kind.keeps ? `a round keeps only ${kind.keeps}` : 'the memory levels off';
  verdict(isLevel, `${name}: ${goal}`);
  // Only this figure includes the memory of RocksDB.
  const residentMib = Math.max(...before.map(({ residentBytes }) => residentBytes)) / 2 ** 20;
  verdict(
    residentMib < BUDGETS.brokerMemoryMibMax,
    `${name}: the largest process has ${residentMib.toFixed(0)} MiB`,
  );
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      rounds: { type: 'string', default: String(WINDOW_ROUNDS) },
      windows: { type: 'string', default: '8' },
    },
  });
  const kinds = new Map<string, Kind>(Object.entries(KINDS));
  const unknown = positionals.find((name) => !kinds.has(name));
  if (unknown !== undefined)
    throw new Error(`there is no kind ${unknown}; choose from ${[...kinds.keys()].join(', ')}`);
  const size = { rounds: Number(values.rounds), windows: Number(values.windows) };
  const cluster = await startCluster({
    replicas: 3,
    nameserver: true,
    secure: true,
    processes: true,
    settings: SETTINGS,
    variables: COLLECT_ON_SIGNAL,
  });
  try {
    const leader = await cluster.leader();
    say(`nodes: ${cluster.nodes.map(({ name }) => name).join(' ')}; ${leader.name} leads`);
    for (const name of positionals.length > 0 ? positionals : kinds.keys())
      await check(cluster, name, kinds.get(name)!, size).catch((error: unknown) =>
        verdict(false, `${name}: ${String(error)}`),
      );
  } finally {
    await cluster.stop();
  }
}

void main();
