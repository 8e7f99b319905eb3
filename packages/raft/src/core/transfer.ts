import { type LeaderState } from './leader-state.js';
import { type Progress } from './progress.js';
import { type Replica } from './replica.js';
import { sendDeferred } from './replication.js';
import { type NodeId } from './types.js';

/**
 * Starts a leadership transfer (R11; Raft thesis, section 3.10): suspends proposals and the lease,
 * lets the target catch up, and sends it TimeoutNow. The transfer is aborted after one election
 * timeout. Does nothing if no eligible voter matches, or a transfer is already in progress.
 */
export function startTransfer(replica: Replica, leader: LeaderState, target: NodeId | null): void {
  if (leader.transferTarget !== null) return;
  const progress = chooseTarget(replica, leader, target);
  if (progress === null) return;
  leader.transferTarget = progress.id;
  leader.transferDeadlineMs = replica.nowMs + replica.config.minElectionTimeoutMs;
  leader.transferSent = false;
  sendDeferred(replica, leader);
  continueTransfer(replica, leader);
}

/** Sends TimeoutNow as soon as the target has the whole log. */
export function continueTransfer(replica: Replica, leader: LeaderState): void {
  if (leader.transferTarget === null || leader.transferSent) return;
  const progress = leader.progressOf(leader.transferTarget);
  if (progress === undefined) return abortTransfer(leader);
  if (progress.matchIndex < replica.log.lastIndex) return;
  leader.transferSent = true;
  replica.send({
    kind: 'timeout-now',
    from: replica.id,
    to: progress.id,
    term: replica.term,
  });
}

/** Resumes proposals after the transfer timed out or the target was lost. */
export function abortTransfer(leader: LeaderState): void {
  leader.transferTarget = null;
  leader.transferSent = false;
}

/**
 * Returns the requested voter or, for null, the most up-to-date voter heard within the lease. A
 * voter with a slow disk is the last choice (R28).
 */
function chooseTarget(
  replica: Replica,
  leader: LeaderState,
  target: NodeId | null,
): Progress | null {
  let best: Progress | null = null;
  for (const progress of leader.progress) {
    if (progress.recovery !== 0 || !progress.isVoter) continue;
    if (target !== null) {
      if (progress.id === target) return progress;
      continue;
    }
    if (progress.contactMs + replica.config.leaseMs <= replica.nowMs) continue;
    if (progress.state === 'needs-install') continue;
    if (progress.nextIndex === progress.unreadableIndex) continue;
    if (best === null || isBetter(progress, best, replica.nowMs)) best = progress;
  }
  return best;
}

function isBetter(progress: Progress, other: Progress, nowMs: number): boolean {
  const moreLagMs = progress.storeLag.lagMs(nowMs) - other.storeLag.lagMs(nowMs);
  return moreLagMs === 0 ? progress.matchIndex > other.matchIndex : moreLagMs < 0;
}
