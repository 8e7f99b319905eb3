/*
 * Decides what an operator must do for a broker group without a leader (ADR 0109). Brokers, tools and
 * the simulator call this one pure function, and `recovery-advice.ts` puts its result into words.
 *
 * Invariants, which the simulator's `recovery` workload checks:
 * - There is no recovery while a member has a leader, can elect one, or runs unseen.
 * - A recovery continues with the most up-to-date log that can be served.
 * - A recovery is lossless only if the reports prove it.
 */
import { type MemberReport } from './member-report.js';

/**
 * What a broker group needs:
 *
 * - `led`: nothing, because it has a leader.
 * - `electing`: nothing, because the members that run can elect one.
 * - `disconnected`: a connection to members that may run.
 * - `wait`: members that are down. If they never return, it needs the recovery of the plan.
 * - `promote`: its master, or else the promotion of its slave.
 * - `repair`: the repair of a damaged log, for which all members run.
 * - `recover`: the recovery of the plan, because no member that is down could help.
 * - `no-data`: a member that no report names, or a backup, because none that runs can serve data.
 */
export type RecoveryVerdict =
  'led' | 'electing' | 'disconnected' | 'wait' | 'promote' | 'repair' | 'recover' | 'no-data';

/** How a broker group continues with the members that run. */
export interface Recovery {
  /** Differs if a log has changed, or a member has stopped or returned. */
  readonly id: string;
  /** The replica whose log continues. */
  readonly leaderId: number;
  /** The other replicas that stay. Each votes again when it has that log. */
  readonly followerIds: readonly number[];
  /** The other replica of a master-slave pair, which stays even if it is down; -1 = none. */
  readonly slaveId: number;
  /** The witness, if it stays; otherwise -1. */
  readonly witnessId: number;
  /** The members that are removed, and whose node IDs cannot be used again. */
  readonly excludedIds: readonly number[];
  /** The last entry of the log that continues. */
  readonly lastIndex: number;
  /** That log has every message that was acknowledged until then, in Unix milliseconds. */
  readonly lastStoredAtMs: number;
  /** Whether that log has every acknowledged message. Otherwise, later ones may be lost. */
  readonly isLossless: boolean;
  /** The replicas that have later entries but cannot serve them, and set their data aside. */
  readonly discardedIds: readonly number[];
  /** The number of archive files with older messages, if every replica that runs lacks some. */
  readonly missingArchiveFiles: number;
}

/** The result of {@link planRecovery}. */
export interface RecoveryPlan {
  /** What the broker group needs. */
  readonly verdict: RecoveryVerdict;
  /**
   * The members that the verdict is about: the leader; or those to connect, start or repair; or, with
   * `no-data`, those whose state is ahead of their log; or, with `electing`, those whose disk hangs or
   * is full.
   */
  readonly memberIds: readonly number[];
  /** Present with `recover`, and with `wait` if a replica that runs has data; otherwise null. */
  readonly recovery: Recovery | null;
}

/**
 * Turns the reports of the members of one broker group into a plan.
 * @param all at most one report per member
 * @param seenIds members that may run even without a report, such as those that a NameServer lists
 */
export function planRecovery(
  all: readonly MemberReport[],
  seenIds: readonly number[] = [],
): RecoveryPlan {
  const logs = all.filter(({ isWitness }) => !isWitness).sort(byCompleteness);
  // An empty replica knows only the members in its settings.
  const group = logs.find(({ voters }) => voters.length > 0);
  const isCurrent = (id: number): boolean => group?.removedIds.includes(id) !== true;
  const reports = all.filter(({ nodeId }) => isCurrent(nodeId));
  const led = reports.find(({ leaderId }) => leaderId >= 0 && isCurrent(leaderId));
  if (led !== undefined) return plan('led', [led.leaderId]);
  if (reports.some((one) => canBeElected(one, reports)))
    return plan('electing', idsOf(reports.filter((one) => one.isDiskHanging || one.isDiskFull)));

  const memberIds = group === undefined ? [] : membersOf(group);
  const running = reports.filter(({ nodeId }) => memberIds.includes(nodeId));
  const replicas = logs.filter((one) => running.includes(one));
  const leader = replicas.find((one) => canLead(one, replicas));
  const hub = leader ?? group;
  const unseenIds = [...seenIds, ...reports.flatMap(({ connectedIds }) => connectedIds)].filter(
    (id) => isCurrent(id) && !reports.some(({ nodeId }) => nodeId === id),
  );
  const apart = running.filter((one) => !areConnected(one, hub!) && !isAwaitingMaster(one, hub!));
  const disconnectedIds = [...unseenIds, ...apart.map(({ nodeId }) => nodeId)];
  if (disconnectedIds.length > 0) return plan('disconnected', disconnectedIds);

  const downIds = memberIds.filter((id) => !running.some(({ nodeId }) => nodeId === id));
  const damaged = replicas.filter(({ isDamaged }) => isDamaged);
  if (downIds.length === 0 && damaged.length > 0) return plan('repair', idsOf(damaged));
  if (leader === undefined) {
    if (downIds.length > 0) return plan('wait', downIds);
    const ahead = replicas.filter(({ stateIndex, lastIndex }) => stateIndex > lastIndex);
    return plan('no-data', idsOf(ahead));
  }
  if (isPromotable(leader)) return plan('promote', leader.voters);
  const recovery = recoveryOf(leader, replicas, running);
  const awaitedIds = awaitedOf(downIds, leader, running);
  return plan(awaitedIds.length > 0 ? 'wait' : 'recover', awaitedIds, recovery);
}

function plan(
  verdict: RecoveryVerdict,
  ids: readonly number[] = [],
  recovery: Recovery | null = null,
): RecoveryPlan {
  return { verdict, memberIds: ascending(ids), recovery };
}

/** As in an election, and then the replica that needs the least repair. */
function byCompleteness(a: MemberReport, b: MemberReport): number {
  const flawsOf = (one: MemberReport): number[] => [
    Number(one.isDamaged),
    Number(one.stateIndex < 0),
    one.missingArchiveFiles,
    ['none', 'log-unverified', 'lost-disk'].indexOf(one.recovery),
    Number(one.slaveId === one.nodeId),
    one.nodeId,
  ];
  const others = flawsOf(b);
  const flaw = flawsOf(a).reduce((found, value, at) => found || value - others[at]!, 0);
  return b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex || flaw;
}

function covers(log: MemberReport, lastTerm: number, lastIndex: number): boolean {
  return log.lastTerm === lastTerm ? log.lastIndex >= lastIndex : log.lastTerm > lastTerm;
}

/** The replicas and the witness, according to one report. */
export function membersOf({ voters, learners, slaveId, witnessId }: MemberReport): number[] {
  return [...voters, ...learners, slaveId, witnessId].filter((id) => id >= 0);
}

/** The members that vote, according to one report. */
export function electorsOf({ voters, witnessId, isWitnessVoter }: MemberReport): readonly number[] {
  return isWitnessVoter ? [...voters, witnessId] : voters;
}

function areConnected(a: MemberReport, b: MemberReport): boolean {
  return a === b || (a.connectedIds.includes(b.nodeId) && b.connectedIds.includes(a.nodeId));
}

/** An empty replica of a pair connects only to a master that leads. */
function isAwaitingMaster(one: MemberReport, hub: MemberReport): boolean {
  return hub.slaveId >= 0 && one.lastIndex === 0;
}

/** Whether Raft's own rules elect the candidate (R05, R22, R23 and W5). */
function canBeElected(candidate: MemberReport, reports: readonly MemberReport[]): boolean {
  const { nodeId, voters, isHeld, lastIndex, stateIndex } = candidate;
  if (!voters.includes(nodeId) || isHeld || stateIndex > lastIndex) return false;
  const electors = electorsOf(candidate);
  const granting = reports.filter(
    (one) =>
      electors.includes(one.nodeId) && areConnected(one, candidate) && grants(one, candidate),
  );
  const verified = granting.filter((one) => vouchesFor(one, candidate));
  const wins = 2 * verified.length > electors.length || granting.length === electors.length;
  return wins && granting.includes(candidate);
}

function grants(voter: MemberReport, candidate: MemberReport): boolean {
  if (voter.isWitness) return true;
  const votes = voter.recovery !== 'lost-disk' && !voter.isDamaged;
  return votes && covers(candidate, voter.lastTerm, voter.lastIndex);
}

/** Whether the vote counts without those of all other members. */
export function vouchesFor(voter: MemberReport, candidate: MemberReport): boolean {
  const { recovery, isWitness, markTerm, markIndex, soleId } = voter;
  if (recovery !== 'none' || !isWitness) return recovery === 'none';
  if (soleId < 0) return covers(candidate, markTerm, markIndex);
  const isSole = candidate.nodeId === soleId && candidate.recovery === 'none';
  return isSole || candidate.lastTerm > markTerm;
}

/** A replica without state leads only until another one has its log, and then takes that one's state. */
function canLead(one: MemberReport, replicas: readonly MemberReport[]): boolean {
  const hasState = ({ stateIndex, lastIndex }: MemberReport): boolean =>
    stateIndex >= 0 && stateIndex <= lastIndex;
  if (one.lastIndex === 0 || one.stateIndex > one.lastIndex) return false;
  const follows = (other: MemberReport): boolean =>
    other.lastTerm === one.lastTerm && other.lastIndex + 1 >= one.firstIndex;
  return hasState(one) || replicas.some((other) => hasState(other) && follows(other));
}

function isPromotable({ nodeId, slaveId, recovery, isDamaged, stateIndex }: MemberReport): boolean {
  return nodeId === slaveId && recovery !== 'lost-disk' && !isDamaged && stateIndex >= 0;
}

/** The members that are down, and may have later entries or complete a majority. */
function awaitedOf(
  downIds: readonly number[],
  leader: MemberReport,
  running: readonly MemberReport[],
): readonly number[] {
  const witness = running.find(({ isWitness }) => isWitness);
  if (witness !== undefined && downIds.includes(witness.soleId)) return [witness.soleId];
  const isReplicaDown = downIds.some((id) => id !== leader.witnessId);
  const mayVote = running.some(({ recovery }) => recovery !== 'lost-disk');
  return isReplicaDown || (leader.isWitnessVoter && mayVote) ? downIds : [];
}

function recoveryOf(
  leader: MemberReport,
  replicas: readonly MemberReport[],
  running: readonly MemberReport[],
): Recovery {
  const { nodeId: leaderId, lastIndex, lastStoredAtMs } = leader;
  const memberIds = ascending([...membersOf(leader), ...idsOf(replicas)]);
  const pair = leader.slaveId < 0 ? [] : [leader.slaveId, ...leader.voters];
  const slaveId = pair.find((id) => id !== leaderId) ?? -1;
  const followerIds = slaveId < 0 ? idsOf(replicas.filter((one) => one !== leader)) : [];
  // A witness serves exactly two replicas.
  const witnessId = followerIds.length === 1 ? leader.witnessId : -1;
  const keptIds = [leaderId, slaveId, witnessId, ...followerIds];
  const excludedIds = memberIds.filter((id) => !keptIds.includes(id));
  const later = replicas.filter((one) => !covers(leader, one.lastTerm, one.lastIndex));
  const isLossless = later.length === 0 && provesNoLoss(leader, running);
  // After an interrupted recovery, an excluded leader may keep appending to a log that is discarded.
  const ends = replicas.map(({ nodeId, leaderId: followedId, ...log }) =>
    followedId < 0 ? `${nodeId}:${log.lastIndex}@${log.lastTerm}` : `${nodeId}`,
  );
  return {
    id: `leader=${leaderId} logs=${ends.sort().join()} excluded=${excludedIds.join()}`,
    leaderId,
    followerIds,
    slaveId,
    witnessId,
    excludedIds,
    lastIndex,
    lastStoredAtMs,
    isLossless,
    discardedIds: idsOf(later),
    missingArchiveFiles: Math.min(...replicas.map((one) => one.missingArchiveFiles)),
  };
}

/**
 * Every commit needed a majority, so one intact member of each majority must vouch for the log. A
 * member that was being added may have completed a majority that this log does not know.
 */
function provesNoLoss(leader: MemberReport, running: readonly MemberReport[]): boolean {
  const isGrowing = membersOf(leader).length > electorsOf(leader).length;
  if (isGrowing || leader.isDamaged || running.some((one) => one.acknowledgesEarly)) return false;
  const electors = electorsOf(leader);
  const intact = running.filter(
    (one) => electors.includes(one.nodeId) && !one.isDamaged && vouchesFor(one, leader),
  );
  return 2 * intact.length >= electors.length;
}

function idsOf(reports: readonly MemberReport[]): number[] {
  return ascending(reports.map(({ nodeId }) => nodeId));
}

function ascending(ids: readonly number[]): number[] {
  return [...new Set(ids)].sort((a, b) => a - b);
}
