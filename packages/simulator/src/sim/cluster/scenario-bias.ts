import { type Prng } from '@raftmq/base';
import { type FaultKind, type Scenario } from './scenario.js';

/** Makes a rare interleaving likely. `unitMs` is the minimum election timeout. */
type Bias = (scenario: Scenario, unitMs: number) => Partial<Scenario>;

const BIASES: readonly Bias[] = [
  // Several candidates in one term, and voters that restart between their requests.
  ({ network }, unitMs) => ({
    network: { ...network, latencyMeanMs: unitMs * 0.03, loss: 0, reconnectMs: unitMs * 0.01 },
    faults: ['kill'],
    newLeaderFaultProbability: 0.7,
    newLeaderFaultWithinMs: unitMs * 0.02,
    faultEveryMs: unitMs * 4,
    faultLengthMaxMs: unitMs * 0.3,
    voteFaultProbability: 0.8,
    thinkMs: unitMs,
  }),
  // Reads at a leader that was replaced within its lease.
  ({ network }, unitMs) => ({
    network: { ...network, latencyMinMs: 0, latencyMeanMs: unitMs * 0.002, loss: 0 },
    faults: ['isolate-leader'],
    clients: 2,
    thinkMs: unitMs * 0.1,
    readProbability: 0.6,
  }),
  // Failed syncs of multi-page entries, often in newly created segments.
  (_, unitMs) => ({
    faults: ['failed-sync-then-power-loss', 'sync-error'],
    recordBytesMax: 12_000,
    segmentSizeBytes: 40_000,
    thinkMs: unitMs * 0.5,
  }),
];

/** Faults that no other seeds have, keyed by `seed % 50`. */
const RARE_BIASES: Readonly<Record<number, Bias>> = {
  // Time-based retention while clocks jump.
  35: ({ recordBytesMax }, unitMs) => ({
    faults: ['wall-jump', 'clock-glitch', 'transfer'],
    retentionMs: unitMs * 10,
    compactEveryMs: unitMs / 2,
    checkpointProbability: 0.3,
    segmentSizeBytes: 6 * Math.max(600, recordBytesMax),
  }),
};

/**
 * Biases a scenario toward one rare interleaving, with a fast disk and few fault kinds. Applies to
 * the seeds in `RARE_BIASES` and to those whose last digit is 1; others are unchanged.
 */
export function withBias(scenario: Scenario): Scenario {
  const { seed, leaderStays, changesReplicas } = scenario;
  const bias =
    seed % 10 === 1 ? BIASES[Math.floor(seed / 10) % BIASES.length] : RARE_BIASES[seed % 50];
  return bias === undefined || leaderStays || changesReplicas ? scenario : biased(scenario, bias);
}

function biased(scenario: Scenario, bias: Bias): Scenario {
  const unitMs = scenario.core.minElectionTimeoutMs!;
  return {
    ...scenario,
    nodeCount: 3,
    flushDiskType: 'SYNC_FLUSH',
    disk: { ...scenario.disk, writeMaxMs: unitMs * 0.0002, syncMaxMs: unitMs * 0.001 },
    faultEveryMs: unitMs,
    faultLengthMaxMs: unitMs * 2,
    newLeaderFaultProbability: 0,
    burstMax: 1,
    ...bias(scenario, unitMs),
  };
}

const TAIL_BIASES: readonly Bias[] = [
  (_, unitMs) => ({
    faults: ['damaged-last-entry'],
    faultEveryMs: unitMs * 4,
    faultLengthMaxMs: unitMs * 4,
    thinkMs: unitMs * 0.2,
  }),
  (_, unitMs) => ({ faults: ['damaged-uncommitted-entry'], thinkMs: unitMs * 0.05 }),
];

/** Damages the end of a log right after a crash, with no other fault. */
export function withDamagedTail(scenario: Scenario, random: Prng): Scenario {
  return biased({ ...scenario, leaderStays: false }, random.pick(TAIL_BIASES));
}

/**
 * Adds damage on all nodes to the faults, except to those that could take the last intact copy. In
 * every fifth seed, it also hits the index files of segments.
 */
export function withLogDamage(scenario: Scenario): Scenario {
  const losing: readonly FaultKind[] = ['old-copy', 'lose-state', 'power-loss-behind'];
  const others = scenario.faults.filter((kind) => !losing.includes(kind));
  const kinds: FaultKind[] =
    scenario.seed % 5 === 0 ? ['log-damage', 'index-damage'] : ['log-damage'];
  const damage = kinds.flatMap((kind) => Array<FaultKind>(Math.max(1, others.length)).fill(kind));
  return {
    ...scenario,
    leaderStays: false,
    flushDiskType: 'SYNC_FLUSH',
    faults: [...others, ...damage],
    faultEveryMs: scenario.core.minElectionTimeoutMs!,
  };
}
