import { type Steps } from '@raftmq/base';
import { type ConsumeQueueStore } from '@raftmq/broker-store';
import { type Tables } from '../state/tables/tables.js';

/** A delivered message that may have to be redelivered. */
export interface WaitingMessage {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly offset: number;
}

const ROWS_PER_STEP = 64;

/**
 * Finds a message before log position `endPosition` that is in flight, or whose redelivery was due
 * at `sinceMs` or later. Timers and half messages keep their own copies and do not count.
 */
export function* findWaiting(
  tables: Pick<Tables, 'deliveries'>,
  consumeQueues: Pick<ConsumeQueueStore, 'read'>,
  endPosition: number,
  sinceMs: number,
): Steps<WaitingMessage | null> {
  let scanned = 0;
  for (const { group, topic, queueId, state } of tables.deliveries()) {
    if (++scanned % ROWS_PER_STEP === 0) yield;
    const offset = state.quiet ? null : state.firstWaiting(sinceMs);
    if (offset === null) continue;
    const { fromOffset, count, positions } = consumeQueues.read(topic, queueId, offset, 1);
    if (count === 1 && fromOffset === offset && positions[0]! < endPosition)
      return { group, topic, queueId, offset };
  }
  return null;
}
