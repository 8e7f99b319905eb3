import { type Steps, type GroupMs } from '@raftmq/base';
import { type BinaryWriter } from '@raftmq/broker-store/schema';

/** The expiry and renewal state of a lease. It is immutable, so that snapshots can share it. */
export interface LeaseExpiry {
  readonly visibleAtMs: GroupMs;
  readonly autoRenew: boolean;
  readonly renewals: number;
  readonly known: boolean;
  /** Kept only for auto-renewed leases, because other leases expire soon. */
  readonly attemptId: string | null;
}

/** The saved fields of a lease. */
export interface SavedLease {
  readonly id: number;
  /** Receipt handles from this id on are valid: the delivery's and those of later changes. */
  readonly firstId: number;
  readonly clientId: string;
  readonly grantedAtMs: GroupMs;
  /** The next delivery does not count as one more attempt. */
  readonly suspended: boolean;
  readonly expiry: LeaseExpiry;
}

/** Shared by offsets of one lease with the same attempt and the same first delivery. */
export interface SavedSlot {
  readonly lease: SavedLease;
  readonly attempt: number;
  /** Time of attempt 1. */
  readonly firstAtMs: GroupMs;
}

/** A point-in-time copy of a concurrent delivery: parallel lists over its open offsets. */
interface FrozenDelivery {
  readonly epoch: number;
  readonly nextOffset: number;
  readonly offsets: readonly number[];
  readonly slots: readonly SavedSlot[];
  readonly expiries: readonly LeaseExpiry[];
}

/**
 * A copy-on-write snapshot of a concurrent delivery. Until the copy is made, the delivery reports
 * each slot and lease expiry before changing it.
 */
export class DeliverySnapshot {
  readonly #epoch: number;
  readonly #nextOffset: number;
  readonly #open: ReadonlyMap<number, SavedSlot>;
  readonly #slotsBefore = new Map<number, SavedSlot>();
  readonly #expiriesBefore = new Map<SavedLease, LeaseExpiry>();
  readonly #copied: () => void;
  #frozen: FrozenDelivery | null = null;

  /**
   * @param open the live map of open offsets, in ascending order
   * @param copied called once the copy is made and changes no longer need to be reported
   */
  constructor(
    epoch: number,
    nextOffset: number,
    open: ReadonlyMap<number, SavedSlot>,
    copied = (): void => undefined,
  ) {
    this.#epoch = epoch;
    this.#nextOffset = nextOffset;
    this.#open = open;
    this.#copied = copied;
  }

  keepSlot(offset: number): void {
    if (offset < this.#nextOffset && !this.#slotsBefore.has(offset))
      this.#slotsBefore.set(offset, this.#open.get(offset)!);
  }

  keepExpiry(lease: SavedLease): void {
    if (!this.#expiriesBefore.has(lease)) this.#expiriesBefore.set(lease, lease.expiry);
  }

  /** Takes a millisecond or two for a queue at its limit. */
  copy(): FrozenDelivery {
    if (this.#frozen !== null) return this.#frozen;
    const offsets: number[] = [];
    const slots: SavedSlot[] = [];
    const expiries: LeaseExpiry[] = [];
    const add = (offset: number, slot = this.#slotsBefore.get(offset)!): void => {
      offsets.push(offset);
      slots.push(slot);
      expiries.push(this.#expiriesBefore.get(slot.lease) ?? slot.lease.expiry);
    };
    const changed = [...this.#slotsBefore.keys()].sort((a, b) => a - b);
    let at = 0;
    for (const [offset, slot] of this.#open) {
      if (offset >= this.#nextOffset) break;
      while (at < changed.length && changed[at]! <= offset) add(changed[at++]!);
      if (offsets.at(-1) !== offset) add(offset, slot);
    }
    while (at < changed.length) add(changed[at++]!);
    this.#copied();
    return (this.#frozen = {
      epoch: this.#epoch,
      nextOffset: this.#nextOffset,
      offsets,
      slots,
      expiries,
    });
  }
}

/** Open offsets, leases or runs in one step: about a tenth of a millisecond. */
const STEP = 128;

/**
 * Writes the row: epoch, next offset, the leases in order of first use, then runs of open offsets.
 *
 *   epoch, nextOffset, leaseCount, lease*, runCount, run*
 *   lease: id, id - firstId, clientId,
 *          flags (1 autoRenew, 2 suspended, 4 known, 8 attemptId follows), [attemptId],
 *          grantedAtMs, visibleAtMs, renewals
 *   run:   gap after the previous run, count, index of its lease, attempt, grantedAtMs - firstAtMs
 */
export function* writeSnapshot(writer: BinaryWriter, snapshot: DeliverySnapshot): Steps<void> {
  const frozen = snapshot.copy();
  const { offsets, slots, expiries } = frozen;
  const numbers = new Map<SavedLease, number>();
  /** List indexes of the first use of each lease, and of the start of each run. */
  const named: number[] = [];
  const runs: number[] = [];
  for (let i = 0; i < slots.length; i++) {
    const slot = slots[i]!;
    if (!numbers.has(slot.lease)) {
      numbers.set(slot.lease, named.length);
      named.push(i);
    }
    const follows = i > 0 && offsets[i] === offsets[i - 1]! + 1 && sameSlot(slots[i - 1]!, slot);
    if (!follows) runs.push(i);
    if (i % STEP === STEP - 1) yield;
  }
  writer.varint(frozen.epoch);
  writer.varint(frozen.nextOffset);
  writer.varint(named.length);
  for (let n = 0; n < named.length; n++) {
    writeLease(writer, slots[named[n]!]!.lease, expiries[named[n]!]!);
    if (n % STEP === STEP - 1) yield;
  }
  writer.varint(runs.length);
  let end = 0;
  for (let n = 0; n < runs.length; n++) {
    const at = runs[n]!;
    const { lease, attempt, firstAtMs } = slots[at]!;
    const count = (runs[n + 1] ?? slots.length) - at;
    writer.varint(offsets[at]! - end);
    writer.varint(count);
    writer.varint(numbers.get(lease)!);
    writer.varint(attempt);
    writer.varint(lease.grantedAtMs - firstAtMs);
    end = offsets[at]! + count;
    if (n % STEP === STEP - 1) yield;
  }
}

function sameSlot(a: SavedSlot, b: SavedSlot): boolean {
  return a.lease === b.lease && a.attempt === b.attempt && a.firstAtMs === b.firstAtMs;
}

function writeLease(writer: BinaryWriter, lease: SavedLease, expiry: LeaseExpiry): void {
  writer.varint(lease.id);
  writer.varint(lease.id - lease.firstId);
  writer.text(lease.clientId);
  const { autoRenew, known, attemptId } = expiry;
  const flags = (autoRenew ? 1 : 0) | (lease.suspended ? 2 : 0) | (known ? 4 : 0);
  writer.byte(flags | (attemptId !== null ? 8 : 0));
  if (attemptId !== null) writer.text(attemptId);
  writer.varint(lease.grantedAtMs);
  writer.varint(expiry.visibleAtMs);
  writer.varint(expiry.renewals);
}
