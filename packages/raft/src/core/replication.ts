import { assert, isMqError } from '@raftmq/base';
import { defer, deferralEndMs, isDeferrable, timeCommit } from './deferral.js';
import { type Entry } from './entry.js';
import { type LeaderState } from './leader-state.js';
import { type SplitEntry, type Progress } from './progress.js';
import { type Replica } from './replica.js';
import { type AppendRequest, type AppendResponse } from './types.js';

const NO_ENTRIES: readonly Entry[] = [];

/**
 * Limits on the catch-up reads for one follower in one step, because they block client requests.
 * Each response triggers the next read.
 */
const STEP_ENTRIES_MAX = 64;
const STEP_BYTES_MAX = 2 * 1024 * 1024;
/** A throttled follower still receives this many entries per new entry, whatever its latency. */
const CATCH_UP_FACTOR = 4;

/** Sends AppendEntries requests while there are new entries and the follower's window allows. */
export function replicateTo(replica: Replica, leader: LeaderState, progress: Progress): void {
  const { log } = replica;
  progress.endDeferral();
  noticeCompaction(replica, progress);
  if (progress.state === 'probe') return probe(replica, leader, progress);
  if (isCatchUpThrottled(progress, log.lastIndex)) return;
  const fromIndex = progress.nextIndex;
  const lastIndex = Math.min(replica.sendableIndex, fromIndex + STEP_ENTRIES_MAX - 1);
  const endBytes = progress.link.sentBytes + STEP_BYTES_MAX;
  while (progress.nextIndex <= lastIndex && progress.hasCapacity) {
    if (progress.splitEntry !== null) {
      sendPart(replica, leader, progress, progress.splitEntry);
      continue;
    }
    if (progress.link.sentBytes >= endBytes) break;
    const entries = readFrom(replica, progress);
    if (entries.length === 0) break;
    const sizeBytes = sizeBytesOf(entries);
    if (sizeBytes > progress.link.requestBytesMax)
      progress.splitEntry = { entry: entries[0]!, offset: 0 };
    else sendEntries(replica, leader, progress, entries, sizeBytes);
  }
  progress.resumeAtIndex = log.lastIndex + (progress.nextIndex - fromIndex) / CATCH_UP_FACTOR;
  // The heartbeat's response reopens the link window without waiting for the follower's disk.
  if (!progress.link.hasCapacity && !progress.link.isMeasuring)
    sendHeartbeat(replica, leader, progress);
}

/**
 * Commits do not wait for a learner or a replica with a lost disk. While it is far behind, it is
 * sent one batch at a time, which leaves time for client requests.
 */
function isCatchUpThrottled(progress: Progress, lastIndex: number): boolean {
  if (progress.isVoter && progress.countsTowardQuorum) return false;
  const isFarBehind = lastIndex - progress.nextIndex >= STEP_ENTRIES_MAX;
  return isFarBehind && progress.inflightAppends > 0 && lastIndex < progress.resumeAtIndex;
}

/** Replicates a newly appended entry. Followers that are up to date share one entry array. */
export function replicateNew(replica: Replica, leader: LeaderState, entry: Entry): void {
  if (entry.index > replica.sendableIndex) return;
  const entries: readonly Entry[] = [entry];
  const sizeBytes = entry.frame.length;
  timeCommit(replica, leader, entry);
  const mayDefer = isDeferrable(replica, leader, entry);
  for (const progress of leader.progress) {
    if (mayDefer && defer(replica, leader, progress, entry)) continue;
    const isNext = progress.nextIndex === entry.index && progress.splitEntry === null;
    const fits = sizeBytes <= progress.link.requestBytesMax;
    if (isNext && fits && progress.state === 'replicate' && progress.hasCapacity) {
      sendEntries(replica, leader, progress, entries, sizeBytes);
    } else {
      replicateTo(replica, leader, progress);
    }
  }
}

/**
 * Sends the deferred entries that are due by `dueMs`.
 * @param dueMs by default, all deferred entries are sent
 */
export function sendDeferred(replica: Replica, leader: LeaderState, dueMs = Infinity): void {
  for (const progress of leader.progress) {
    if (progress.deferredBytes > 0 && deferralEndMs(replica, leader, progress) <= dueMs)
      replicateTo(replica, leader, progress);
  }
}

/**
 * Sends an empty AppendEntries request, whatever else is in flight. The follower responds without
 * waiting for its disk, and a rejection reveals a gap before `nextIndex`.
 */
export function sendHeartbeat(replica: Replica, leader: LeaderState, progress: Progress): void {
  noticeCompaction(replica, progress);
  progress.link.startMeasurement(replica.nowMs);
  replica.send(requestTo(replica, leader, progress, NO_ENTRIES));
}

/**
 * Returns the next index to probe after a rejection (fast log backtracking, R16). The search never
 * moves above the rejected index, and needs at most one rejection per conflicting term.
 */
export function nextIndexAfterRejection(replica: Replica, rejection: AppendResponse): number {
  const { log } = replica;
  const { conflictTerm, conflictFirstIndex } = rejection;
  const hintIndex = Math.min(rejection.matchIndex, rejection.lastIndex, log.lastIndex);
  if (hintIndex < log.firstIndex - 1) return hintIndex + 1;
  // Find the last local entry, up to the hint, whose term is not above the follower's.
  let index = hintIndex;
  while (index >= log.firstIndex && log.termAt(index) > conflictTerm) {
    index = log.firstIndexOfTermAt(index) - 1;
  }
  if (log.termAt(index) === conflictTerm && index >= conflictFirstIndex) return index + 1;
  return Math.max(1, Math.min(index + 1, conflictFirstIndex));
}

/** Switches to needs-install if log compaction (retention) removed the follower's next entry. */
function noticeCompaction(replica: Replica, progress: Progress): void {
  if (progress.state === 'needs-install' || progress.nextIndex >= replica.log.firstIndex) return;
  progress.needsInstall();
}

/**
 * Sends one request with prevIndex = nextIndex - 1. It carries entries only if they are of this
 * term, so an up-to-date follower stores the no-op in one round trip and a long search sends no
 * data.
 */
function probe(replica: Replica, leader: LeaderState, progress: Progress): void {
  if (!progress.hasCapacity) return;
  const { nextIndex } = progress;
  const carries = nextIndex >= leader.noopIndex && nextIndex <= replica.sendableIndex;
  const entries = carries ? readFrom(replica, progress) : NO_ENTRIES;
  const sizeBytes = sizeBytesOf(entries);
  progress.link.startMeasurement(replica.nowMs);
  if (sizeBytes <= progress.link.requestBytesMax) {
    sendEntries(replica, leader, progress, entries, sizeBytes);
  } else {
    sendEntries(replica, leader, progress, NO_ENTRIES, 0);
  }
}

/** Returns no entries if they are damaged: the follower waits for their repair (R39). */
function readFrom(replica: Replica, progress: Progress): readonly Entry[] {
  if (progress.nextIndex === progress.unreadableIndex) return NO_ENTRIES;
  try {
    return readEntries(replica, progress);
  } catch (error) {
    if (!isMqError(error) || error.code !== 'LOG_CORRUPTED') throw error;
    progress.unreadableIndex = progress.nextIndex;
    return NO_ENTRIES;
  }
}

function readEntries(replica: Replica, { nextIndex, link }: Progress): readonly Entry[] {
  const { log, config, sendableIndex } = replica;
  const throughIndex = Math.min(sendableIndex, nextIndex + STEP_ENTRIES_MAX - 1);
  const bytesMax = Math.min(config.maxAppendBytes, link.requestBytesMax);
  const entries = log.read(nextIndex, throughIndex, bytesMax);
  // A read stops before this step's entry. A request of its own would cost the follower an fsync.
  const appended = replica.effects.appends[0];
  if (appended?.index !== nextIndex + entries.length || appended.index > throughIndex)
    return entries;
  return sizeBytesOf(entries) + appended.frame.length > bytesMax ? entries : [...entries, appended];
}

/** Sends the next part of an entry. The entry counts as sent with its last part. */
function sendPart(
  replica: Replica,
  leader: LeaderState,
  progress: Progress,
  split: SplitEntry,
): void {
  const { frame } = split.entry;
  const { offset } = split;
  const end = Math.min(frame.length, offset + progress.link.requestBytesMax);
  const part = { offset, entrySizeBytes: frame.length, frame: frame.subarray(offset, end) };
  progress.link.sent(end - offset);
  const request = requestTo(replica, leader, progress, NO_ENTRIES);
  replica.send({ ...request, kind: 'append-part', entries: [part] });
  split.offset = end;
  if (end < frame.length) return;
  progress.splitEntry = null;
  progress.sent(progress.nextIndex, frame.length);
}

function sendEntries(
  replica: Replica,
  leader: LeaderState,
  progress: Progress,
  entries: readonly Entry[],
  sizeBytes: number,
): void {
  progress.link.sent(sizeBytes);
  replica.send(requestTo(replica, leader, progress, entries));
  progress.sent(progress.nextIndex + entries.length - 1, sizeBytes);
}

/** Builds an AppendEntries request; `entries` may be empty. */
function requestTo(
  replica: Replica,
  leader: LeaderState,
  progress: Progress,
  entries: readonly Entry[],
): AppendRequest {
  const { log } = replica;
  // Index 0 matches every log, so it is safe for a follower that needs a snapshot.
  const prevIndex = progress.state === 'needs-install' ? 0 : progress.nextIndex - 1;
  assert(prevIndex === 0 || prevIndex >= log.firstIndex - 1, 'the entry before is still known');
  return {
    kind: 'append-request',
    from: replica.id,
    to: progress.id,
    term: replica.term,
    prevIndex,
    prevTerm: prevIndex === 0 ? 0 : log.termAt(prevIndex),
    commitIndex: replica.commitIndex,
    entries,
    sentBytes: progress.link.sentBytes,
    wallMs: Math.floor(replica.wallMs),
    sentAtMs: Math.floor(replica.nowMs),
    readRound: leader.reads.round,
    needsInstall: progress.state === 'needs-install',
  };
}

function sizeBytesOf(entries: readonly Entry[]): number {
  let sizeBytes = 0;
  for (const entry of entries) sizeBytes += entry.frame.length;
  return sizeBytes;
}
