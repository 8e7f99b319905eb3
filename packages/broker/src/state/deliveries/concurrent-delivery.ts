import { assert, type GroupMs } from '@raftmq/base';
import { type BinaryReader, type DeliveryHead } from '@raftmq/broker-store/schema';
import {
  DeliverySnapshot,
  type SavedLease,
  type SavedSlot,
  type LeaseExpiry,
} from './concurrent-row.js';
import {
  type DeliveryGrant,
  type DeliveryHistory,
  type DeliveryOrder,
  type DeliveryOutcome,
  type DeliveryPlan,
  type DeliveryState,
  type LeaseSequence,
  type OpenDelivery,
  type PlanRequest,
  type Holding,
  type RenewableLease,
} from './delivery.js';
import { DueQueue, type DueItem } from '../common/due-queue.js';

/** Offsets that were delivered together, or whose invisible duration was changed together. */
interface Lease extends SavedLease, DueItem {
  /** Its `visibleAtMs` equals `dueMs`. */
  expiry: LeaseExpiry;
  /** May name offsets that have left the lease since. */
  readonly offsets: number[];
  openCount: number;
}

interface Slot extends SavedSlot {
  readonly lease: Lease;
}

/**
 * Shared, always empty containers for queues with no open message. Most queues are idle, and
 * separate containers would take 450 bytes each.
 */
const NOTHING_OPEN = {
  slots: new Map<number, Slot>(),
  leases: new Map<number, Lease>(),
  due: new DueQueue<Lease>(),
};

/**
 * The delivery state of a concurrent (non-FIFO) consumer group in one queue.
 *
 * 0 |-- consumed --| committed |-- open or consumed --| next |-- undelivered --| end
 *
 * Only *open* offsets take memory: those delivered and not acknowledged, whether or not their
 * invisible duration has expired. An offset below `next` that is not open is consumed. An expired
 * lease changes nothing by itself: its offsets can be redelivered, and until then a late
 * acknowledgment still counts.
 */
export class ConcurrentDelivery implements DeliveryState {
  readonly kind = 'concurrent';
  readonly epoch: number;
  #nextOffset: number;
  /** In ascending order: new offsets are appended, and a redelivery replaces a value in place. */
  #open = NOTHING_OPEN.slots;
  #leases = NOTHING_OPEN.leases;
  #due = NOTHING_OPEN.due;
  /** Advances over the keys of #open as they are removed, to find the committed offset cheaply. */
  #cursor: Iterator<number> | null = null;
  #firstOpen = -1;
  /** The copy-on-write snapshot that has not made its copy yet, if any. */
  #snapshot: DeliverySnapshot | null = null;

  constructor(nextOffset = 0, epoch = 0) {
    this.#nextOffset = nextOffset;
    this.epoch = epoch;
  }

  get nextOffset(): number {
    return this.#nextOffset;
  }

  isConsumed(offset: number): boolean {
    return offset < this.#nextOffset && !this.#open.has(offset);
  }

  get openCount(): number {
    return this.#open.size;
  }

  get quiet(): boolean {
    return this.#open.size === 0;
  }

  get committedOffset(): number {
    if (this.#open.size === 0) return this.#nextOffset;
    while (!this.#open.has(this.#firstOpen)) {
      this.#cursor ??= this.#open.keys();
      const step = this.#cursor.next();
      if (step.done === true) this.#cursor = null;
      else this.#firstOpen = step.value;
    }
    return this.#firstOpen;
  }

  plan(request: PlanRequest): DeliveryPlan {
    const capacity = Math.max(0, request.openMax - this.#open.size);
    const retries: number[] = [];
    const exhausted: number[] = [];
    const scanned: Lease[] = [];
    for (let lease = this.#due.peek(); lease !== undefined; lease = this.#due.peek()) {
      if (lease.dueMs > request.nowMs) break;
      if (retries.length >= request.batchSize || exhausted.length >= request.batchSize) break;
      scanned.push(this.#due.pop()!);
      for (const offset of lease.offsets) {
        const slot = this.#open.get(offset);
        if (slot?.lease !== lease) continue;
        const list = nextAttempt(slot) > request.maxAttempts ? exhausted : retries;
        if (list.length < request.batchSize) list.push(offset);
      }
    }
    const recheckAtMs = this.#due.peek()?.dueMs ?? Infinity;
    for (const lease of scanned) this.#due.push(lease);
    retries.sort((a, b) => a - b);
    return {
      retries,
      exhausted,
      newFromOffset: this.#nextOffset,
      newMax: Math.min(request.batchSize, capacity),
      recheckAtMs: Math.max(recheckAtMs, request.nowMs + 1),
      limited: capacity === 0,
    };
  }

  deliver(
    order: DeliveryOrder,
    leaseId: number,
    nowMs: GroupMs,
    maxAttempts = Infinity,
  ): DeliveryGrant {
    const lease = newLease(leaseId, leaseId, order, nowMs, nowMs + order.invisibleMs, false);
    const attempts: number[] = [];
    let slot: Slot = { lease, attempt: 1, firstAtMs: nowMs };
    for (const run of order.runs) {
      for (let offset = run.fromOffset; offset < run.fromOffset + run.count; offset++) {
        if (offset >= this.#nextOffset) {
          if (run.dropped) continue;
          if (slot.attempt !== 1 || slot.firstAtMs !== nowMs)
            slot = { lease, attempt: 1, firstAtMs: nowMs };
          this.#nextOffset = offset + 1;
        } else {
          const before = this.#open.get(offset);
          // The message was acknowledged or redelivered while this command was in flight.
          if (before === undefined || before.lease.dueMs > nowMs) continue;
          if (!run.dropped && nextAttempt(before) > maxAttempts) continue;
          this.#leave(before.lease);
          if (run.dropped) {
            this.#snapshot?.keepSlot(offset);
            this.#open.delete(offset);
            continue;
          }
          const attempt = nextAttempt(before);
          const { firstAtMs } = before;
          if (slot.attempt !== attempt || slot.firstAtMs !== firstAtMs)
            slot = { lease, attempt, firstAtMs };
        }
        this.#hold(offset, slot);
        attempts.push(slot.attempt);
      }
    }
    this.#nextOffset = Math.max(this.#nextOffset, order.endOffset);
    this.#keep(lease);
    return { leaseId, offsets: lease.offsets, attempts };
  }

  ack(offset: number, leaseId: number): DeliveryOutcome {
    const slot = this.#open.get(offset);
    if (slot === undefined) return offset < this.#nextOffset ? 'done' : 'stale';
    // The receipt handle belongs to an earlier delivery of the message.
    if (leaseId < slot.lease.firstId) return 'stale';
    const { lease } = slot;
    this.#snapshot?.keepExpiry(lease);
    if (lease.openCount > 1 && !lease.expiry.known) lease.expiry = { ...lease.expiry, known: true };
    this.#close(offset, slot);
    return 'done';
  }

  complete(offset: number): DeliveryOutcome {
    const slot = this.#open.get(offset);
    if (slot !== undefined) this.#close(offset, slot);
    return offset < this.#nextOffset ? 'done' : 'stale';
  }

  skipTo(offset: number): void {
    for (const [open, slot] of this.#open) {
      if (open >= offset) break;
      this.#close(open, slot);
    }
    this.#nextOffset = Math.max(this.#nextOffset, offset);
  }

  history(offset: number): DeliveryHistory | null {
    const slot = this.#open.get(offset);
    if (slot === undefined) return null;
    const { attempt: attempts, firstAtMs, lease } = slot;
    return { attempts, firstAtMs, lastAtMs: lease.grantedAtMs };
  }

  /**
   * How the last delivery of an open message ended. It is `reported` if its invisible duration was
   * changed and the attempt counts. Otherwise, the message was `alone` in its lease, or in a batch.
   * After a restart, a lease has only its open messages.
   */
  lastOutcome(offset: number): 'reported' | 'alone' | 'batch returned' | 'batch expired' {
    const { id, firstId, suspended, offsets } = this.#open.get(offset)!.lease;
    if (id !== firstId && !suspended) return 'reported';
    if (offsets.length === 1) return 'alone';
    return suspended ? 'batch returned' : 'batch expired';
  }

  changeInvisible(
    offsets: readonly number[],
    leaseId: number,
    visibleAtMs: GroupMs,
    suspend: boolean,
    sequence: LeaseSequence,
  ): { readonly outcome: DeliveryOutcome; readonly leaseId: number } {
    let outcome: DeliveryOutcome = 'stale';
    let from = null as Lease | null;
    let to = null as Lease | null;
    let slot = null as Slot | null;
    for (const offset of offsets) {
      const before = this.#open.get(offset);
      if (before === undefined || leaseId < before.lease.firstId) continue;
      if (to === null || before.lease !== from) {
        if (to !== null) this.#keep(to);
        from = before.lease;
        const owner = { clientId: from.clientId, autoRenew: false, attemptId: null };
        to = newLease(sequence.take(), from.firstId, owner, from.grantedAtMs, visibleAtMs, suspend);
        slot = null;
      }
      const { attempt, firstAtMs } = before;
      if (slot?.attempt !== attempt || slot.firstAtMs !== firstAtMs)
        slot = { lease: to, attempt, firstAtMs };
      this.#hold(offset, slot);
      this.#leave(before.lease);
      outcome = 'done';
    }
    if (to !== null) this.#keep(to);
    return { outcome, leaseId: to?.id ?? leaseId };
  }

  check(offset: number, leaseId: number): DeliveryOutcome | 'open' {
    const slot = this.#open.get(offset);
    if (slot === undefined) return offset < this.#nextOffset ? 'done' : 'stale';
    return leaseId < slot.lease.firstId ? 'stale' : 'open';
  }

  renew(leaseIds: readonly number[], visibleAtMs: GroupMs, release: boolean, known: boolean): void {
    for (const id of leaseIds) {
      const lease = this.#leases.get(id);
      if (lease?.expiry.autoRenew !== true) continue;
      const { expiry } = lease;
      this.#snapshot?.keepExpiry(lease);
      lease.expiry = {
        visibleAtMs,
        autoRenew: !release,
        renewals: expiry.renewals + 1,
        known: expiry.known || known,
        attemptId: release ? null : expiry.attemptId,
      };
      this.#due.move(lease, visibleAtMs);
    }
  }

  openOffsets(leaseId: number): readonly number[] {
    const lease = this.#leases.get(leaseId);
    if (lease === undefined) return [];
    return lease.offsets.filter((offset) => this.#open.get(offset)?.lease === lease);
  }

  *holdings(nowMs: GroupMs): Iterable<Holding> {
    for (const { clientId, grantedAtMs, dueMs, openCount } of this.#leases.values())
      yield { clientId, grantedAtMs, count: dueMs > nowMs ? openCount : 0 };
  }

  *openDeliveries(nowMs: GroupMs): Iterable<OpenDelivery> {
    for (const [offset, { lease, attempt: attempts, firstAtMs }] of this.#open) {
      const { clientId, grantedAtMs: lastAtMs, dueMs: visibleAtMs } = lease;
      const times = { firstAtMs, lastAtMs, visibleAtMs };
      const isClientTimed = !lease.expiry.autoRenew && !isRetrying(lease, -Infinity);
      yield {
        offset,
        clientId,
        attempts,
        ...times,
        isRetrying: isRetrying(lease, nowMs),
        isClientTimed,
      };
    }
  }

  retryingCount(nowMs: GroupMs): number {
    let count = 0;
    for (const lease of this.#leases.values())
      if (isRetrying(lease, nowMs)) count += lease.openCount;
    return count;
  }

  isRenewed(leaseId: number): boolean {
    return this.#leases.get(leaseId)?.expiry.autoRenew === true;
  }

  *renewable(): Iterable<RenewableLease> {
    for (const lease of this.#leases.values()) {
      if (!lease.expiry.autoRenew) continue;
      const { id: leaseId, clientId, grantedAtMs } = lease;
      const { visibleAtMs, renewals, known, attemptId } = lease.expiry;
      const attempt = this.#attemptOf(lease);
      const times = { grantedAtMs, visibleAtMs, renewals };
      yield { leaseId, clientId, ...times, known, attemptId, attempt };
    }
  }

  firstWaiting(sinceMs: GroupMs): number | null {
    for (const [offset, { lease }] of this.#open) if (lease.dueMs >= sinceMs) return offset;
    return null;
  }

  earliestVisibleAtMs(): GroupMs {
    return this.#due.peek()?.dueMs ?? Infinity;
  }

  /** @param isLazy true for copy-on-write; false copies the state during this call */
  snapshot(isLazy: boolean): DeliverySnapshot {
    const parts = [this.epoch, this.#nextOffset, this.#open] as const;
    if (isLazy) {
      this.#snapshot?.copy();
      return (this.#snapshot = new DeliverySnapshot(...parts, () => (this.#snapshot = null)));
    }
    const snapshot = new DeliverySnapshot(...parts);
    snapshot.copy();
    return snapshot;
  }

  /** Reads what `writeSnapshot` wrote. */
  static read(head: DeliveryHead, reader: BinaryReader): ConcurrentDelivery {
    const state = new ConcurrentDelivery(head.offset, head.epoch);
    const leases: Lease[] = [];
    for (let left = head.leaseCount; left > 0; left--) leases.push(readLease(reader));
    let offset = 0;
    for (let left = reader.count(5); left > 0; left--) {
      offset += reader.varint();
      const end = offset + reader.varint();
      if (end > state.#nextOffset) reader.fail('has an open offset that was never delivered');
      const lease = leases[reader.varint()];
      if (lease === undefined) reader.fail('names a lease it does not have');
      const attempt = reader.varint();
      const slot: Slot = { lease, attempt, firstAtMs: lease.grantedAtMs - reader.varint() };
      for (; offset < end; offset++) state.#hold(offset, slot);
    }
    for (const lease of leases) state.#keep(lease);
    return state;
  }

  #attemptOf(lease: Lease): number {
    for (const offset of lease.offsets) {
      const slot = this.#open.get(offset);
      if (slot?.lease === lease) return slot.attempt;
    }
    return 1;
  }

  #hold(offset: number, slot: Slot): void {
    if (this.#open === NOTHING_OPEN.slots) {
      this.#open = new Map();
      this.#leases = new Map();
      this.#due = new DueQueue();
    }
    this.#snapshot?.keepSlot(offset);
    this.#open.set(offset, slot);
    slot.lease.offsets.push(offset);
  }

  #keep(lease: Lease): void {
    if (lease.offsets.length === 0) return;
    assert(!this.#leases.has(lease.id), 'lease ids are never reused');
    lease.openCount = lease.offsets.length;
    this.#leases.set(lease.id, lease);
    this.#due.push(lease);
  }

  #close(offset: number, slot: Slot): void {
    this.#snapshot?.keepSlot(offset);
    this.#open.delete(offset);
    this.#leave(slot.lease);
    if (this.#open.size > 0) return;
    this.#open = NOTHING_OPEN.slots;
    this.#leases = NOTHING_OPEN.leases;
    this.#due = NOTHING_OPEN.due;
    this.#cursor = null;
  }

  #leave(lease: Lease): void {
    lease.openCount--;
    assert(lease.openCount >= 0, 'a lease loses an offset once');
    if (lease.openCount > 0) return;
    this.#leases.delete(lease.id);
    this.#due.remove(lease);
  }
}

function isRetrying({ id, firstId, dueMs, expiry }: Lease, nowMs: GroupMs): boolean {
  return dueMs <= nowMs || id !== firstId || (expiry.renewals > 0 && !expiry.autoRenew);
}

function nextAttempt(slot: Slot): number {
  return slot.lease.suspended ? slot.attempt : slot.attempt + 1;
}

function newLease(
  id: number,
  firstId: number,
  owner: Pick<DeliveryOrder, 'clientId' | 'autoRenew' | 'attemptId'>,
  grantedAtMs: GroupMs,
  visibleAtMs: GroupMs,
  suspended: boolean,
): Lease {
  return {
    id,
    firstId,
    clientId: owner.clientId,
    grantedAtMs,
    suspended,
    expiry: {
      visibleAtMs,
      autoRenew: owner.autoRenew,
      renewals: 0,
      known: false,
      attemptId: owner.autoRenew ? owner.attemptId : null,
    },
    offsets: [],
    openCount: 0,
    dueMs: visibleAtMs,
    heapIndex: -1,
  };
}

function readLease(reader: BinaryReader): Lease {
  const id = reader.varint();
  const firstId = id - reader.varint();
  const clientId = reader.text();
  const flags = reader.byte();
  if (flags > 15) reader.fail(`has lease flags ${flags}`);
  const attemptId = (flags & 8) !== 0 ? reader.text() : null;
  const grantedAtMs = reader.varint();
  const visibleAtMs = reader.varint();
  const owner = { clientId, autoRenew: (flags & 1) !== 0, attemptId };
  const lease = newLease(id, firstId, owner, grantedAtMs, visibleAtMs, (flags & 2) !== 0);
  lease.expiry = { ...lease.expiry, known: (flags & 4) !== 0, renewals: reader.varint() };
  return lease;
}
