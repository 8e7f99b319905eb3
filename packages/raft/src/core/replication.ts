import { assert } from '@raftmq/base';
import { type Entry } from './entry.js';
import { type LeaderState } from './leader-state.js';
import { type CutEntry, type Progress } from './progress.js';
import { type Replica } from './replica.js';
import { type AppendRequest, type AppendResponse } from './types.js';

const NO_ENTRIES: readonly Entry[] = [];

/** What is read for a follower that catches up, in one step: clients wait meanwhile. Its answers ask for more. */
const STEP_ENTRIES_MAX = 64;
const STEP_BYTES_MAX = 2 * 1024 * 1024;
/** However far away it is, a newcomer gets so many entries for each new one. */
const CATCH_UP_FACTOR = 4;

/** Sends what the follower's window has room for; nothing when there is nothing new. */
export function replicateTo(replica: Replica, leader: LeaderState, progress: Progress): void {
  const { log } = replica;
  noticeCompaction(replica, progress);
  if (progress.state === 'probe') return probe(replica, leader, progress);
  if (waitsItsTurn(progress, log.lastIndex)) return;
  const fromIndex = progress.nextIndex;
  const lastIndex = Math.min(log.lastIndex, fromIndex + STEP_ENTRIES_MAX - 1);
  const endBytes = progress.link.sentBytes + STEP_BYTES_MAX;
  while (progress.nextIndex <= lastIndex && progress.hasCapacity) {
    if (progress.cut !== null) {
      sendPart(replica, leader, progress, progress.cut);
      continue;
    }
    if (progress.link.sentBytes >= endBytes) break;
    const entries = readFrom(replica, progress);
    const sizeBytes = sizeBytesOf(entries);
    if (sizeBytes > progress.link.requestBytesMax) progress.cut = { entry: entries[0]!, offset: 0 };
    else sendEntries(replica, leader, progress, entries, sizeBytes);
  }
  progress.feedAtIndex = log.lastIndex + (progress.nextIndex - fromIndex) / CATCH_UP_FACTOR;
  // The answer comes as soon as all of it has arrived, whatever the follower's disk does.
  if (!progress.link.hasCapacity && !progress.link.isAsked)
    sendHeartbeat(replica, leader, progress);
}

/** No commit waits for a newcomer: while it is far behind it is fed step by step, and clients have the time in between. */
function waitsItsTurn(progress: Progress, lastIndex: number): boolean {
  if (progress.isVoter && progress.counts) return false;
  const isFarBehind = lastIndex - progress.nextIndex >= STEP_ENTRIES_MAX;
  return isFarBehind && progress.inflightAppends > 0 && lastIndex < progress.feedAtIndex;
}

/** The leader appended one entry: followers that are up to date share one array, the others take their turn. */
export function replicateNew(replica: Replica, leader: LeaderState, entry: Entry): void {
  const entries: readonly Entry[] = [entry];
  const sizeBytes = entry.frame.length;
  for (const progress of leader.progress) {
    const isNext = progress.nextIndex === entry.index && progress.cut === null;
    const fits = sizeBytes <= progress.link.requestBytesMax;
    if (isNext && fits && progress.state === 'replicate' && progress.hasCapacity) {
      sendEntries(replica, leader, progress, entries, sizeBytes);
    } else {
      replicateTo(replica, leader, progress);
    }
  }
}

/**
 * A request without entries, on a fixed schedule whatever else is under way: the follower answers at once, even while
 * its disk is slow, and a gap before `nextIndex` comes to light by its refusal.
 */
export function sendHeartbeat(replica: Replica, leader: LeaderState, progress: Progress): void {
  noticeCompaction(replica, progress);
  progress.link.asked(replica.nowMs);
  replica.send(requestTo(replica, leader, progress, NO_ENTRIES));
}

/**
 * Where a refused follower may have the last entry in common (R16): never above what it refused, and at most one
 * refusal for each term that differs.
 */
export function nextAfterRefusal(replica: Replica, refusal: AppendResponse): number {
  const { log } = replica;
  const { conflictTerm, conflictFirstIndex } = refusal;
  const hintIndex = Math.min(refusal.matchIndex, refusal.lastIndex, log.lastIndex);
  if (hintIndex < log.firstIndex - 1) return hintIndex + 1;
  // The last entry here, up to the hint, whose term is not above the follower's.
  let index = hintIndex;
  while (index >= log.firstIndex && log.termAt(index) > conflictTerm) {
    index = log.firstIndexOfTermAt(index) - 1;
  }
  if (log.termAt(index) === conflictTerm && index >= conflictFirstIndex) return index + 1;
  return Math.max(1, Math.min(index + 1, conflictFirstIndex));
}

/** Retention may pass a follower at any time: from then on the log cannot feed it. */
function noticeCompaction(replica: Replica, progress: Progress): void {
  if (progress.state === 'needs-install' || progress.nextIndex >= replica.log.firstIndex) return;
  progress.needsInstall();
}

/**
 * One request behind nextIndex - 1. Entries go along only when they are of this term, so that a follower that is up
 * to date commits the no-op in one round, and a long search moves no data.
 */
function probe(replica: Replica, leader: LeaderState, progress: Progress): void {
  if (!progress.hasCapacity) return;
  const { log } = replica;
  const { nextIndex } = progress;
  const carries = nextIndex >= leader.noopIndex && nextIndex <= log.lastIndex;
  const entries = carries ? readFrom(replica, progress) : NO_ENTRIES;
  const sizeBytes = sizeBytesOf(entries);
  progress.link.asked(replica.nowMs);
  if (sizeBytes <= progress.link.requestBytesMax) {
    sendEntries(replica, leader, progress, entries, sizeBytes);
  } else {
    sendEntries(replica, leader, progress, NO_ENTRIES, 0);
  }
}

function readFrom({ log, config }: Replica, { nextIndex, link }: Progress): readonly Entry[] {
  const throughIndex = Math.min(log.lastIndex, nextIndex + STEP_ENTRIES_MAX - 1);
  return log.read(nextIndex, throughIndex, Math.min(config.maxAppendBytes, link.requestBytesMax));
}

/** The next part of an entry. It counts as sent when its last part has left. */
function sendPart(replica: Replica, leader: LeaderState, progress: Progress, cut: CutEntry): void {
  const { frame } = cut.entry;
  const { offset } = cut;
  const end = Math.min(frame.length, offset + progress.link.requestBytesMax);
  const part = { offset, entrySizeBytes: frame.length, frame: frame.subarray(offset, end) };
  progress.link.sent(end - offset);
  const request = requestTo(replica, leader, progress, NO_ENTRIES);
  replica.send({ ...request, kind: 'append-part', entries: [part] });
  cut.offset = end;
  if (end < frame.length) return;
  progress.cut = null;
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

/** What the follower is told with `entries`, or with none. */
function requestTo(
  replica: Replica,
  leader: LeaderState,
  progress: Progress,
  entries: readonly Entry[],
): AppendRequest {
  const { log } = replica;
  // Index 0 matches every log: all that a follower can be told for whom this log starts too late.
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
