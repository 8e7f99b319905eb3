/*
 * The replicated delivery state of one consumer group in one queue: its consumer offset, its leases
 * with their invisible duration, and the delivery attempts that drive retry backoff and the
 * dead-letter queue. concurrent-delivery.ts and ordered-delivery.ts (FIFO) implement it.
 *
 * Invariants: delivery is at least once. The state depends only on the applied commands and their
 * entries' timestamps, so an expired lease changes nothing until a later command redelivers its
 * messages.
 *
 * Callers: state/commands changes the state; leader/receive reads it to plan deliveries.
 */

import { type GroupMs } from '@raftmq/base';

/** Some consecutive offsets of a delivery command. */
export interface DeliveryRun {
  readonly fromOffset: number;
  readonly count: number;
  /** Counted as consumed without a delivery, because the messages are filtered out or deleted. */
  readonly dropped: boolean;
}

/** The content of a delivery command for one (group, topic, queue). */
export interface DeliveryOrder {
  readonly runs: readonly DeliveryRun[];
  /** New offsets below this offset that are in no run were skipped, and count as consumed. */
  readonly endOffset: number;
  readonly clientId: string;
  readonly autoRenew: boolean;
  readonly invisibleMs: number;
  /** The client's attempt id. A call that repeats it indicates that the response was lost. */
  readonly attemptId: string | null;
}

/** The messages actually leased, as parallel lists: retries, then new messages, each ascending. */
export interface DeliveryGrant {
  readonly leaseId: number;
  readonly offsets: readonly number[];
  readonly attempts: readonly number[];
}

/**
 * The result of an acknowledgment, a change of invisible duration or a dead-letter move.
 * - `done`: it took effect, now or earlier.
 * - `ignored`: no effect, but reported as success, as RocketMQ does for a FIFO group. A repeated response
 *   has replaced the receipt handle, or the message whose invisible duration is to change is consumed.
 * - `stale`: the message has been redelivered since, or was never delivered.
 */
export type DeliveryOutcome = 'done' | 'ignored' | 'stale';

/** What may be delivered now. The caller turns it into a {@link DeliveryOrder}. */
export interface DeliveryPlan {
  /** Offsets to redeliver, in this order. */
  readonly retries: readonly number[];
  /** Offsets whose attempts are used up: they go to the dead-letter queue first. */
  readonly exhausted: readonly number[];
  /** Up to `newMax` new messages may be delivered, starting at this offset. */
  readonly newFromOffset: number;
  readonly newMax: number;
  /** The group time at which the plan may change; Infinity if only an event can change it. */
  readonly recheckAtMs: GroupMs;
  /** New messages are held back because too many are unacknowledged. */
  readonly limited: boolean;
}

/** The delivery history of an unacknowledged message. */
export interface DeliveryHistory {
  /** The number of deliveries, including the current delivery. */
  readonly attempts: number;
  readonly firstAtMs: GroupMs;
  readonly lastAtMs: GroupMs;
}

/** A lease that is renewed automatically. */
export interface RenewableLease {
  readonly leaseId: number;
  readonly clientId: string;
  readonly grantedAtMs: GroupMs;
  readonly visibleAtMs: GroupMs;
  readonly renewals: number;
  /** Whether the client has the messages, as confirmed by an ack or by the granting leader. */
  readonly known: boolean;
  /** The attempt id of the receive call that got the lease. */
  readonly attemptId: string | null;
  /** The delivery attempt of the lease's first unacknowledged message. */
  readonly attempt: number;
}

/** Messages of one lease that are neither acknowledged nor visible again. */
export interface Holding {
  readonly clientId: string;
  readonly grantedAtMs: GroupMs;
  /** May be 0. */
  readonly count: number;
}

/** A delivered message that is not acknowledged. */
export interface OpenDelivery extends DeliveryHistory {
  readonly offset: number;
  /** The client of the last delivery. */
  readonly clientId: string;
  readonly visibleAtMs: GroupMs;
  /** Its lease expired or its invisible duration was changed, which is how a client rejects it. */
  readonly isRetrying: boolean;
  /** The client has asked for the time until `visibleAtMs`, and the broker does not renew it. */
  readonly isClientTimed: boolean;
}

/** Generates lease ids, which increase, are never reused, and are equal on all replicas. */
export interface LeaseSequence {
  take(): number;
}

export interface PlanRequest {
  readonly nowMs: GroupMs;
  readonly batchSize: number;
  readonly attemptId: string | null;
  readonly maxAttempts: number;
  /** The limit on unacknowledged messages per queue. At the limit, no new message is delivered. */
  readonly openMax: number;
}

/**
 * The delivery state of one consumer group in one queue. `nowMs` is always the store timestamp of
 * the applied entry, except in {@link plan}.
 */
export interface DeliveryState {
  readonly kind: 'concurrent' | 'ordered';
  /**
   * The index of the entry that last set or reset the offset in this queue, or 0. A delivery
   * planned before that entry must not be applied after it.
   */
  readonly epoch: number;
  /** The consumer offset: every message below it is consumed. */
  readonly committedOffset: number;
  /** Messages at or after this offset have never been delivered. */
  readonly nextOffset: number;
  /** Whether the message is acknowledged, dead-lettered or skipped, and so is never redelivered. */
  isConsumed(offset: number): boolean;
  /** The number of delivered but unacknowledged messages, including those with expired leases. */
  readonly openCount: number;
  /** Whether the state is just its committed offset, with no leases or attempt counts. */
  readonly quiet: boolean;
  /** Determines what may be delivered now, without changing the state. */
  plan(request: PlanRequest): DeliveryPlan;
  /**
   * Leases the available messages of the order. Other commands may have been applied since the
   * order was planned: a message with no attempt left is omitted, and in a FIFO queue so are all
   * later messages.
   * @param leaseId an unused lease id
   */
  deliver(
    order: DeliveryOrder,
    leaseId: number,
    nowMs: GroupMs,
    maxAttempts?: number,
  ): DeliveryGrant;
  ack(offset: number, leaseId: number): DeliveryOutcome;
  /**
   * Changes the invisible duration of offsets of one lease. The offsets stay in one lease.
   * @param suspend whether the next delivery does not count as another attempt
   * @returns one outcome for all offsets, and the lease id for new receipt handles
   */
  changeInvisible(
    offsets: readonly number[],
    leaseId: number,
    visibleAtMs: GroupMs,
    suspend: boolean,
    sequence: LeaseSequence,
  ): { readonly outcome: DeliveryOutcome; readonly leaseId: number };
  /** Marks a dead-lettered message as consumed, regardless of its lease. */
  complete(offset: number): DeliveryOutcome;
  /** Marks all messages below `offset` as consumed, regardless of leases. Never moves back. */
  skipTo(offset: number): void;
  /** The history of a message that is in flight or awaits redelivery; otherwise null. */
  history(offset: number): DeliveryHistory | null;
  /** The outcome that an ack would have now, or `open` if it would take effect. Changes nothing. */
  check(offset: number, leaseId: number): DeliveryOutcome | 'open';
  /**
   * Sets the expiry of auto-renewed leases. Unknown lease ids are skipped.
   * @param release whether this is the last renewal
   * @param known whether the client is confirmed to have the messages
   */
  renew(leaseIds: readonly number[], visibleAtMs: GroupMs, release: boolean, known: boolean): void;
  /** The unacknowledged offsets that the lease still holds. */
  openOffsets(leaseId: number): readonly number[];
  /** The messages that each lease holds at this time. */
  holdings(nowMs: GroupMs): Iterable<Holding>;
  /** The messages that {@link openCount} counts, by ascending offset. */
  openDeliveries(nowMs: GroupMs): Iterable<OpenDelivery>;
  /** How many of {@link openDeliveries} are retrying. */
  retryingCount(nowMs: GroupMs): number;
  /** Whether the lease exists and is renewed automatically. */
  isRenewed(leaseId: number): boolean;
  /** The leases that are renewed automatically. */
  renewable(): Iterable<RenewableLease>;
  /**
   * The first offset that is in flight, or has awaited redelivery only since `sinceMs` or later;
   * null if there is none.
   */
  firstWaiting(sinceMs: GroupMs): number | null;
  /** The earliest time at which something in flight becomes visible; Infinity when nothing is. */
  earliestVisibleAtMs(): GroupMs;
}
