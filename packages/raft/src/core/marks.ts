/*
 * How a leader uses a witness (W1 to W4; `docs/internals/adr/0106-witness.md`). `witness.ts` is the
 * other side.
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
import { type LeaderState } from './leader-state.js';
import { appendNoop } from './own-entries.js';
import { type Progress } from './progress.js';
import { type Replica } from './replica.js';
import { type WitnessProgress } from './witness-progress.js';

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
  return witness.roundBeganMs + config.minElectionTimeoutMs;
}

/** Sends a `sole` mark if the follower has disconnected or is late (W2). */
export function markSoleIfDue(replica: Replica, leader: LeaderState): void {
  if (replica.nowMs < soleDeadlineMs(replica, leader)) return;
  leader.witness!.mark(0, 0);
  sendToWitness(replica, leader);
}

/**
 * Times the follower in rounds, each of which ends when it has what the leader had stored at the
 * start. Only a round of half the time that begins a `sole` mark ends one, so that a follower which
 * barely keeps up does not stall sends again (W3).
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
  witness.roundBeganMs = replica.nowMs;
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
