import { type adminProto } from '@raftmq/rpc';

/** `raftmq.admin.v1.BlockerKind`. A higher number is the more serious. */
export const blockerKind = { NONE: 0, FAILING: 1, HELD: 2, ORDERED: 3 } as const;
export type BlockerKind = (typeof blockerKind)[keyof typeof blockerKind];

/** The first unacknowledged message of a queue, if it was delivered. */
export interface QueueHead {
  readonly message: adminProto.OpenMessage;
  /** Delivered and unacknowledged messages of the queue. */
  readonly openCount: number;
  /** Time since the committed offset moved. */
  readonly stalledMs: number;
  readonly isOrdered: boolean;
  /** Later messages of the queue are acknowledged. */
  readonly isOvertaken: boolean;
}

/** A pull consumer that has more uncommitted messages in a queue is working through a backlog. */
const PULL_BATCH = 32;

/**
 * Classifies the heads of a consumer group's queues.
 *
 * A slow push consumer prefetches messages, so it also holds some for a long time. It differs from
 * a stuck consumer in that it still acknowledges its old messages in another queue.
 *
 * @returns one kind per head
 */
export function classifyHeads(heads: readonly QueueHead[], stalledAfterMs: number): BlockerKind[] {
  const working = new Set<string>();
  for (const { message, openCount, stalledMs } of heads) {
    const hasBacklog =
      message.attempt === 0 ? openCount > PULL_BATCH : message.heldMs >= stalledAfterMs;
    if (hasBacklog && !message.retrying && stalledMs < stalledAfterMs)
      working.add(message.clientId);
  }
  return heads.map(({ message, stalledMs, isOrdered, isOvertaken }) => {
    const isHeld =
      !message.retrying &&
      Math.min(message.heldMs, stalledMs) >= stalledAfterMs &&
      (isOvertaken || !working.has(message.clientId));
    const hasFailed = message.retrying || message.attempt > 1;
    // After a failure, a whole ordered batch is delivered again with a higher attempt count.
    const isFailing =
      message.retrying || (hasFailed && stalledMs >= Math.min(message.openMs, stalledAfterMs));
    if (isOrdered) return isHeld || isFailing ? blockerKind.ORDERED : blockerKind.NONE;
    if (isHeld) return blockerKind.HELD;
    return hasFailed && message.openMs >= stalledAfterMs ? blockerKind.FAILING : blockerKind.NONE;
  });
}
