import { type LeaderState } from './leader-state.js';
import { appendNoop } from './own-entries.js';
import { type Progress } from './progress.js';
import { majority } from './quorum.js';
import { sendHeartbeat } from './replication.js';
import { type Replica } from './replica.js';
import { type Admission } from './types.js';

/**
 * Advances the admission of a replica that lost data. Until the leader admits it, the replica
 * receives entries like any other follower:
 *
 *   recovering replica           leader
 *     |-- any response, recovery=n ->|  appends a no-op X, once for each n
 *     |<------------- … entries … X -|  commits X
 *     |---- match >= X, recovery=n ->|
 *     |<-- admission recovery=n, X --|
 *     |<---------- heartbeat --------|
 *   participates                     relies on the replica from its next response on
 *
 * There are two kinds of recovery:
 *
 * - Lost disk, or a restored old copy (R22): votes and entries are lost. The replica neither votes
 *   nor counts toward quorums, so X is committed without it. The current commit index would not do
 *   instead of X: a replica that stores X never votes for a log without X, so no forgotten vote can
 *   still elect a leader. If X cannot be committed without it, see {@link isConfirmedByAll}, and
 *   `docs/internals/adr/0006-lost-disk.md`.
 * - Unverified log, after a power loss before a flush (R23): the votes are intact, and new
 *   acknowledgments count. But the replica cannot compare a candidate's log with the entries it
 *   lost, so its vote counts only in a unanimous election (`voteResult`). See
 *   `docs/internals/adr/0010-power-loss.md`.
 */
export function continueAdmission(replica: Replica, leader: LeaderState, progress: Progress): void {
  if (progress.recovery === 0) return;
  if (progress.admissionIndex === 0) {
    // Nothing is appended during a leadership transfer. The next heartbeat response retries.
    if (leader.transferTarget !== null) return;
    progress.admissionIndex = replica.log.lastIndex + 1;
    progress.admissionBeganMs = replica.nowMs;
    appendNoop(replica, leader);
    return;
  }
  const index = progress.admissionIndex;
  if (progress.matchIndex < index) return;
  if (replica.commitIndex < index && !isConfirmedByAll(replica, leader, progress)) return;
  replica.send({
    kind: 'admission',
    from: replica.id,
    to: progress.id,
    term: replica.term,
    recovery: progress.recovery,
    index,
  });
  // The response confirms promptly that the replica participates; until then it cannot be the
  // target of a leadership transfer.
  sendHeartbeat(replica, leader, progress);
}

/**
 * Whether every other member has accepted this term since X was appended, so that none of them holds a
 * forgotten vote, and the admission commits X. A member that waits for a snapshot thus delays nothing.
 */
function isConfirmedByAll(replica: Replica, leader: LeaderState, recovering: Progress): boolean {
  const { admissionIndex, admissionBeganMs } = recovering;
  // A witness lets the leader commit X alone, and may know of a later leader.
  if (replica.durableIndex < admissionIndex || leader.witness?.isVoter === true) return false;
  if ((replica.membership?.index ?? 0) > replica.commitIndex) return false;
  const haveAllResponded = leader.progress.every(
    (one) => one === recovering || (one.countsTowardQuorum && one.contactMs > admissionBeganMs),
  );
  const holders = leader.progress.filter((one) => one.isVoter && one.matchIndex >= admissionIndex);
  return haveAllResponded && holders.length + 1 >= majority(leader.scratch.length);
}

/** Handles admission by the leader of this term. Ignores admissions for an earlier recovery. */
export function onAdmission(replica: Replica, admission: Admission): void {
  if (replica.recovery === 0 || admission.recovery !== replica.recovery) return;
  if (replica.leaderId !== admission.from || replica.durableIndex < admission.index) return;
  if (replica.lostDisk) replica.effects.admittedAt = admission.index;
  endRecovery(replica);
}

/**
 * Handles a verdict from the peer handshakes: either a peer rejected this replica's epoch and
 * recovery starts, or all founding members of a new group have accepted the epoch.
 */
export function onReplicaState(replica: Replica, participates: boolean): void {
  if (participates === !replica.lostDisk) return;
  if (participates) return endRecovery(replica);
  if (replica.role !== 'follower') replica.becomeFollower(replica.term, null);
  replica.startRecovery(true);
}

function endRecovery(replica: Replica): void {
  replica.endRecovery();
  replica.resetElectionTimer();
}
