/* Runs consecutive seeds of every workload of the simulator. */
import { expect, type test } from '@jest/globals';
import { type RunResult, type WorkloadName } from '@raftmq/simulator';
import { TEST_SEED } from '../seed.js';
import { expectClean, seedWorker } from './runs.js';

type Count = { [K in keyof RunResult]: RunResult[K] extends number ? K : never }[keyof RunResult];
type Counts = Partial<Record<Count, number>>;

/** The counts show that the runs have enough faults and traffic to find a bug. */
interface Workload {
  /** The number of seeds in the extended tier. */
  readonly sampleSeeds: number;
  /** What the average of the runs must exceed. */
  readonly averageAbove?: Counts;
  /** What every run must reach. */
  readonly eachAtLeast?: Counts;
}

const WORKLOADS: Readonly<Record<WorkloadName, Workload>> = {
  archive: { sampleSeeds: 12 },
  broker: {
    sampleSeeds: 60,
    averageAbove: {
      faultsInjected: 1,
      entriesCommitted: 50,
      valuesAcked: 20,
      readsServed: 40,
      remotingSends: 5,
      remotingDeliveries: 5,
    },
  },
  clocks: { sampleSeeds: 8, averageAbove: { entriesCommitted: 50 } },
  deployments: { sampleSeeds: 4 },
  disks: { sampleSeeds: 8, averageAbove: { faultsInjected: 1 } },
  failover: { sampleSeeds: 20, averageAbove: { replicaChanges: 2, valuesAcked: 50 } },
  groups: { sampleSeeds: 20, averageAbove: { readsServed: 1 } },
  lanes: { sampleSeeds: 4 },
  modes: { sampleSeeds: 10, averageAbove: { pops: 10, remotingDeliveries: 10 } },
  pairs: { sampleSeeds: 16, averageAbove: { replicaChanges: 1 } },
  raft: {
    sampleSeeds: 100,
    averageAbove: { faultsInjected: 1, entriesCommitted: 20, valuesAcked: 20, readsServed: 1 },
  },
  recovery: { sampleSeeds: 40, averageAbove: { replicaChanges: 1, losses: 0.3, valuesAcked: 20 } },
  replicas: { sampleSeeds: 16, eachAtLeast: { replicaChanges: 10 } },
  subscriptions: { sampleSeeds: 2 },
  witness: { sampleSeeds: 40, averageAbove: { faultsInjected: 1, entriesCommitted: 20 } },
};

/** This limit only ends a run that hangs. */
const TIMEOUT_MS = 3_600_000;

const entriesOf = (counts: Counts = {}) => Object.entries(counts) as [Count, number][];

/**
 * Declares one test for each workload, which runs its seeds in a thread of its own.
 *
 * @param declare `test`, or `test.concurrent` to use all cores
 * @param seeds the number of seeds of each workload; by default, its sample
 */
export function testWorkloads(declare: typeof test.concurrent.skip, seeds?: number): void {
  for (const [name, { sampleSeeds, averageAbove, eachAtLeast }] of Object.entries(WORKLOADS)) {
    const count = seeds ?? sampleSeeds;
    declare(
      `${name}: ${count} seeds from ${TEST_SEED} hold every invariant`,
      async () => {
        const runs = await runSeeds(name as WorkloadName, count);
        const valuesOf = (key: Count): number[] => runs.map((run) => run[key]);
        for (const [key, limit] of entriesOf(averageAbove))
          expect(valuesOf(key).reduce((a, b) => a + b) / count).toBeGreaterThan(limit);
        for (const [key, limit] of entriesOf(eachAtLeast))
          expect(Math.min(...valuesOf(key))).toBeGreaterThanOrEqual(limit);
      },
      TIMEOUT_MS,
    );
  }
}

async function runSeeds(workload: WorkloadName, count: number): Promise<RunResult[]> {
  const worker = seedWorker();
  const runs: RunResult[] = [];
  try {
    for (let seed = TEST_SEED; seed < TEST_SEED + count; seed++)
      runs.push(await expectClean(workload, seed, undefined, worker));
    return runs;
  } finally {
    await worker.stop();
  }
}
