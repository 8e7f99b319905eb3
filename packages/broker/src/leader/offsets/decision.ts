/*
 * Decides whether the offset in a pull or a commit is still valid. The protocols have no epoch, so an
 * offset from before a change looks like any other. See ADRs 0081 and 0100. This file is pure.
 *
 * Invariants:
 * - A consumer that may have missed a change gets no message and commits nothing beyond a safe offset
 *   until it has pulled from there. A wrong guess repeats messages and skips none.
 * - After a recent change, a commit needs a pull that this leader has served since: one of the same
 *   client that reached the offset, or one of its group that returned the message before the offset.
 *   Reading the group's offset proves nothing: the client may still commit its old position.
 * - The pulls of other clients never let a commit go back, and never count for an outdated client.
 */

import { isBroadcasting, isPush, type ClientKind } from '../consumers/client-kind.js';
import { Cursor } from '../consumers/cursor.js';
import { type ServedRanges } from '../consumers/served-ranges.js';

/** An event after which the offsets that consumers hold may skip messages. */
export interface Change {
  readonly kind: 'reset' | 'purge' | 'recreation' | 'divergence';
  /**
   * Where a consumer continues if it cannot return to its group's offset: the target of a reset,
   * the first message after a purge or a recreation, or the end of the queue at a divergence.
   */
  readonly safeOffset: number;
  /** Whether running consumers may have been absent since it happened. */
  readonly isRecent: boolean;
}

export interface OffsetRequest {
  readonly type: 'pull' | 'commit';
  readonly kind: ClientKind;
  readonly offset: number;
  /** The offset that a pull commits. */
  readonly commitOffset?: number | null;
}

/** A queue as one consumer group sees it. */
export interface QueueState {
  readonly minOffset: number;
  readonly maxOffset: number;
  readonly committedOffset: number | null;
  /** At most one of each kind; a reset comes first and a divergence last. */
  readonly changes: readonly Change[];
  /** Stale consumers without a cursor may pull beyond this offset; Infinity if there are none. */
  readonly omittedOffset: number;
  /** The messages that any client has pulled for the group since the last change. */
  readonly served?: Pick<ServedRanges, 'has'> | undefined;
}

export interface Move {
  readonly action: 'move';
  readonly offset: number;
  /** The consumer gets an empty response with this next offset, instead of an order to move. */
  readonly keepsCache: boolean;
}

export type Decision = (Move | { readonly action: 'serve' } | { readonly action: 'refuse' }) & {
  /** The request shows that the consumer may have missed this change, so its cursor is stale. */
  readonly missed?: Change['kind'];
};

const SERVE = { action: 'serve' } as const;
const REFUSE = { action: 'refuse' } as const;

/** Whether a change that has just been applied makes a cursor stale. */
export function invalidates(kind: Change['kind'], safeOffset: number, cursor: Cursor): boolean {
  const heldOffset = isBroadcasting(cursor.kind) ? cursor.nextOffset : cursor.commitOffset;
  return kind !== 'purge' || (heldOffset >= 0 && heldOffset < safeOffset);
}

/** Serves a request, moves its consumer to another offset, or refuses it. */
export function decide(request: OffsetRequest, cursor: Cursor, queue: QueueState): Decision {
  const { type, kind, offset } = request;
  const missed = missedChange(request, cursor, queue);
  if (missed !== null) {
    // Its heartbeat may show a broadcasting consumer, which is always ahead of its group.
    if (type === 'pull' && kind === 'unknown' && missed !== 'divergence') return REFUSE;
    const staleCopy = Object.assign(new Cursor(kind), cursor).invalidate();
    return { ...decide(request, staleCopy, queue), missed };
  }
  if (type === 'commit')
    return acceptsCommit(request, cursor, queue) || followsGroup(request, cursor, queue)
      ? SERVE
      : REFUSE;
  if (cursor.isStale) {
    const move = moveOf(cursor, queue);
    return hasMoved(request, cursor, move.offset) ? SERVE : move;
  }
  const limit = limitAfterDivergence(request, cursor, queue);
  if (offset <= limit) return SERVE;
  // Only its heartbeat will tell whether it must return to its group's offset.
  if (kind === 'unknown') return REFUSE;
  // The messages in the cache of a push consumer precede the divergence.
  return { action: 'move', offset: limit, keepsCache: isPush(kind) };
}

/** Where the consumer of a stale cursor must continue. */
export function moveOf({ kind, isNotified }: Cursor, queue: QueueState): Move {
  const committed = isBroadcasting(kind) ? null : queue.committedOffset;
  const offset = Math.max(committed ?? changeOf(queue, 'reset')?.safeOffset ?? 0, queue.minOffset);
  // The 4.x Java client does not store the moved offset of a broadcasting consumer, and returns
  // with another one. It does follow the next offset of an empty response.
  return { action: 'move', offset, keepsCache: isBroadcasting(kind) && isNotified };
}

/** The change that a consumer may have missed, although no change has made its cursor stale. */
function missedChange(
  request: OffsetRequest,
  cursor: Cursor,
  queue: QueueState,
): Change['kind'] | null {
  const { type, offset } = request;
  if (cursor.isStale) return null;
  if (cursor.phase === 'new') {
    const isOmitted = type === 'pull' && offset > queue.omittedOffset;
    if (isOmitted || queue.changes.some((change) => mayPredate(request, change, queue)))
      return changeOf(queue, 'reset')?.kind ?? 'recreation';
  }
  // A member that pulls here is corrected by its pulls. Its late commits are only refused.
  if (type === 'commit' && cursor.reachedOffset >= 0) return null;
  if (!returnsToGroup(request, cursor, queue)) return null;
  return offset > limitAfterDivergence(request, cursor, queue) ? 'divergence' : null;
}

/**
 * Whether the offset of a consumer that the leader does not know may predate a reset or a recreation:
 * its group has made no progress since, or the consumer is ahead of the group. The progress of other
 * members says nothing about this one.
 */
function mayPredate(request: OffsetRequest, change: Change, queue: QueueState): boolean {
  const { type, offset } = request;
  const { committedOffset, maxOffset } = queue;
  if (change.kind === 'divergence') return false;
  if (change.kind === 'recreation' && type === 'pull' && offset > maxOffset) return true;
  if (!repeatsCommits(request, queue)) return false;
  if (change.isRecent && offset > (committedOffset ?? 0)) return true;
  return committedOffset === (change.kind === 'reset' ? change.safeOffset : null);
}

/** The highest offset that cannot be from a lost history; Infinity without a divergence. */
function limitAfterDivergence(request: OffsetRequest, cursor: Cursor, queue: QueueState): number {
  const { type, kind, offset } = request;
  const divergence = changeOf(queue, 'divergence');
  const hasReached = cursor.reachedOffset >= 0;
  const maySeek = type === 'pull' && !isPush(kind) && hasReached;
  if (divergence === undefined || maySeek) return Infinity;
  const committed = isBroadcasting(kind) ? null : queue.committedOffset;
  const known = Math.max(cursor.reachedOffset, committed ?? 0, queue.minOffset);
  if (offset <= known || hasReached || returnsToGroup(request, cursor, queue)) return known;
  return Math.max(known, divergence.safeOffset);
}

/**
 * Whether the end of the surviving messages would be too far for a consumer: it may have sent one of
 * them back, and that retry may be lost. One that has just chosen its start has sent none back.
 */
function returnsToGroup(request: OffsetRequest, cursor: Cursor, queue: QueueState): boolean {
  const hasJustStarted = cursor.hasStartedHere && queue.committedOffset === null;
  return repeatsCommits(request, queue) && !(request.type === 'pull' && hasJustStarted);
}

/** Whether the request is from a running consumer whose offset is also that of its group. */
function repeatsCommits({ type, kind }: OffsetRequest, queue: QueueState): boolean {
  if (type === 'commit') return kind !== 'tool' && kind !== 'grpc-pull';
  if (kind !== 'unknown') return kind === 'clustering-push';
  // A push consumer adds no commit to its pulls while its route still names this replica as a slave.
  const isChanged = queue.changes.some(({ kind, isRecent }) => isRecent || kind === 'divergence');
  return queue.committedOffset !== null && isChanged;
}

/** Whether a consumer with a stale cursor now pulls from its new position. */
function hasMoved(request: OffsetRequest, cursor: Cursor, target: number): boolean {
  const { kind, offset, commitOffset } = request;
  if (offset === cursor.queriedOffset) return true;
  // The application may seek after it was notified. A repeated offset means a lost response.
  if (offset !== target) return !isPush(kind) && cursor.isNotified && offset !== cursor.nextOffset;
  // A push consumer that has pulled up to the target may still hold the messages before it.
  if (!isPush(kind)) return true;
  const assumedCommitOffset = cursor.isNotified ? offset : 0;
  return (commitOffset ?? assumedCommitOffset) === offset;
}

/** Whether a commit can result from messages that the consumer pulled at its present position. */
function acceptsCommit(request: OffsetRequest, cursor: Cursor, queue: QueueState): boolean {
  const { kind, offset } = request;
  if (offset > limitAfterDivergence(request, cursor, queue)) return false;
  if (cursor.phase === 'adopted') return offset >= cursor.fromOffset && offset <= cursor.nextOffset;
  // A tool and a consumer that has reconnected send the same commit, so neither is trusted.
  if (queue.changes.some(({ isRecent }) => isRecent)) return offset <= cursor.servedOffset;
  if (!cursor.isStale) return true;
  // No pull will correct a connector that only commits, so it is judged like a new client.
  const onlyCommits = !cursor.hasPulled && kind !== 'clustering-push';
  return onlyCommits && !queue.changes.some((change) => mayPredate(request, change, queue));
}

/**
 * Whether a commit can result from the pulls of other clients, as that of a connector's driver does.
 * A push consumer commits only what it has pulled itself, so any other offset shows that it is outdated.
 */
function followsGroup({ kind, offset }: OffsetRequest, cursor: Cursor, queue: QueueState): boolean {
  const isOutdated = kind === 'clustering-push' || (cursor.isStale && cursor.hasPulled);
  if (isOutdated || offset <= (queue.committedOffset ?? 0)) return false;
  return queue.served?.has(offset - 1) === true;
}

function changeOf({ changes }: QueueState, kind: Change['kind']): Change | undefined {
  return changes.find((change) => change.kind === kind);
}
