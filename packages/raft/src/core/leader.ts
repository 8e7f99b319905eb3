import { assert } from '@raftmq/base';
import { chooseSpares, deferralEndMs } from './deferral.js';
import { type Entry } from './entry.js';
import { LeaderState } from './leader-state.js';
import { majority, quorumValue } from './quorum.js';
import { continueAdmission } from './recovery.js';
import { changeMembers, maybePromoteLearner, maybePromoteWitness, refusalOf } from './changes.js';
import {
  countProposal,
  markSoleIfDue,
  onFollowerAdvanced,
  onFollowerProgress,
  sendToWitness,
  soleDeadlineMs,
  startWitnessAdmission,
  stepDown,
  tickMarks,
  witnessMatchIndex,
} from './marks.js';
import { appendNoop, appendOwn } from './own-entries.js';
import {
  nextIndexAfterRejection,
  replicateTo,
  sendDeferred,
  sendHeartbeat,
} from './replication.js';
import { type Replica } from './replica.js';
import { abortTransfer, continueTransfer } from './transfer.js';
import {
  type AppendResponse,
  type MemberChange,
  type NodeId,
  type WitnessResponse,
} from './types.js';

/**
 * Takes office and appends a no-op, whose commit also commits all earlier entries (R06).
 * @param byAll whether the election needed votes from replicas with unverified logs; this replica's
 *   log then becomes authoritative (R23)
 */
export function becomeLeader(replica: Replica, byAll: boolean): void {
  const { log, nowMs, config } = replica;
  const noopIndex = log.lastIndex + 1;
  replica.setRole('leader', replica.id);
  // The election verified this log: no voter has an acknowledged entry that it lacks.
  if (replica.logUnverified) replica.endRecovery();
  replica.leader = new LeaderState(
    replica.members,
    replica.id,
    noopIndex,
    log.endPosition,
    nowMs,
    config,
    byAll,
  );
  replica.leader.trackWitness(replica.witness, replica.replicaHeardMs, replica);
  appendNoop(replica, replica.leader);
  sendToWitness(replica, replica.leader);
  markSoleIfDue(replica, replica.leader);
}

/** Appends the next entry. The driver must have checked `canPropose` in the same turn. */
export function onPropose(replica: Replica, leader: LeaderState, entry: Entry): void {
  assert(leader.transferTarget === null, 'no proposals during a transfer');
  assert(entry.term === replica.term, 'a proposal is sealed in the current term');
  assert(entry.index === replica.log.lastIndex + 1, 'a proposal is sealed for the next index');
  assert(
    entry.storeTimestampMs >= replica.log.lastStoreTimestampMs,
    'store timestamps never go back',
  );
  countProposal(replica, leader, entry.frame.length);
  appendOwn(replica, leader, entry);
}

/**
 * Sends heartbeats and deferred entries, and checks the transfer deadline. The step has already
 * checked the lease.
 */
export function tickLeader(replica: Replica, leader: LeaderState): void {
  if (leader.transferTarget !== null && replica.nowMs >= leader.transferDeadlineMs) {
    abortTransfer(leader);
  }
  sendDeferred(replica, leader, replica.nowMs);
  tickMarks(replica, leader);
  if (replica.leader === null) return;
  if (replica.nowMs >= leader.heartbeatDueMs) heartbeatAll(replica, leader);
}

/** Returns the next heartbeat, or the end of a deferral, a transfer or the lease if earlier. */
export function leaderDeadlineMs(replica: Replica, leader: LeaderState): number {
  const leaseEndMs = quorumContactMs(replica, leader, replica.nowMs) + replica.config.leaseMs;
  let dueMs = Math.min(leader.heartbeatDueMs, leaseEndMs, soleDeadlineMs(leader));
  for (const progress of leader.progress)
    dueMs = Math.min(dueMs, deferralEndMs(replica, leader, progress));
  return leader.transferTarget === null ? dueMs : Math.min(dueMs, leader.transferDeadlineMs);
}

/**
 * Returns the start of the leader lease: the latest time such that a majority has responded to
 * requests sent at or after it (R08).
 */
export function quorumContactMs(replica: Replica, leader: LeaderState, nowMs: number): number {
  const { scratch, progress, witness } = leader;
  let at = 0;
  for (let i = 0; i < progress.length; i++) {
    if (!progress[i]!.isVoter) continue;
    scratch[at++] = progress[i]!.countsTowardQuorum ? progress[i]!.contactMs : -Infinity;
  }
  if (witness?.isVoter === true)
    scratch[at++] = witness.countsTowardQuorum ? witness.contactMs : -Infinity;
  scratch[at] = nowMs;
  return quorumValue(scratch);
}

/**
 * Check quorum: steps down if no majority has responded within `leaseMs`, because another leader
 * may be about to be elected (R08).
 */
export function checkQuorum(replica: Replica, leader: LeaderState): void {
  const contactMs = quorumContactMs(replica, leader, replica.nowMs);
  if (replica.nowMs - contactMs >= replica.config.leaseMs) stepDown(replica, leader);
}

export function onAppendResponse(
  replica: Replica,
  leader: LeaderState,
  response: AppendResponse,
): void {
  const progress = leader.progressOf(response.from);
  if (progress === undefined) return;
  // The follower has committed entries that this log lost. It notices that at the last entry (R43).
  if (response.success && response.matchIndex > replica.log.lastIndex)
    return onFollowerConnected(replica, leader, response.from);
  const didCount = progress.countsTowardQuorum;
  progress.updateRecovery(response.recovery, response.recovery === 0 || response.logUnverified);
  progress.responded(Math.min(response.sentAtMs, replica.nowMs), response.readRound);
  progress.link.responded(response.sentBytes, replica.nowMs);
  if (response.success) {
    progress.storeLag.stored(response.matchIndex, replica.nowMs);
    const { inflightBytes } = progress;
    const hasAdvanced = progress.accepted(response.matchIndex, replica.log.firstIndex);
    if (hasAdvanced)
      onFollowerAdvanced(replica, leader, progress, inflightBytes - progress.inflightBytes);
    if (hasAdvanced || progress.countsTowardQuorum !== didCount)
      advanceCommitIndex(replica, leader);
  } else if (!progress.isStaleRejection(response.matchIndex)) {
    progress.rejected(response.matchIndex, nextIndexAfterRejection(replica, response));
  }
  if (!progress.isSpare || progress.deferredBytes === 0) replicateTo(replica, leader, progress);
  onFollowerProgress(replica, leader, progress);
  continueAdmission(replica, leader, progress);
  maybePromoteLearner(replica, leader, progress);
  continueTransfer(replica, leader);
  confirmReads(replica, leader);
}

export function onWitnessResponse(
  replica: Replica,
  leader: LeaderState,
  response: WitnessResponse,
): void {
  if (response.from !== leader.witness?.id) return;
  leader.witness.responded(response);
  leader.witness.link.responded(replica.nowMs);
  advanceCommitIndex(replica, leader);
  startWitnessAdmission(replica, leader);
  maybePromoteWitness(replica, leader);
  confirmReads(replica, leader);
}

/** Handles a flush with ASYNC_FLUSH, which a sole copy needs before it counts (W4). */
export function onFlushed(replica: Replica, leader: LeaderState, throughIndex: number): void {
  if (leader.witness === null) return;
  leader.witness.flushedIndex = throughIndex;
  advanceCommitIndex(replica, leader);
  confirmReads(replica, leader);
}

/** Handles the leader's own fsync. Only now does its copy count toward the quorum (R18). */
export function onOwnSync(replica: Replica, leader: LeaderState): void {
  leader.storeLag.stored(replica.durableIndex, replica.nowMs);
  advanceCommitIndex(replica, leader);
  if (replica.slave !== null)
    for (const progress of leader.progress) replicateTo(replica, leader, progress);
  confirmReads(replica, leader);
}

export function onRead(replica: Replica, leader: LeaderState, id: number): void {
  if (!leader.reads.add(id)) {
    replica.effects.reads.push({ id, index: null });
    return;
  }
  confirmReads(replica, leader);
}

/** Starts a membership change, or ignores it if rejected. Callers check `RaftCore.refusalOf`. */
export function onChange(
  replica: Replica,
  leader: LeaderState,
  change: MemberChange,
  addresses: ReadonlyMap<NodeId, string>,
): void {
  if (refusalOf(replica, leader, change) !== null) return;
  changeMembers(replica, leader, change, addresses);
  // Removing a slow voter can complete a quorum.
  advanceCommitIndex(replica, leader);
}

/**
 * Handles a broken connection to a follower: in-flight requests may be lost, and a leadership
 * transfer to that follower is aborted.
 */
export function onFollowerLost(replica: Replica, leader: LeaderState, peer: NodeId): void {
  const progress = leader.progressOf(peer);
  progress?.connectionLost();
  sendDeferred(replica, leader);
  if (progress !== undefined) leader.witness?.follower.restart(-Infinity);
  markSoleIfDue(replica, leader);
  if (leader.transferTarget === peer) abortTransfer(leader);
}

/** Handles a new connection to a follower, which may have restarted, by probing its log. */
export function onFollowerConnected(replica: Replica, leader: LeaderState, peer: NodeId): void {
  const progress = leader.progressOf(peer);
  if (peer === leader.witness?.id) sendToWitness(replica, leader);
  if (progress === undefined) return;
  progress.reconnected(replica.log.lastIndex);
  replicateTo(replica, leader, progress);
}

/** Continues to replicate to the followers that waited for a damaged entry. */
export function onLogRepaired(replica: Replica, leader: LeaderState): void {
  for (const progress of leader.progress) {
    if (progress.unreadableIndex === 0) continue;
    progress.unreadableIndex = 0;
    replicateTo(replica, leader, progress);
  }
}

/**
 * Advances the commit index to the highest index that a majority has stored. Only entries of this
 * term are committed by counting replicas; earlier entries commit with them (R06).
 */
function advanceCommitIndex(replica: Replica, leader: LeaderState): void {
  const { scratch, progress, witness } = leader;
  let at = 0;
  for (let i = 0; i < progress.length; i++) {
    if (!progress[i]!.isVoter) continue;
    scratch[at++] = progress[i]!.countsTowardQuorum ? progress[i]!.matchIndex : 0;
  }
  if (witness?.isVoter === true) scratch[at++] = witnessMatchIndex(replica, witness);
  scratch[at] = replica.durableIndex;
  const index = quorumValue(scratch);
  if (index <= replica.commitIndex) return;
  if (index < leader.noopIndex) return;
  assert(
    replica.log.termAt(index) === replica.term,
    'only own-term entries are committed by counting',
  );
  replica.commitThrough(index);
  leader.committed(index);
  leader.timeCommits(index, replica.nowMs);
  chooseSpares(replica, leader);
}

/** Completes the ReadIndex round in flight once a majority has responded, and starts the next. */
function confirmReads(replica: Replica, leader: LeaderState): void {
  const { reads, witness } = leader;
  if (replica.commitIndex < leader.noopIndex) return;
  while (reads.size > 0) {
    if (!reads.roundInFlight) {
      reads.startRound(replica.commitIndex);
      heartbeatAll(replica, leader);
    }
    let responded = 1;
    for (const { countsTowardQuorum, isVoter, readRound } of leader.progress)
      if (countsTowardQuorum && isVoter && readRound >= reads.round) responded++;
    if (witness?.countsTowardQuorum === true && witness.readRound >= reads.round) responded++;
    if (responded < majority(leader.scratch.length)) return;
    reads.confirm(replica.effects.reads);
  }
}

function heartbeatAll(replica: Replica, leader: LeaderState): void {
  leader.heartbeatDueMs = replica.nowMs + replica.config.heartbeatIntervalMs;
  sendToWitness(replica, leader);
  for (const progress of leader.progress) {
    // A probe that is about to be sent doubles as the heartbeat.
    const probes = progress.state === 'probe' && progress.hasCapacity;
    if (!probes) sendHeartbeat(replica, leader, progress);
    replicateTo(replica, leader, progress);
  }
}
