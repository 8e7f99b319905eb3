/** A delivery as the log has it: what was asked for, when, and the lease it got. */
export interface DeliveryFacts {
  /** Store timestamp of the entry. */
  readonly nowMs: number;
  readonly leaseId: number;
  readonly invisibleMs: number;
  readonly attemptId: string | null;
  readonly autoRenew: boolean;
  /** The offsets to deliver, in order. */
  readonly wanted: readonly number[];
  /** Offsets to be counted as consumed instead. */
  readonly dropped: readonly number[];
  /** New offsets below were looked at. */
  readonly endOffset: number;
  /** The offsets that were actually delivered, and the attempt number of each. */
  readonly offsets: readonly number[];
  readonly attempts: readonly number[];
}

export type ModelOutcome = 'done' | 'ignored' | 'stale';

/** What the model has to know of a queue and a group. */
export interface DeliverySubject {
  /** Whether the group's filter lets the message through. */
  wants(offset: number): boolean;
  readonly maxAttempts: () => number;
  /** A lite topic delivers no new message while an earlier delivery is unacknowledged. */
  readonly isLite?: boolean;
  /** Called when a message is redelivered although its lease should have been renewed. */
  renewalMissed(offset: number): void;
}

/**
 * A simple reference model of a consumer group's progress in one queue, with one record per
 * message. Its methods update the model, and return the expected response or a violation.
 */
export interface DeliveryModel {
  /** The index of the entry that set the group's start offset; 0 = it started by default. */
  readonly epoch: number;
  /** Every message below is consumed. */
  readonly committedOffset: number;
  isConsumed(offset: number): boolean;
  /** Whether a receive at this time would deliver a message, if the queue ends at `endOffset`. */
  available(nowMs: number, endOffset: number): boolean;
  /** Delivered, unacknowledged messages, whether visible again or not. */
  openOffsets(): number[];
  /** @returns what is wrong with it; null = nothing */
  delivered(facts: DeliveryFacts): string | null;
  ack(offset: number, leaseId: number): ModelOutcome;
  changeInvisible(
    offsets: readonly number[],
    leaseId: number,
    visibleAtMs: number,
    suspend: boolean,
    newLeaseId: number,
  ): ModelOutcome;
  renew(leaseIds: readonly number[], visibleAtMs: number, release: boolean): void;
  /** The client committed `offset`: all earlier messages are consumed. */
  skipTo(offset: number): void;
  /** The message was copied to the dead-letter queue. */
  deadLetter(offset: number): ModelOutcome;
}

/** The start position of a group after a reset. */
export interface DeliveryStart {
  readonly offset: number;
  readonly epoch: number;
}

/**
 * Compares a granted lease with the expected deliveries.
 * @returns the violation, or null
 */
export function compareGrant(
  offsets: readonly number[],
  attempts: readonly number[],
  facts: DeliveryFacts,
): string | null {
  const expected = offsets.map((offset, i) => `${offset}#${attempts[i]}`).join(' ');
  const actual = facts.offsets.map((offset, i) => `${offset}#${facts.attempts[i]}`).join(' ');
  if (expected === actual) return null;
  return `the lease is for [${actual}] (offset#delivery), expected [${expected}]`;
}
