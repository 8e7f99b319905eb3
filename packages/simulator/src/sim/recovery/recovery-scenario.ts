import { type Prng } from '@raftmq/base';
import { type FaultKind, type Scenario } from '../cluster/scenario.js';

/** The faults that go on between the disasters, and during a recovery. */
const MILD: readonly FaultKind[] = [
  'kill',
  'power-loss',
  'clean-restart',
  'partition',
  'isolate-leader',
  'one-way-cut',
  'hold-link',
  'reset',
  'pause',
  'disk-stall',
  'sync-error',
  'write-error',
  'transfer',
];

/** The number of replicas, by the last digit of the seed. Seeds that end in 2 or 7 have a witness. */
const REPLICAS = [3, 1, 2, 3, 4, 5, 3, 2, 2, 5];

/** Adapts a scenario to the `recovery` workload, with little traffic, so that a seed is cheap. */
export function withRecoveries(drawn: Scenario, random: Prng): Scenario {
  const unitMs = drawn.core.minElectionTimeoutMs!;
  const nodeCount = REPLICAS[drawn.seed % 10]!;
  return {
    ...drawn,
    recoveries: { hasWitness: drawn.seed % 5 === 2 },
    nodeCount,
    core: { ...drawn.core, maxAppendBytes: Math.max(drawn.core.maxAppendBytes!, 2048) },
    driver: { ...drawn.driver, brokerRole: 'SYNC_DOUBLE_WRITE' },
    network: { ...drawn.network, loss: Math.min(drawn.network.loss, 0.01), bytesPerMs: Infinity },
    flushDiskType: random.withProbability(0.35) ? 'ASYNC_FLUSH' : 'SYNC_FLUSH',
    flushIntervalMs: unitMs * random.pick([0.5, 2]),
    flushBytes: 65_536,
    faults: drawn.faults.filter((kind) => MILD.includes(kind)),
    leaderStays: false,
    faultEveryMs: unitMs * random.pick([2, 8]),
    faultLengthMaxMs: unitMs * random.pick([1, 4]),
    newLeaderFaultProbability: Math.min(drawn.newLeaderFaultProbability, 0.3),
    livenessMs: unitMs * 300,
    thinkMs: unitMs * random.pick([0.1, 0.3]),
    recordBytesMax: 200,
    segmentSizeBytes: random.pick([1_200, 1_200, 20_000]),
    checkpointProbability: random.pick([0, 0.1, 0.3]),
    // An old copy of a single replica uses its terms again, so a term cannot identify a deleted entry.
    compactEveryMs: nodeCount > 1 && random.withProbability(0.5) ? unitMs : Infinity,
  };
}
