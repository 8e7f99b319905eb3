import { type MqError } from '@raftmq/base';
import { type Subscription } from '../settings.js';
import { type MessageView } from './message-view.js';
import { type PullQueue, type ReadPlace } from './offset-calls.js';

/** A queue that is assigned to a PullConsumer: what was fetched for it, and how far the user is. */
export interface Assigned {
  readonly queue: PullQueue;
  readonly subscription: Subscription;
  /** Offset of the next message that `poll` returns; -1 until it is known. */
  position: number;
  /** Where the next pull goes on. */
  next: ReadPlace;
  /** Fetched and not returned yet. */
  buffer: MessageView[];
  committed: number;
  /** The pull under way. */
  fetching: AbortController | null;
  failure: MqError | null;
  /** No pull before this time, on the monotonic clock. */
  pauseUntilMs: number;
}

/** @param before the same queue until now, if it was assigned */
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

/** The topic was deleted. One of its name that comes later is another one, and nothing in it is committed. */
export function beginAgain(assigned: Assigned): void {
  assigned.position = 0;
  assigned.next = { offset: 0, storedMs: 0 };
  assigned.committed = -1;
}
