import { assert, type Steps } from '@raftmq/base';
import { PAIR_WORDS, sortedPairs } from './pair-sort.js';

const CAPACITY_MIN = 4_096;

/**
 * (hash, position) pairs in a typed array, 12 bytes each. Positions are relative to `from`, so a
 * buffer spans less than 4 GiB of log.
 */
export class PairBuffer {
  /** The log position that the stored positions are relative to. */
  readonly from: number;
  count = 0;
  #words: Uint32Array;

  /** @param expectedCount the buffer does not have to grow for about this many pairs */
  constructor(from: number, expectedCount = 0) {
    this.from = from;
    this.#words = new Uint32Array((expectedCount + CAPACITY_MIN) * PAIR_WORDS);
  }

  add(high: number, low: number, position: number): void {
    const at = this.count * PAIR_WORDS;
    if (at === this.#words.length) this.#grow();
    const words = this.#words;
    words[at] = high;
    words[at + 1] = low;
    words[at + 2] = position - this.from;
    this.count++;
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
    const words = this.#words;
    const step = ascending ? 1 : -1;
    for (let i = ascending ? 0 : this.count - 1; i >= 0 && i < this.count; i += step) {
      const at = i * PAIR_WORDS;
      if (words[at] !== high || words[at + 1] !== low) continue;
      const position = this.from + words[at + 2]!;
      if (position < fromPosition || position >= endPosition) continue;
      found.push(position);
      if (found.length === countMax) break;
    }
    return found;
  }

  /** Returns a copy of the pairs, sorted by hash and then in insertion order. */
  sorted(): Steps<Uint32Array> {
    return sortedPairs(this.#words.subarray(0, this.count * PAIR_WORDS));
  }

  #grow(): void {
    assert(this.#words.length <= 1 << 29, 'a pair buffer is flushed long before it is that large');
    const larger = new Uint32Array(this.#words.length * 2);
    larger.set(this.#words);
    this.#words = larger;
  }
}
