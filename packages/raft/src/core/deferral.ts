/*
 * Deferred replication (R37; `docs/internals/adr/0056-deferred-replication.md`). A request costs a
 * follower about the same CPU time whether it has one small entry or ten. A spare follower, which
 * the last commit did not need, therefore gets several entries in one request:
 *
 *   entry            41   42   43   44   45
 *   needed follower  41   42   43   44   45
 *   spare follower                       41..45
 *
 * Invariants: an entry is deferred only if it is sent to a majority at once; it is deferred for at
 * most `maxReplicationDelayMs`, and for at most LATE_COMMIT_MS_MAX while it is uncommitted. Only the
 * time of sending changes, so no safety rule depends on this file.
 */

import { entryType, type Entry } from './entry.js';
import { type LeaderState } from './leader-state.js';
import { type Progress } from './progress.js';
import { majority } from './quorum.js';
import { type Replica } from './replica.js';

/**
 * A stalled follower delays a commit until the commit is late, and the spare followers are used. A
 * commit is late after twice the time of recent commits, but within these bounds.
 */
export const LATE_COMMIT_MS_MIN = 6;
export const LATE_COMMIT_MS_MAX = 24;
/** How much of the time of a slow commit is still assumed for the next one. */
const COMMIT_TIME_DECAY = 0.75;
/** Every so many entries go to all followers at once, so that a faster spare follower can win. */
export const SHARED_ENTRY_INTERVAL = 16;
/** Bounds what a spare follower must store before it can replace a stalled follower. */
export const DEFERRED_BYTES_MAX = 768 * 1024;

/** Whether the new entry can commit without the spare followers. */
export function isDeferrable(replica: Replica, leader: LeaderState, entry: Entry): boolean {
  if (replica.config.maxReplicationDelayMs === 0 || entry.type !== entryType.records) return false;
  if (entry.index % SHARED_ENTRY_INTERVAL === 0) return false;
  let copies = 1;
  for (const progress of leader.progress) {
    if (!progress.isSpare && isCurrentVoter(progress, entry) && progress.hasCapacity) copies++;
  }
  return copies >= majority(leader.scratch.length);
}

/**
 * Defers a deferrable entry for one follower.
 * @returns false if the follower must get the entry now, after any entries deferred earlier
 */
export function defer(
  replica: Replica,
  leader: LeaderState,
  progress: Progress,
  entry: Entry,
): boolean {
  if (!progress.isSpare || !isCurrentVoter(progress, entry)) return false;
  const deferredBytes = progress.deferredBytes + entry.frame.length;
  if (
    deferredBytes > DEFERRED_BYTES_MAX ||
    replica.nowMs >= deferralEndMs(replica, leader, progress)
  )
    return false;
  progress.deferredBytes = deferredBytes;
  progress.deferredAtMs.push(replica.nowMs);
  return true;
}

/** When the follower's deferred entries must be sent; Infinity if there are none. */
export function deferralEndMs(
  replica: Replica,
  leader: LeaderState,
  { deferredAtMs, nextIndex }: Progress,
): number {
  if (deferredAtMs.length === 0) return Infinity;
  const endMs = deferredAtMs[0]! + replica.config.maxReplicationDelayMs;
  const committedCount = Math.max(0, replica.commitIndex + 1 - nextIndex);
  if (committedCount >= deferredAtMs.length) return endMs;
  const lateMs = Math.min(LATE_COMMIT_MS_MAX, Math.max(LATE_COMMIT_MS_MIN, 2 * leader.commitMs));
  return Math.min(endMs, deferredAtMs[committedCount]! + lateMs);
}

/** Starts timing the commit of a new entry, unless an earlier entry is being timed. */
export function timeCommit(replica: Replica, leader: LeaderState, entry: Entry): void {
  if (leader.timedIndex !== Infinity) return;
  leader.timedIndex = entry.index;
  leader.timedSinceMs = replica.nowMs;
}

/**
 * Chooses the spare followers after a commit. There are none while commits are late, because every
 * deferral would end early and save nothing.
 */
export function chooseSpares({ commitIndex, nowMs }: Replica, leader: LeaderState): void {
  if (commitIndex >= leader.timedIndex) {
    const tookMs = Math.min(nowMs - leader.timedSinceMs, LATE_COMMIT_MS_MAX);
    leader.commitMs = Math.max(tookMs, leader.commitMs * COMMIT_TIME_DECAY);
    leader.timedIndex = Infinity;
  }
  const commitsAreLate = leader.commitMs >= LATE_COMMIT_MS_MAX;
  for (const progress of leader.progress)
    progress.isSpare = !commitsAreLate && progress.matchIndex < commitIndex;
}

/** Whether the follower is a healthy voter, and every earlier entry is sent to it or deferred. */
function isCurrentVoter(progress: Progress, entry: Entry): boolean {
  return (
    progress.isVoter &&
    progress.recovery === 0 &&
    progress.state === 'replicate' &&
    progress.nextIndex + progress.deferredAtMs.length === entry.index
  );
}
