import { type Steps } from '@raftmq/base';
import { type ConsumeQueueStore } from '@raftmq/broker-store';
import { type Tables } from '../../state/tables/tables.js';

/** A message that a consumer group had, and may need once more. */
export interface WaitingMessage {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly offset: number;
}

const ROWS_PER_STEP = 64;

/**
 * Looks for a message below `endPosition` of the log that is out, or waits for its next attempt since `sinceMs` at the
 * earliest. Timers and undecided transactions hold their messages themselves.
 */
export function* findWaiting(
  tables: Pick<Tables, 'deliveries'>,
  consumeQueues: Pick<ConsumeQueueStore, 'read'>,
  endPosition: number,
  sinceMs: number,
): Steps<WaitingMessage | null> {
  let looked = 0;
  for (const { group, topic, queueId, state } of tables.deliveries()) {
    if (++looked % ROWS_PER_STEP === 0) yield;
    const offset = state.quiet ? null : state.firstWaiting(sinceMs);
    if (offset === null) continue;
    const { fromOffset, count, positions } = consumeQueues.read(topic, queueId, offset, 1);
    if (count === 1 && fromOffset === offset && positions[0]! < endPosition)
      return { group, topic, queueId, offset };
  }
  return null;
}
