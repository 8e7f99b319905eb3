import { type Prng } from '@raftmq/base';
import { type RaftCoreConfig, type RaftDriverConfig } from '@raftmq/raft';
import { type DiskTimes } from '../disk.js';
import { type NetworkTimes } from '../network.js';

/** Kinds of faults; each seed has some of them switched on. */
const faultKinds = [
  'kill',
  'power-cut',
  'power-cut-all',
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

/** Drawn apart from the others, so that seeds of before keep what they had. */
const diskFaultKinds = ['write-error', 'disk-full', 'slow-sync'] as const;
/** A sync fails where it hurts, the process goes on with what the kernel shows, and then the power goes. */
const failedSyncKinds = ['failed-sync-then-power-cut'] as const;
/** Somebody puts an old copy of a data directory in its place. Drawn with SYNC_FLUSH. */
const copyFaultKinds = ['old-copy'] as const;
/** The schedule that ASYNC_FLUSH has to fear: drawn where it is on. */
const flushFaultKinds = ['power-cut-behind'] as const;
/** Drawn where logs lose their beginning, each at its own time. */
const stateFaultKinds = ['lose-state'] as const;
const clockFaultKinds = ['clock-glitch', 'clock-drift'] as const;
const linkFaultKinds = ['narrow-link'] as const;
/** Drawn where the leader has to stay: it can do without one follower. */
const stableLeaderFaultKinds = ['stall-follower'] as const;
export type FaultKind =
  // Only where a seed aims at it.
  | 'bit-rot'
  | (typeof faultKinds)[number]
  | (typeof diskFaultKinds)[number]
  | (typeof failedSyncKinds)[number]
  | (typeof copyFaultKinds)[number]
  | (typeof flushFaultKinds)[number]
  | (typeof stateFaultKinds)[number]
  | (typeof clockFaultKinds)[number]
  | (typeof linkFaultKinds)[number]
  | (typeof stableLeaderFaultKinds)[number];

/** Everything one seed decides before its first event. */
export interface Scenario {
  readonly seed: number;
  readonly nodeCount: number;
  /** Others follow it: nodes of several groups in one world have different ids. */
  readonly firstNodeId: number;
  /** The group begins with its first node, and an operator brings the others in and out. */
  readonly changesReplicas: boolean;
  readonly scale: 'tiny' | 'default';
  readonly core: Partial<RaftCoreConfig>;
  readonly driver: Partial<RaftDriverConfig>;
  readonly network: NetworkTimes;
  readonly disk: DiskTimes;
  readonly flushDiskType: 'SYNC_FLUSH' | 'ASYNC_FLUSH';
  /**
   * With ASYNC_FLUSH, how many machines may be without what they had acknowledged at any one time: as long as it is a
   * minority, nothing is ever lost. A machine that would be one too many keeps its power, and only its process dies.
   */
  readonly logUnverified: 'minority' | 'any';
  readonly flushIntervalMs: number;
  readonly flushBytes: number;
  readonly segmentSizeBytes: number;
  readonly cacheBytes: number;
  readonly faults: readonly FaultKind[];
  /** Nothing happens that may cost a leader its place. */
  readonly leaderStays: boolean;
  /** Mean pause between two faults. */
  readonly faultEveryMs: number;
  /** How long faults last at most: cuts, pauses, stalls, downtime. */
  readonly faultLengthMaxMs: number;
  /** Share of new leaders that are struck within moments of their election. */
  readonly newLeaderFaultProbability: number;
  /** Longest time a new leader has before it is struck. */
  readonly newLeaderFaultWithinMs: number;
  /** Share of the votes right after which voter or candidate is struck. */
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
  /** Files of the log go only when they are this old. */
  readonly retentionMs?: number;
  /** Each log loses its beginning by itself, whatever others lack: those get a state instead (R14, R15). */
  readonly ownRetention: boolean;
  readonly readProbability: number;
  /** What the wall clocks of two machines are apart at most, divided by two. */
  readonly wallSkewMaxMs: number;
  /** What a jump of a wall clock may be. */
  readonly wallJumpsMs: readonly number[];
}

/** Ids of all nodes, ascending. */
export function nodeIds({ firstNodeId, nodeCount }: Scenario): number[] {
  return Array.from({ length: nodeCount }, (_, i) => firstNodeId + i);
}

/**
 * A tenth of all seeds: leaders that are struck right after their election, by the handful, while entries travel one by
 * one and get lost. Long histories of half-replicated terms are where commit rules are put to the test (figure 8 of the
 * Raft paper).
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
 * A twentieth of all seeds: links that carry less than clients send, with messages that fill them for a multiple of the
 * election timeout, and clocks that go wrong. The first leader has to stay (R17, R29).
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
      maxUncommittedProposalBytes: 4_194_304,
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

/** Draws a scenario. The same seed gives the same scenario for as long as this function stays as it is. */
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
  // A fifth of the others; no seed that is run for ever ends with these.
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
  // 1 makes every entry a request of its own, and catching up slow: then little may pile up.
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
      // Every reordered request is refused and sent again: a wide window would make a storm of it.
      maxInflightAppends: network.reorders ? random.pick([1, 2, 4]) : random.pick([1, 2, 4, 256]),
      maxAppendBytes,
      maxInflightBytes: random.pick([65_536, 131_072]),
      maxUncommittedBytes: maxAppendBytes === 1 ? 8192 : random.pick([8192, 1_048_576]),
    },
    driver: {
      tickMs: Math.max(2, Math.round(unitMs / random.pick([20, 40]))),
      stallMs: leaseMs,
      maxUnsyncedEntries: random.pick([1, 1, 2, 4]),
      maxBatchBytes: random.pick([512, 4096, 65_536]),
      maxBatchRecords: random.pick([2, 64, 1024]),
      maxQueuedProposals: random.pick([8, 1000]),
      maxQueuedProposalBytes: random.pick([2048, 1_048_576]),
      maxUncommittedProposalBytes: random.pick([16_384, 1_048_576]),
      maxPendingWithoutQuorum: random.pick([4, 1000]),
      applySliceBytes: random.pick([512, 65_536]),
      proposalTimeoutMs,
      // Values hear of their early acknowledgement, and wait for the commit all the same.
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
 * The same machines and troubles for a group whose replicas change. It is a group of one or two at times, which cannot be
 * promised anything when a machine forgets: only the operator takes disks away.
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
    // Milder, so that most changes are made while faults still come.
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

/** Short logs, and states that are saved often enough for them to lose their beginning. */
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
