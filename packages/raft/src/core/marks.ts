/*
 * How a leader uses a witness (W1 to W4, W7; `docs/internals/adr/0106-witness.md`). `witness.ts` is the
 * other side, and `in-sync.ts` decides when the follower is late.
 *
 *   leader                                   witness
 *     |  commits need both replicas             |  writes nothing
 *     |-- the follower is late: mark "sole" --->|  syncs it
 *     |<------------- that sequence number -----|
 *     |  commits what it has synced             |  votes only for this leader
 *     |  the follower keeps up: stops that      |
 *     |-- mark with its last index ------------>|  votes for any log with that entry
 *
 * Invariant: a committed entry is durable on both replicas, or on the leader while the durable mark
 * excludes every log that lacks it.
 */
import { type LagCause, lagCauseOf } from './in-sync.js';
import { type LeaderState } from './leader-state.js';
import { appendNoop } from './own-entries.js';
import { type Progress } from './progress.js';
import { type Replica } from './replica.js';
import { type WitnessProgress } from './witness-progress.js';

/** In election timeouts: a replica makes way at most this often, because both may have bad links. */
const YIELD_INTERVAL = 60;

/** Sends a heartbeat, which repeats the newest mark. */
export function sendToWitness(replica: Replica, leader: LeaderState): void {
  if (leader.witness === null) return;
  const { id, sequence, index, admits } = leader.witness;
  replica.send({
    kind: 'witness-request',
    from: replica.id,
    to: id,
    term: replica.term,
    sentAtMs: Math.floor(replica.nowMs),
    readRound: leader.reads.round,
    sequence,
    index,
    admits,
  });
}

/** The index for which the witness counts in a commit (W2, W4). */
export function witnessMatchIndex(replica: Replica, witness: WitnessProgress): number {
  if (!witness.countsForCommits) return 0;
  return replica.flushesLater ? witness.flushedIndex : replica.durableIndex;
}

/** When the leader gives up waiting for the follower; Infinity if it does not wait. */
export function soleDeadlineMs({ witness }: LeaderState): number {
  return witness?.isVoter !== true || witness.isMarkSole ? Infinity : witness.follower.deadlineMs;
}

/** Sends a `sole` mark if the follower has disconnected, stalls or lags (W2). */
export function markSoleIfDue(replica: Replica, leader: LeaderState): void {
  if (replica.nowMs < soleDeadlineMs(leader)) return;
  leader.witness!.follower.excluded(leader.progress[0]!, replica.nowMs);
  leader.witness!.mark(0, 0);
  sendToWitness(replica, leader);
}

/** Checks the follower's deadline, and may step down. Call before the heartbeat that is due. */
export function tickMarks(replica: Replica, leader: LeaderState): void {
  const { witness, progress, heartbeatDueMs } = leader;
  if (witness?.isVoter !== true) return;
  const { nowMs } = replica;
  const blockedMs = Math.max(0, nowMs - heartbeatDueMs);
  witness.link.blocked(blockedMs);
  witness.follower.ticked(progress[0]!, witness.isMarkSole, blockedMs, nowMs);
  if (nowMs >= soleDeadlineMs(leader) && yields(replica, leader)) stepDown(replica, leader);
  else markSoleIfDue(replica, leader);
}

/** Becomes a follower. With a poor network, it lets the other replica campaign first (W7). */
export function stepDown(replica: Replica, leader: LeaderState): void {
  const isYielding = yields(replica, leader);
  replica.becomeFollower(replica.term, null);
  if (!isYielding) return;
  replica.yieldedMs = replica.nowMs;
  replica.electionDeadlineMs += replica.config.maxElectionTimeoutMs;
}

/** Whether the witness would vote for the follower, if it runs. */
export function isFollowerElectable({ witness, progress, noopIndex }: LeaderState): boolean {
  const { countsTowardQuorum, hasSoleMark, isMarkStored, index } = witness!;
  const { recovery, matchIndex } = progress[0]!;
  const isCurrent = recovery === 0 && matchIndex >= Math.max(index, noopIndex);
  return countsTowardQuorum && !hasSoleMark && isMarkStored && isCurrent;
}

/** Why the follower is too slow; null if it is not. */
export function lagCause({ nowMs }: Replica, { follower, link }: WitnessProgress): LagCause | null {
  return follower.cause === 'network' && link.isPoor(nowMs) ? 'leader-network' : follower.cause;
}

/** Both of its links are poor, so a `sole` mark would bar the healthy replica (W7). */
function yields(replica: Replica, leader: LeaderState): boolean {
  const { witness, progress } = leader;
  if (witness?.follower.hasFollowed !== true || !mayYield(replica, witness)) return false;
  const cause = lagCauseOf(progress[0]!, replica.config, replica.nowMs);
  return cause === 'network' && isFollowerElectable(leader);
}

function mayYield({ nowMs, yieldedMs, config }: Replica, { link }: WitnessProgress): boolean {
  return nowMs - yieldedMs >= YIELD_INTERVAL * config.minElectionTimeoutMs && link.isPoor(nowMs);
}

/** Whether proposals must wait, because the follower would otherwise never catch up (W3). */
export function waitsForCatchUp({ nowMs }: Replica, { witness }: LeaderState): boolean {
  return witness?.isMarkSole === true && witness.follower.throttles(nowMs);
}

/** Counts a proposed entry for {@link waitsForCatchUp}. */
export function countProposal(replica: Replica, { witness }: LeaderState, sizeBytes: number): void {
  if (witness?.isMarkSole === true) witness.follower.appended(sizeBytes, replica.nowMs);
}

/**
 * Records that the follower has stored more. While commits wait for it, only entries that it can
 * commit are progress, so one that is far behind does not stall sends (W2).
 */
export function onFollowerAdvanced(
  replica: Replica,
  { witness, noopIndex }: LeaderState,
  follower: Progress,
  storedBytes: number,
): void {
  if (witness?.isVoter !== true) return;
  const commits =
    follower.countsTowardQuorum && follower.matchIndex >= Math.max(noopIndex, replica.commitIndex);
  witness.follower.stored(storedBytes, commits || witness.isMarkSole, replica.nowMs);
}

/** Ends a `sole` mark, or admits the witness, once the follower keeps up (W3). */
export function onFollowerProgress(
  replica: Replica,
  leader: LeaderState,
  follower: Progress,
): void {
  const { witness, noopIndex } = leader;
  if (witness?.isVoter !== true || !follower.countsTowardQuorum) return;
  // Without a witness, a commit shows that the leader's disk is the slow one (R28).
  leader.storeLag.committed(follower.matchIndex, replica.nowMs);
  if (!witness.follower.endRound(follower.matchIndex, replica.durableIndex, replica.nowMs)) return;
  if (Math.min(follower.matchIndex, replica.durableIndex) < noopIndex) return;
  // A leader that is the cause can make way only after the mark has ended.
  const isBlameless = witness.follower.cause === 'network' && mayYield(replica, witness);
  if (witness.follower.isOnProbation(replica.nowMs) && !isBlameless) return;
  witness.follower.counts(replica.nowMs);
  const admits = isAdmissible(replica, witness) ? witness.recovery : 0;
  if (!witness.hasSoleMark && (admits === 0 || admits === witness.admits)) return;
  witness.mark(replica.log.lastIndex, admits);
  sendToWitness(replica, leader);
}

/**
 * Starts the admission of a witness that is new, or has lost its record (R22). It does not count for
 * the no-op, so both replicas have every committed entry when that is committed, and no forgotten
 * vote or mark matters any more.
 */
export function startWitnessAdmission(replica: Replica, leader: LeaderState): void {
  const witness = leader.witness!;
  if (!witness.isVoter || witness.recovery === 0 || witness.admissionIndex > 0) return;
  if (leader.transferTarget !== null) return;
  witness.admissionIndex = replica.log.lastIndex + 1;
  appendNoop(replica, leader);
}

function isAdmissible({ commitIndex }: Replica, { admissionIndex }: WitnessProgress): boolean {
  return admissionIndex > 0 && admissionIndex <= commitIndex;
}
