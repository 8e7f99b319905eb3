import {
  compareGrant,
  type DeliveryFacts,
  type DeliveryModel,
  type DeliveryStart,
  type DeliverySubject,
  type ModelOutcome,
} from './delivery-facts.js';

interface Held {
  attempt: number;
  visibleAtMs: number;
  suspended: boolean;
  /** Handles of the delivery that holds it, the first one and those of later changes. */
  leases: number[];
  autoRenew: boolean;
}

/**
 * Unordered consumption: any message may be delivered to one consumer at a time until acknowledged.
 */
export class ConcurrentModel implements DeliveryModel {
  readonly #subject: DeliverySubject;
  readonly #held = new Map<number, Held>();
  /** Messages from this offset on were never delivered; earlier ones are leased or consumed. */
  #next: number;
  readonly epoch: number;

  constructor(subject: DeliverySubject, start: DeliveryStart) {
    this.#subject = subject;
    this.#next = start.offset;
    this.epoch = start.epoch;
  }

  get committedOffset(): number {
    return Math.min(this.#next, ...this.#held.keys());
  }

  isConsumed(offset: number): boolean {
    return offset < this.#next && !this.#held.has(offset);
  }

  available(nowMs: number, endOffset: number): boolean {
    const isHidden = ({ visibleAtMs }: Held): boolean => visibleAtMs > nowMs;
    if (this.#subject.isLite === true && [...this.#held.values()].some(isHidden)) return false;
    for (const held of this.#held.values()) {
      const attempt = held.attempt + (held.suspended ? 0 : 1);
      if (held.visibleAtMs <= nowMs && attempt <= this.#subject.maxAttempts()) return true;
    }
    for (let offset = this.#next; offset < endOffset; offset++)
      if (this.#subject.wants(offset)) return true;
    return false;
  }

  openOffsets(): number[] {
    return [...this.#held.keys()];
  }

  delivered(facts: DeliveryFacts): string | null {
    const { nowMs, leaseId, invisibleMs, autoRenew } = facts;
    const expected: number[] = [];
    const attempts: number[] = [];
    for (const offset of facts.dropped) {
      // It was acknowledged while the command was in flight.
      if (this.isConsumed(offset)) continue;
      if (this.#subject.wants(offset)) return `message ${offset} was skipped`;
      const held = this.#held.get(offset);
      if (held !== undefined && held.visibleAtMs <= nowMs) this.#held.delete(offset);
    }
    const fresh = facts.offsets.find((offset) => offset >= this.#next);
    if (this.#subject.isLite === true && fresh !== undefined && this.#held.size > 0)
      return `message ${fresh} of a lite topic overtakes message ${this.committedOffset}`;
    for (const offset of facts.wanted) {
      const held = this.#held.get(offset);
      if (this.isConsumed(offset)) continue;
      if (held !== undefined && held.visibleAtMs > nowMs) continue;
      const attempt = held === undefined ? 1 : held.attempt + (held.suspended ? 0 : 1);
      // Its attempts ran out while the command was in flight, so it goes to the dead-letter queue.
      if (attempt > this.#subject.maxAttempts()) continue;
      const fault = this.#skipTo(offset);
      if (fault !== null) return fault;
      if (held?.autoRenew === true) this.#subject.renewalMissed(offset);
      this.#next = Math.max(this.#next, offset + 1);
      const visibleAtMs = nowMs + invisibleMs;
      const leases = [leaseId];
      this.#held.set(offset, { attempt, visibleAtMs, suspended: false, leases, autoRenew });
      expected.push(offset);
      attempts.push(attempt);
    }
    return this.#skipTo(facts.endOffset) ?? compareGrant(expected, attempts, facts);
  }

  ack(offset: number, leaseId: number): ModelOutcome {
    if (this.isConsumed(offset)) return 'done';
    const held = this.#held.get(offset);
    if (held === undefined || !held.leases.includes(leaseId)) return 'stale';
    this.#held.delete(offset);
    return 'done';
  }

  changeInvisible(
    offsets: readonly number[],
    leaseId: number,
    visibleAtMs: number,
    suspend: boolean,
    newLeaseId: number,
  ): ModelOutcome {
    let outcome: ModelOutcome = 'stale';
    for (const offset of offsets) {
      const held = this.#held.get(offset);
      if (held === undefined) continue;
      // An operator who releases retries names the last lease of the broker group.
      const isRelease = suspend && leaseId > held.leases[0]!;
      if (!isRelease && !held.leases.includes(leaseId)) continue;
      held.visibleAtMs = visibleAtMs;
      held.suspended = suspend;
      held.autoRenew = false;
      held.leases.push(newLeaseId);
      outcome = 'done';
    }
    return outcome;
  }

  renew(leaseIds: readonly number[], visibleAtMs: number, release: boolean): void {
    for (const held of this.#held.values()) {
      if (!held.autoRenew || !leaseIds.includes(held.leases[held.leases.length - 1]!)) continue;
      held.visibleAtMs = visibleAtMs;
      if (release) held.autoRenew = false;
    }
  }

  skipTo(offset: number): void {
    for (const held of [...this.#held.keys()]) if (held < offset) this.#held.delete(held);
    this.#next = Math.max(this.#next, offset);
  }

  deadLetter(offset: number): ModelOutcome {
    this.#held.delete(offset);
    return offset < this.#next ? 'done' : 'stale';
  }

  /** Skips the new messages below `offset`, which must all be filtered out. */
  #skipTo(offset: number): string | null {
    for (; this.#next < offset; this.#next++) {
      if (this.#subject.wants(this.#next)) return `message ${this.#next} was skipped`;
    }
    return null;
  }
}
