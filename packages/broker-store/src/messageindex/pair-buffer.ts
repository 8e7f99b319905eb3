import { assert, type Steps } from '@raftmq/base';

const CAPACITY_MIN = 4_096;
const RADIX_BITS = 11;
const RADIX = 1 << RADIX_BITS;
/** Groups with equal upper lanes that exceed this size are radix sorted instead. */
const GROUP_MAX = 64;
const PAIRS_PER_STEP = 2_048;

/**
 * (hash, position) pairs in typed arrays, 12 bytes each. Positions are relative to `from`, so a
 * buffer spans less than 4 GiB of log.
 */
export class PairBuffer {
  /** The log position that the stored positions are relative to. */
  readonly from: number;
  count = 0;
  #high: Uint32Array;
  #low: Uint32Array;
  #relative: Uint32Array;

  constructor(from: number) {
    this.from = from;
    this.#high = new Uint32Array(CAPACITY_MIN);
    this.#low = new Uint32Array(CAPACITY_MIN);
    this.#relative = new Uint32Array(CAPACITY_MIN);
  }

  add(high: number, low: number, position: number): void {
    const at = this.count;
    if (at === this.#high.length) this.#grow();
    this.#high[at] = high;
    this.#low[at] = low;
    this.#relative[at] = position - this.from;
    this.count = at + 1;
  }

  highAt(i: number): number {
    return this.#high[i]!;
  }

  lowAt(i: number): number {
    return this.#low[i]!;
  }

  relativeAt(i: number): number {
    return this.#relative[i]!;
  }

  /**
   * Returns the positions of a hash within [fromPosition, endPosition), in insertion order or
   * reversed. This is a linear scan, which takes a few hundred microseconds for a full buffer.
   */
  find(
    high: number,
    low: number,
    fromPosition: number,
    endPosition: number,
    ascending: boolean,
    countMax: number,
  ): number[] {
    const found: number[] = [];
    const highs = this.#high;
    const step = ascending ? 1 : -1;
    for (let i = ascending ? 0 : this.count - 1; i >= 0 && i < this.count; i += step) {
      if (highs[i] !== high || this.#low[i] !== low) continue;
      const position = this.from + this.#relative[i]!;
      if (position < fromPosition || position >= endPosition) continue;
      found.push(position);
      if (found.length === countMax) break;
    }
    return found;
  }

  /**
   * Returns the pair numbers, stably sorted by hash. Radix sorts by the upper lane, then insertion
   * sorts small groups of equal upper lanes by the lower lane; large groups fall back to a full
   * radix sort. Nothing may be added during the sort.
   */
  *order(): Steps<Uint32Array> {
    const asAdded = new Uint32Array(this.count);
    yield* inChunks(this.count, (from, end) => {
      for (let i = from; i < end; i++) asAdded[i] = i;
    });
    const order = yield* radixSorted(asAdded, this.#high);
    let isSorted = true;
    yield* inChunks(this.count, (from, end) => {
      isSorted &&= this.#sortGroups(order, from, end);
    });
    return isSorted ? order : yield* radixSorted(yield* radixSorted(order, this.#low), this.#high);
  }

  /** Sorts groups of equal upper lanes by the lower one; false when that would take long. */
  #sortGroups(order: Uint32Array, from: number, end: number): boolean {
    const high = this.#high;
    const low = this.#low;
    for (let i = from; i < end; i++) {
      const pair = order[i]!;
      for (let at = i; at > 0; at--) {
        const before = order[at - 1]!;
        if (high[before] !== high[pair] || low[before]! <= low[pair]!) break;
        if (i - at > GROUP_MAX) return false;
        order[at] = before;
        order[at - 1] = pair;
      }
    }
    return true;
  }

  #grow(): void {
    const capacity = this.#high.length * 2;
    assert(capacity <= 1 << 30, 'a pair buffer is flushed long before it is that large');
    this.#high = enlarged(this.#high, capacity);
    this.#low = enlarged(this.#low, capacity);
    this.#relative = enlarged(this.#relative, capacity);
  }
}

function* inChunks(count: number, work: (from: number, end: number) => void): Steps<void> {
  for (let from = 0; from < count; from += PAIRS_PER_STEP) {
    work(from, Math.min(count, from + PAIRS_PER_STEP));
    yield;
  }
}

/** Stable; three passes of 11 bits. Writes over `order`. */
function* radixSorted(order: Uint32Array, lane: Uint32Array): Steps<Uint32Array> {
  let other: Uint32Array = new Uint32Array(order.length);
  for (let shift = 0; shift < 3 * RADIX_BITS; shift += RADIX_BITS) {
    yield* sortByDigit(order, other, lane, shift);
    [order, other] = [other, order];
  }
  return order;
}

function* sortByDigit(
  source: Uint32Array,
  target: Uint32Array,
  lane: Uint32Array,
  shift: number,
): Steps<void> {
  const places = new Uint32Array(RADIX + 1);
  yield* inChunks(source.length, (from, end) => {
    for (let i = from; i < end; i++) places[((lane[i]! >>> shift) & (RADIX - 1)) + 1]!++;
  });
  for (let digit = 1; digit < RADIX; digit++) places[digit]! += places[digit - 1]!;
  yield* inChunks(source.length, (from, end) => {
    for (let i = from; i < end; i++) {
      const pair = source[i]!;
      target[places[(lane[pair]! >>> shift) & (RADIX - 1)]!++] = pair;
    }
  });
}

function enlarged(values: Uint32Array, capacity: number): Uint32Array {
  const larger = new Uint32Array(capacity);
  larger.set(values);
  return larger;
}
