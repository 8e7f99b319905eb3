/*
 * How a leader uses a witness (W1 to W4; `docs/internals/adr/0106-witness.md`). `witness.ts` is the
 * other side.
 *
 *   leader                                   witness
 *     |  commits need both replicas             |  writes nothing
 *     |-- the follower stalls: mark "sole" ---->|  syncs it
 *     |<------------- that sequence number -----|
 *     |  commits what it has synced             |  votes only for this leader
 *     |  the follower keeps up: stops that      |
 *     |-- mark with its last index ------------>|  votes for any log with that entry
 *
 * Invariant: a committed entry is durable on both replicas, or on the leader while the durable mark
 * excludes every log that lacks it.
 */
import { type LeaderState } from './leader-state.js';
import { appendNoop } from './own-entries.js';
import { type Progress } from './progress.js';
import { type Replica } from './replica.js';
import { type WitnessProgress } from './witness-progress.js';

/** A sole copy may append this share of the bytes that its follower stores, so that the gap closes. */
const CATCH_UP_SHARE = 3 / 4;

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
export function soleDeadlineMs({ config }: Replica, { witness }: LeaderState): number {
  if (witness?.isVoter !== true || witness.isMarkSole) return Infinity;
  return witness.progressMs + config.minElectionTimeoutMs;
}

/** Sends a `sole` mark if the follower has disconnected or stalls (W2). */
export function markSoleIfDue(replica: Replica, leader: LeaderState): void {
  if (replica.nowMs < soleDeadlineMs(replica, leader)) return;
  leader.witness!.mark(0, 0);
  sendToWitness(replica, leader);
}

function isCatchingUp({ nowMs, config }: Replica, witness: WitnessProgress): boolean {
  return witness.isMarkSole && nowMs < witness.progressMs + config.minElectionTimeoutMs;
}

/** Whether proposals must wait, because the follower would otherwise never catch up (W3). */
export function waitsForCatchUp(replica: Replica, { witness }: LeaderState): boolean {
  if (witness === null || !isCatchingUp(replica, witness)) return false;
  return witness.excessBytes >= replica.config.maxUncommittedBytes;
}

/** Counts a proposed entry for {@link waitsForCatchUp}. */
export function countProposal(replica: Replica, { witness }: LeaderState, sizeBytes: number): void {
  if (witness === null) return;
  witness.excessBytes = isCatchingUp(replica, witness) ? witness.excessBytes + sizeBytes : 0;
}

/**
 * Records that the follower has stored more. While commits wait for it, only entries that it can
 * commit are progress, so a slow follower causes backpressure, and one that is far behind does not
 * stall sends (W2).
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
  if (commits || witness.isMarkSole) witness.progressMs = replica.nowMs;
  witness.excessBytes = Math.max(0, witness.excessBytes - storedBytes * CATCH_UP_SHARE);
}

/**
 * Times the follower in rounds, each of which ends when it has what the leader had stored at the
 * start. Only a round of half an election timeout ends a `sole` mark, so that a follower which
 * barely responds in time does not stall sends again (W3).
 */
export function onFollowerProgress(
  replica: Replica,
  leader: LeaderState,
  follower: Progress,
): void {
  const { witness, noopIndex } = leader;
  if (witness?.isVoter !== true || !follower.countsTowardQuorum) return;
  // Without a witness, a commit shows that the leader's disk is the slow one (R28).
  leader.storeLag.committed(follower.matchIndex, replica.nowMs);
  if (follower.matchIndex < witness.roundEndIndex) return;
  const tookMs = replica.nowMs - witness.roundBeganMs;
  witness.roundEndIndex = replica.durableIndex;
  witness.progressMs = witness.roundBeganMs = replica.nowMs;
  if (tookMs >= replica.config.minElectionTimeoutMs / 2) return;
  if (Math.min(follower.matchIndex, replica.durableIndex) < noopIndex) return;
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
