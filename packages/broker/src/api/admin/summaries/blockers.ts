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
  /** The time until the invisible duration that the client chose ends; null if it chose none. */
  readonly askedLeftMs: number | null;
}

/** When a consumer group counts as stuck. */
export interface StallLimits {
  /** For a message that keeps failing, or whose invisible duration has ended. */
  readonly minMs: number;
  /** For a message that a client holds. */
  readonly heldMs: number;
  /** Whether a client may hold a message for the invisible duration that it chose. */
  readonly honorsAskedTime: boolean;
}

/** A remoting consumer that works may take 10 s to commit an offset. */
const STALLED_MS_MIN = 15_000;
/** The limit until the leader has seen how long a group takes. */
const UNKNOWN_STALLED_MS = 120_000;

/**
 * A group is stuck once it takes twice as long as it has recently needed.
 * @param longestHold see `ConsumerOutcomes.longestHoldOf`
 * @param fixedMs an operator's limit, which replaces all others; 0 if there is none
 */
export function stallLimits(
  longestHold: { readonly heldMs: number; readonly isKnown: boolean },
  fixedMs: number,
): StallLimits {
  if (fixedMs > 0) return { minMs: fixedMs, heldMs: fixedMs, honorsAskedTime: false };
  const floorMs = longestHold.isKnown ? STALLED_MS_MIN : UNKNOWN_STALLED_MS;
  const heldMs = Math.max(floorMs, Math.round(2 * longestHold.heldMs));
  return { minMs: STALLED_MS_MIN, heldMs, honorsAskedTime: true };
}

/**
 * See `SubscriptionSummary.late_after_ms`. A message is not late before {@link classifyHeads} would
 * call it held, so that a stuck consumer is not first reported as idle.
 */
export function lateAfterMs(heads: readonly QueueHead[], limits: StallLimits): number {
  const allowedMs = ({ message, askedLeftMs }: QueueHead): number =>
    limits.honorsAskedTime && askedLeftMs !== null
      ? Math.round(message.heldMs + askedLeftMs) + limits.minMs
      : 0;
  return heads.reduce((longestMs, head) => Math.max(longestMs, allowedMs(head)), limits.heldMs);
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
export function classifyHeads(heads: readonly QueueHead[], limits: StallLimits): BlockerKind[] {
  const { minMs, heldMs } = limits;
  const working = new Set<string>();
  for (const { message, openCount, stalledMs } of heads) {
    const hasBacklog = message.attempt === 0 ? openCount > PULL_BATCH : message.heldMs >= minMs;
    if (hasBacklog && !message.retrying && stalledMs < heldMs) working.add(message.clientId);
  }
  return heads.map(({ message, stalledMs, isOrdered, isOvertaken, askedLeftMs }) => {
    const isAsked = askedLeftMs !== null && limits.honorsAskedTime;
    // A consumer that still receives gets an expired message again at once.
    const isHeld = isAsked
      ? -askedLeftMs >= minMs
      : !message.retrying &&
        Math.min(message.heldMs, stalledMs) >= heldMs &&
        (isOvertaken || !working.has(message.clientId));
    // The end of a duration that the client chose is no failure until the message is delivered again.
    const isRetrying = message.retrying && !isAsked;
    const isFailing = (isRetrying || message.attempt > 1) && message.openMs >= minMs;
    // After a failure, a whole ordered batch is delivered again with a higher attempt count.
    if (isOrdered) {
      const isBlocked = isHeld || (isFailing && stalledMs >= minMs);
      return isBlocked ? blockerKind.ORDERED : blockerKind.NONE;
    }
    if (isHeld) return blockerKind.HELD;
    return isFailing ? blockerKind.FAILING : blockerKind.NONE;
  });
}
