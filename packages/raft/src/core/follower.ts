import { assert } from '@raftmq/base';
import { campaign, preCampaign } from './candidate.js';
import { entryEnd, type Entry } from './entry.js';
import { PartialEntry } from './partial-entry.js';
import { type Replica } from './replica.js';
import {
  type AppendPart,
  type AppendRequest,
  type AppendResponse,
  type NodeId,
  type TimeoutNow,
} from './types.js';

/** Starts a pre-vote if the election timeout has expired. Applies to every role but leader. */
export function tickFollower(replica: Replica): void {
  if (replica.nowMs < replica.electionDeadlineMs) return;
  if (replica.mayCampaign && !replica.isSaving) preCampaign(replica);
  // A slave starts no election, but must notice that its master is silent.
  else if (replica.isSlave && replica.leaderId !== null) replica.setRole('follower', null);
}

/**
 * When {@link tickFollower} next has work; Infinity for a learner, after a lost disk, and while
 * term and vote are being saved.
 */
export function followerDeadlineMs(replica: Replica): number {
  const isWaiting =
    (replica.mayCampaign && !replica.isSaving) || (replica.isSlave && replica.leaderId !== null);
  return isWaiting ? replica.electionDeadlineMs : Infinity;
}

/** Handles a broken connection. Only a follower's connection to its leader matters here. */
export function onLeaderLost(replica: Replica, peer: NodeId): void {
  if (replica.role === 'follower' && replica.leaderId === peer) replica.lostLeader();
}

/** Handles a leadership transfer: starts an election without a pre-vote (R11). */
export function onTimeoutNow(replica: Replica, message: TimeoutNow): void {
  if (replica.recovery !== 0 || !replica.isVoter) return;
  if (replica.role === 'follower' && replica.leaderId === message.from) campaign(replica, true);
}

/**
 * Handles AppendEntries (entries or a heartbeat) from the leader of this term.
 *
 * Entries up to the commit index match the log of every later leader, so they always pass the
 * consistency check. Log truncation starts only at an entry whose term conflicts with the leader's
 * entry at the same index (R03).
 */
export function onAppendRequest(replica: Replica, request: AppendRequest): void {
  replica.heardLeader(request.from);
  replica.effects.needsInstall = request.needsInstall;
  replica.heardCommitIndex = Math.max(replica.heardCommitIndex, request.commitIndex);
  const { entries, prevIndex } = request;
  if (!matchesPreviousEntry(replica, request)) return reject(replica, request);

  const firstNew = firstNewEntryOffset(replica, request);
  if (firstNew < entries.length) {
    checkChain(request);
    for (let i = firstNew; i < entries.length; i++) replica.append(entries[i]!);
  }
  // Commit only entries that this request verified: a stale tail may follow them (R04).
  const provenIndex = prevIndex + entries.length;
  const commitIndex = Math.min(request.commitIndex, provenIndex);
  if (commitIndex > replica.commitIndex) replica.commitThrough(commitIndex);
  accept(replica, request, Math.max(provenIndex, replica.commitIndex));
}

/**
 * Adds a part to the entry being reassembled. If a part is missing, the entry stays incomplete and
 * the leader's next request fails the consistency check.
 */
export function onAppendPart(replica: Replica, request: AppendPart): void {
  const { prevIndex, term } = request;
  const [part] = request.entries;
  const index = prevIndex + 1;
  if (replica.partial?.has(index, term, part) !== true && part.offset === 0)
    replica.partial = new PartialEntry(index, term, part.entrySizeBytes);
  const { partial } = replica;
  let entry: Entry | null = null;
  if (partial?.has(index, term, part) === true) {
    partial.add(part);
    if (partial.isComplete) {
      replica.partial = null;
      entry = partial.read();
    }
  }
  const entries = entry === null ? [] : [entry];
  onAppendRequest(replica, { ...request, kind: 'append-request', entries });
}

/** The consistency check: whether the log has an entry that matches prevIndex and prevTerm. */
function matchesPreviousEntry(replica: Replica, request: AppendRequest): boolean {
  const { prevIndex, prevTerm } = request;
  const { log, commitIndex } = replica;
  if (prevIndex > log.lastIndex) return false;
  if (prevIndex < log.firstIndex - 1) return true;
  const matches = log.termAt(prevIndex) === prevTerm;
  assert(matches || prevIndex > commitIndex, 'a leader has every committed entry');
  return matches;
}

/** Returns the offset in the request of the first entry that is missing or conflicts. */
function firstNewEntryOffset(replica: Replica, request: AppendRequest): number {
  const { log, commitIndex } = replica;
  const { entries, prevIndex } = request;
  for (let i = 0; i < entries.length; i++) {
    const index = prevIndex + 1 + i;
    if (index > log.lastIndex) return i;
    if (index < log.firstIndex) continue;
    if (log.termAt(index) === entries[i]!.term) continue;
    assert(index > commitIndex, 'a leader never contradicts a committed entry');
    return i;
  }
  return entries.length;
}

function checkChain(request: AppendRequest): void {
  const { entries, prevIndex } = request;
  for (let i = 0; i < entries.length; i++) {
    const entry = entries[i]!;
    assert(entry.index === prevIndex + 1 + i, 'the entries of a request have no gap');
    assert(entry.term <= request.term, 'no entry is from a later term than its leader');
    if (i > 0) {
      assert(entry.position === entryEnd(entries[i - 1]!), 'entries are contiguous');
    }
  }
}

/** @param knownIndex the last index known to match the leader's log */
function accept(replica: Replica, request: AppendRequest, knownIndex: number): void {
  const writes = replica.effects.appends.length > 0;
  const matchIndex = writes ? knownIndex : Math.min(knownIndex, replica.durableIndex);
  const response: AppendResponse = {
    kind: 'append-response',
    from: replica.id,
    to: request.from,
    term: replica.term,
    success: true,
    matchIndex,
    conflictTerm: 0,
    conflictFirstIndex: 0,
    lastIndex: replica.log.lastIndex,
    sentBytes: request.sentBytes,
    sentAtMs: request.sentAtMs,
    readRound: request.readRound,
    recovery: replica.recovery,
    logUnverified: replica.logUnverified,
  };
  if (writes || replica.effects.hardState !== null) replica.sendAfterSync(response);
  else replica.send(response);
}

function reject(replica: Replica, request: AppendRequest): void {
  const { log } = replica;
  // After a restart, retention can delete applied entries before a leader reports them committed.
  const commitIndex = Math.max(replica.commitIndex, log.firstIndex - 1);
  const hintIndex = Math.min(request.prevIndex, log.lastIndex);
  assert(hintIndex >= commitIndex, 'a request is refused only above the commit index');
  const conflictFirstIndex =
    hintIndex === commitIndex
      ? hintIndex
      : Math.max(log.firstIndexOfTermAt(hintIndex), commitIndex + 1);
  const response: AppendResponse = {
    kind: 'append-response',
    from: replica.id,
    to: request.from,
    term: replica.term,
    success: false,
    matchIndex: request.prevIndex,
    conflictTerm: log.termAt(hintIndex),
    conflictFirstIndex,
    lastIndex: log.lastIndex,
    sentBytes: request.sentBytes,
    sentAtMs: request.sentAtMs,
    readRound: request.readRound,
    recovery: replica.recovery,
    logUnverified: replica.logUnverified,
  };
  if (replica.effects.hardState !== null) replica.sendAfterSync(response);
  else replica.send(response);
}

/**
 * Rejects a request from an earlier term. The term in the response makes its sender step down. If
 * the sender leads this term too, the counters of its earlier term must not confirm a read (R10).
 */
export function rejectStaleLeader(replica: Replica, request: AppendRequest | AppendPart): void {
  replica.send({
    kind: 'append-response',
    from: replica.id,
    to: request.from,
    term: replica.term,
    success: false,
    matchIndex: request.prevIndex,
    conflictTerm: 0,
    conflictFirstIndex: 0,
    lastIndex: replica.log.lastIndex,
    sentBytes: 0,
    sentAtMs: 0,
    readRound: 0,
    recovery: replica.recovery,
    logUnverified: replica.logUnverified,
  });
}
