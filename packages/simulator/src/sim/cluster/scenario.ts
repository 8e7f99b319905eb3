import { type Prng } from '@raftmq/base';
import { type RaftCoreConfig, type RaftDriverConfig } from '@raftmq/raft';
import { type DiskTimes } from '../disk.js';
import { type NetworkTimes } from '../network.js';

/** Kinds of faults; each seed has some of them switched on. */
const faultKinds = [
  'kill',
  'power-loss',
  'power-loss-all',
  'clean-restart',
  'partition',
  'isolate-leader',
  'one-way-cut',
  'hold-link',
  'reset',
  'pause',
  'disk-stall',
  'sync-error',
  'transfer',
  'wall-jump',
] as const;

/** Drawn from a separate generator, so that older seeds keep their scenarios. */
const diskFaultKinds = ['write-error', 'disk-full', 'slow-sync'] as const;
/** A critical sync fails, the next process reads from the page cache, and then power is lost. */
const failedSyncKinds = ['failed-sync-then-power-loss'] as const;
/** A data directory is replaced with an old copy. Drawn only with SYNC_FLUSH. */
const copyFaultKinds = ['old-copy'] as const;
/** The worst case for ASYNC_FLUSH. Drawn only in that mode. */
const flushFaultKinds = ['power-loss-behind'] as const;
/** Drawn only when logs are compacted independently. */
const stateFaultKinds = ['lose-state'] as const;
const clockFaultKinds = ['clock-glitch', 'clock-drift'] as const;
const linkFaultKinds = ['narrow-link'] as const;
/** Drawn when the leader must stay: it can tolerate one stalled follower. */
const stableLeaderFaultKinds = ['stall-follower'] as const;
/** Only in the `disks` workload; see log-damage.ts. */
const damageFaultKinds = [
  'log-damage',
  'index-damage',
  'damaged-last-entry',
  'damaged-uncommitted-entry',
] as const;
export type FaultKind =
  | (typeof damageFaultKinds)[number]
  | (typeof faultKinds)[number]
  | (typeof diskFaultKinds)[number]
  | (typeof failedSyncKinds)[number]
  | (typeof copyFaultKinds)[number]
  | (typeof flushFaultKinds)[number]
  | (typeof stateFaultKinds)[number]
  | (typeof clockFaultKinds)[number]
  | (typeof linkFaultKinds)[number]
  | (typeof stableLeaderFaultKinds)[number];

/** A fault that lasts for the whole safety phase; see `lasting-fault.ts`. */
export interface LastingFaultPlan {
  readonly kind:
    | 'slow-disks'
    | 'slow-followers'
    | 'slow-minority'
    | 'slow-leader'
    | 'hanging-leader'
    | 'hanging-follower'
    | 'starved';
  /** The longest sync of a slow disk. */
  readonly syncMs: number;
  /** From the start of the fault to the loss of the leader. */
  readonly killAfterMs: number;
  /** The longest time that may pass without a committed write. */
  readonly gapMaxMs: number;
}

/** What can happen to a group with a witness in `sick-member.ts`. */
export const SICKNESSES = [
  'slow-link',
  'slow-disk',
  'lossy-follower',
  'saturated',
  'lossy-leader',
  'sole-power-loss',
] as const;

/** Everything one seed decides before its first event. */
export interface Scenario {
  readonly seed: number;
  readonly nodeCount: number;
  /** Node ids are consecutive from here, so that several groups in one world do not collide. */
  readonly firstNodeId: number;
  /** The group starts with its first node, and an operator adds and removes the others. */
  readonly changesReplicas: boolean;
  /**
   * Set if the replicas are a master and its slave: whether promotions lose applied entries. Those
   * of a synchronous pair may, unless the master has confirmed them.
   */
  readonly pair?: 'lossless' | 'lossy' | 'synchronous';
  /** Set if the two replicas get a witness: with random faults, or one member down at a time. */
  readonly witness?: 'faults' | 'one-down';
  /** Set in the `recovery` workload, in which further machines join the `nodeCount` founders. */
  readonly recoveries?: { readonly hasWitness: boolean };
  /** Set in the `failover` workload, in which the replicas exchange reports all the time. */
  readonly checksFailover?: boolean;
  readonly scale: 'tiny' | 'default';
  readonly core: Partial<RaftCoreConfig>;
  readonly driver: Partial<RaftDriverConfig>;
  readonly network: NetworkTimes;
  readonly disk: DiskTimes;
  readonly flushDiskType: 'SYNC_FLUSH' | 'ASYNC_FLUSH';
  /**
   * With ASYNC_FLUSH, how many machines may be missing acknowledged writes at the same time. With
   * `minority`, nothing is ever lost: a power loss that would exceed it becomes a process kill.
   */
  readonly logUnverified: 'minority' | 'any';
  readonly flushIntervalMs: number;
  readonly flushBytes: number;
  readonly segmentSizeBytes: number;
  readonly cacheBytes: number;
  readonly faults: readonly FaultKind[];
  readonly lastingFault?: LastingFaultPlan;
  readonly sickness?: (typeof SICKNESSES)[number];
  /** No fault justifies a leader change. */
  readonly leaderStays: boolean;
  /** Mean pause between two faults. */
  readonly faultEveryMs: number;
  /** The longest duration of a fault: a partition, pause, stall or downtime. */
  readonly faultLengthMaxMs: number;
  /** The probability of a fault on a newly elected leader. */
  readonly newLeaderFaultProbability: number;
  /** The longest time from the election to that fault. */
  readonly newLeaderFaultWithinMs: number;
  /** The probability of a fault on the voter or candidate right after a vote. */
  readonly voteFaultProbability?: number;
  /** Length of the phase with faults. */
  readonly safetyMs: number;
  /** Once healed, the group must agree within this time. */
  readonly livenessMs: number;
  readonly clients: number;
  /** Mean pause of one client between two bursts. */
  readonly thinkMs: number;
  readonly burstMax: number;
  readonly recordBytesMax: number;
  readonly checkpointProbability: number;
  readonly compactEveryMs: number;
  /** The minimum age of a log segment before it is deleted. */
  readonly retentionMs?: number;
  /** Each log is compacted independently, so lagging followers need a snapshot (R14, R15). */
  readonly ownRetention: boolean;
  readonly readProbability: number;
  /** The largest initial offset of a wall clock, in either direction. */
  readonly wallSkewMaxMs: number;
  /** The possible sizes of a wall clock jump. */
  readonly wallJumpsMs: readonly number[];
}

/** The first witness, and the one that replaces it. */
export const WITNESS_IDS: readonly number[] = [2, 3];

/** Whether the scenario damages log files. */
export function damagesLogs({ faults }: Scenario): boolean {
  return damageFaultKinds.some((kind) => faults.includes(kind));
}

/** Whether a promotion may lose entries that the master has applied. */
export function losesEntries({ pair }: Scenario): boolean {
  return pair === 'lossy' || pair === 'synchronous';
}

/** Ids of all nodes, ascending. */
export function nodeIds({ firstNodeId, nodeCount }: Scenario): number[] {
  return Array.from({ length: nodeCount }, (_, i) => firstNodeId + i);
}

/**
 * A tenth of all seeds: many leaders fail right after their election, while entries are replicated
 * one at a time over lossy links. Long runs of partly replicated terms test the commit rule (figure
 * 8 of the Raft paper).
 */
function contested(scenario: Scenario, unitMs: number, random: Prng): Scenario {
  return {
    ...scenario,
    nodeCount: 5,
    core: { ...scenario.core, maxAppendBytes: 1, maxInflightAppends: 1, maxUncommittedBytes: 8192 },
    network: {
      ...scenario.network,
      latencyMinMs: unitMs * 0.005,
      latencyMeanMs: unitMs * random.pick([0.005, 0.02]),
      loss: random.pick([0.2, 0.3, 0.4]),
    },
    newLeaderFaultProbability: 0.9,
    newLeaderFaultWithinMs: unitMs * random.pick([0.1, 0.3]),
    faults: ['reset'],
    faultEveryMs: unitMs * 8,
    faultLengthMaxMs: unitMs * random.pick([3, 6, 10]),
    safetyMs: unitMs * 60,
    thinkMs: unitMs * 0.05,
  };
}

/**
 * A twentieth of all seeds: saturated links, messages that take several election timeouts to
 * transmit, and clock faults. The first leader must stay (R17, R29).
 */
function narrow(scenario: Scenario, unitMs: number, random: Prng): Scenario {
  const { leaseMs } = scenario.core;
  // Heartbeats alone take a fifth of the slowest link.
  const bytesPerMs = (6_000 / unitMs) * random.pick([1, 1, 10]);
  const recordBytesMax = Math.round(bytesPerMs * unitMs * random.pick([0.2, 1, 5]));
  return {
    ...scenario,
    leaderStays: true,
    core: {
      ...scenario.core,
      minInflightBytes: Math.round((bytesPerMs * leaseMs!) / 8),
      maxInflightBytes: 1_048_576,
      maxUncommittedBytes: 1_048_576,
    },
    driver: {
      ...scenario.driver,
      maxQueuedProposalBytes: 4_194_304,
      maxUncommittedBytes: 4_194_304,
    },
    network: {
      ...scenario.network,
      latencyMeanMs: unitMs * 0.005,
      loss: 0,
      duplicates: 0,
      reorders: false,
      bytesPerMs,
    },
    faults: ['wall-jump', ...clockFaultKinds, ...stableLeaderFaultKinds],
    newLeaderFaultProbability: 0,
    thinkMs: unitMs * 0.3,
    recordBytesMax,
    readProbability: 0.1,
  };
}

/** Draws a scenario. A seed keeps its scenario as long as this function is unchanged. */
export function drawScenario(seed: number, random: Prng): Scenario {
  const tiny = random.withProbability(0.75);
  const isContested = random.withProbability(0.1);
  // Times of the algorithm, in units of the smallest election timeout.
  const unitMs = tiny ? random.integer(100, 200) : 1000;
  const heartbeatIntervalMs = unitMs / 10;
  const leaseMs = unitMs * 0.9;
  const more = random.fork('more');
  const power = random.fork('power');
  const retention = random.fork('retention');
  const syncs = random.fork('failed syncs');
  const copies = random.fork('old copies');
  const clocks = random.fork('clocks');
  const links = random.fork('links');
  const deferral = random.fork('deferral');
  // A fifth of the other seeds. No regression seed ends with these digits.
  const ownRetention = !isContested && (seed % 10 === 2 || seed % 10 === 9);
  const flushDiskType = more.withProbability(0.15) ? 'ASYNC_FLUSH' : 'SYNC_FLUSH';
  const faults = [
    ...faultKinds.filter(() => random.withProbability(0.5)),
    ...diskFaultKinds.filter(() => more.withProbability(0.2)),
    ...failedSyncKinds.filter(() => syncs.withProbability(0.4)),
    ...copyFaultKinds.filter(() => flushDiskType === 'SYNC_FLUSH' && copies.withProbability(0.2)),
    ...flushFaultKinds.filter(() => flushDiskType === 'ASYNC_FLUSH' && power.withProbability(0.6)),
    ...stateFaultKinds.filter(() => ownRetention && retention.withProbability(0.4)),
    ...clockFaultKinds.filter(() => clocks.withProbability(0.3)),
    ...linkFaultKinds.filter(() => links.withProbability(0.3)),
  ];
  const proposalTimeoutMs = unitMs * random.pick([3, 10, 20]);
  const network = drawNetwork(unitMs, random);
  // 1 sends each entry in its own request. Catching up is then slow, so the backlog must be small.
  const maxAppendBytes = random.pick([1, 1, 2048, 65_536]);
  const recordBytesMax = random.pick([16, 200, 2000]);
  const scenario: Scenario = {
    seed,
    nodeCount: random.pick([3, 3, 3, 5, 5]),
    firstNodeId: 0,
    changesReplicas: false,
    scale: tiny ? 'tiny' : 'default',
    core: {
      minElectionTimeoutMs: unitMs,
      maxElectionTimeoutMs: unitMs * 2,
      minFirstElectionTimeoutMs: unitMs * 0.15,
      maxFirstElectionTimeoutMs: unitMs * 0.45,
      startWindowMs: unitMs * 3,
      heartbeatIntervalMs,
      leaseMs,
      maxPeerLostJitterMs: unitMs * 0.05,
      minPreVoteRetryMs: unitMs * 0.05,
      maxPreVoteRetryMs: unitMs * 0.1,
      preVoteRetryWindowMs: unitMs * 1.5,
      maxFollowerLagMs: unitMs * 1.5,
      maxProbationMs: unitMs * 12,
      // Each reordered request is rejected and resent, so a wide window would cause a retry storm.
      maxInflightAppends: network.reorders ? random.pick([1, 2, 4]) : random.pick([1, 2, 4, 256]),
      maxAppendBytes,
      maxInflightBytes: random.pick([65_536, 131_072]),
      maxReplicationDelayMs: deferral.pick([0, 20, 20, 100]),
      maxUncommittedBytes: maxAppendBytes === 1 ? 8192 : random.pick([8192, 1_048_576]),
    },
    driver: {
      tickMs: Math.max(2, Math.round(unitMs / random.pick([20, 40]))),
      maxUnsyncedEntries: random.pick([1, 1, 2, 4]),
      maxBatchBytes: random.pick([512, 4096, 65_536]),
      maxBatchRecords: random.pick([2, 64, 1024]),
      maxQueuedProposals: random.pick([8, 1000]),
      maxQueuedProposalBytes: random.pick([2048, 1_048_576]),
      maxUncommittedBytes: random.pick([16_384, 1_048_576]),
      maxPendingWithoutQuorum: random.pick([4, 1000]),
      applySliceBytes: random.pick([512, 65_536]),
      proposalTimeoutMs,
      // With ASYNC, the value workload observes early acknowledgments but still waits for the
      // commit.
      brokerRole: seed % 2 === 0 ? 'SYNC_DOUBLE_WRITE' : 'ASYNC',
      maxAsyncLagMs: unitMs * (seed % 4 === 1 ? 0.3 : 3),
    },
    network,
    disk: drawDisk(unitMs, random),
    flushDiskType,
    ...drawFlush(flushDiskType, power),
    segmentSizeBytes: random.pick([6, 20, 100]) * Math.max(600, recordBytesMax),
    cacheBytes: random.pick([1024, 65_536]),
    faults,
    leaderStays: false,
    faultEveryMs: unitMs * random.pick([1, 3, 8]),
    faultLengthMaxMs: unitMs * random.pick([1, 4, 10]),
    newLeaderFaultProbability:
      faults.length > 0 && random.withProbability(0.3) ? random.pick([0.3, 0.9]) : 0,
    newLeaderFaultWithinMs: unitMs * random.pick([0.02, 0.1, 0.5]),
    safetyMs: unitMs * random.pick([20, 40, 60]),
    // Small requests make catching up slow.
    livenessMs: unitMs * (maxAppendBytes <= 2048 ? 120 : 60) + proposalTimeoutMs,
    clients: random.integer(1, 4),
    thinkMs: unitMs * random.pick([0.05, 0.2, 1]),
    burstMax: random.pick([1, 3, 12]),
    recordBytesMax,
    checkpointProbability: random.pick([0, 0.02, 0.3]),
    compactEveryMs: random.withProbability(0.5) ? unitMs * 4 : Infinity,
    ownRetention: false,
    readProbability: random.pick([0, 0.2, 0.6]),
    wallSkewMaxMs: 5_000,
    wallJumpsMs: [-3_600_000, 3_600_000, 1_000],
  };
  if (!isContested && links.withProbability(0.06)) return narrow(scenario, unitMs, links);
  if (ownRetention) return withOwnRetention(scenario, unitMs, retention);
  return isContested ? contested(scenario, unitMs, random) : scenario;
}

/**
 * Adapts a scenario to membership changes. The group sometimes has only one or two replicas and
 * cannot tolerate data loss, so only the operator removes disks.
 */
export function withReplicaChanges(scenario: Scenario): Scenario {
  const forgets: readonly FaultKind[] = [...copyFaultKinds, ...flushFaultKinds, ...stateFaultKinds];
  const unitMs = scenario.core.minElectionTimeoutMs!;
  const { network } = scenario;
  return {
    ...scenario,
    changesReplicas: true,
    nodeCount: 7,
    flushDiskType: 'SYNC_FLUSH',
    faults: scenario.faults.filter((kind) => !forgets.includes(kind)),
    leaderStays: false,
    compactEveryMs: scenario.ownRetention ? scenario.compactEveryMs : Infinity,
    // Milder faults, so that most changes complete during the fault phase.
    network: { ...network, loss: Math.min(network.loss, 0.05), bytesPerMs: Infinity },
    core: { ...scenario.core, maxAppendBytes: Math.max(scenario.core.maxAppendBytes!, 2048) },
    recordBytesMax: Math.min(scenario.recordBytesMax, 2000),
    thinkMs: Math.max(scenario.thinkMs, unitMs / 2),
    newLeaderFaultProbability: Math.min(scenario.newLeaderFaultProbability, 0.3),
    faultLengthMaxMs: Math.min(scenario.faultLengthMaxMs, unitMs * 4),
    safetyMs: unitMs * 120,
    livenessMs: scenario.livenessMs * 4,
  };
}

/** Short logs and frequent checkpoints, so that logs are compacted often. */
function withOwnRetention(scenario: Scenario, unitMs: number, random: Prng): Scenario {
  return {
    ...scenario,
    ownRetention: true,
    compactEveryMs: unitMs * random.pick([0.5, 1, 4]),
    checkpointProbability: random.pick([0.1, 0.3]),
    segmentSizeBytes: random.pick([2, 6]) * Math.max(600, scenario.recordBytesMax),
  };
}

function drawFlush(
  flushDiskType: Scenario['flushDiskType'],
  random: Prng,
): Pick<Scenario, 'logUnverified' | 'flushIntervalMs' | 'flushBytes'> {
  const logUnverified = random.withProbability(0.4) ? 'any' : 'minority';
  if (flushDiskType === 'SYNC_FLUSH')
    return { logUnverified, flushIntervalMs: 200, flushBytes: 4096 };
  const flushIntervalMs = random.pick([20, 200, 2000]);
  return { logUnverified, flushIntervalMs, flushBytes: random.pick([4096, 65_536]) };
}

function drawNetwork(unitMs: number, random: Prng): NetworkTimes {
  const datagrams = random.withProbability(0.3);
  return {
    latencyMinMs: unitMs * random.pick([0.0002, 0.002, 0.02]),
    latencyMeanMs: unitMs * random.pick([0.0005, 0.005, 0.03]),
    loss: random.pick([0, 0, 0.01, 0.1]),
    duplicates: datagrams ? random.pick([0.01, 0.2]) : 0,
    reorders: datagrams,
    reconnectMs: unitMs * random.pick([0.02, 0.1]),
    bytesPerMs: Infinity,
  };
}

function drawDisk(unitMs: number, random: Prng): DiskTimes {
  const slow = random.pick([0.1, 1, 3]);
  return {
    writeMinMs: unitMs * 0.0001,
    writeMaxMs: unitMs * 0.002 * slow,
    syncMinMs: unitMs * 0.001,
    syncMaxMs: unitMs * 0.01 * slow,
  };
}
