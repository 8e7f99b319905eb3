import { type MqError } from '@raftmq/base';
import { type Subscription } from '../settings.js';
import { type MessageView } from './message-view.js';
import { type PullQueue, type ReadPlace } from './offset-calls.js';

/** The prefetch buffer and the position of a queue that is assigned to a PullConsumer. */
export interface Assigned {
  readonly queue: PullQueue;
  readonly subscription: Subscription;
  /** Offset of the next message that `poll` returns; -1 until it is known. */
  position: number;
  /** The position of the next pull. */
  next: ReadPlace;
  /** Fetched and not returned yet. */
  buffer: MessageView[];
  committed: number;
  /** The pull that is in flight. */
  fetching: AbortController | null;
  failure: MqError | null;
  /** No pull before this time, on the monotonic clock. */
  pauseUntilMs: number;
}

/** @param before the previous state of this queue, if it was already assigned */
export function newAssigned(
  queue: PullQueue,
  subscription: Subscription,
  before: Assigned | undefined,
): Assigned {
  const position = before?.position ?? -1;
  return {
    queue,
    subscription,
    position,
    next: { offset: position, storedMs: before?.next.storedMs ?? 0 },
    buffer: [],
    committed: before?.committed ?? -1,
    fetching: null,
    failure: null,
    pauseUntilMs: 0,
  };
}

/** Resets the state after the topic was deleted: a recreated topic has no committed offsets. */
export function resetAfterTopicDeletion(assigned: Assigned): void {
  assigned.position = 0;
  assigned.next = { offset: 0, storedMs: 0 };
  assigned.committed = -1;
}
