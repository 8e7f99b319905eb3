import { assert } from '@raftmq/base';

/**
 * The terms of the log as ranges: one (first index, term) pair per term, in ascending order. Its
 * size grows with the number of terms, not with the number of entries.
 */
export class TermRanges {
  readonly #firstIndexes: number[] = [];
  readonly #terms: number[] = [];

  get count(): number {
    return this.#terms.length;
  }

  firstIndexAt(range: number): number {
    return this.#firstIndexes[range]!;
  }

  termOfRange(range: number): number {
    return this.#terms[range]!;
  }

  /** Records that the entry at `index` has `term`. Indexes must ascend. */
  append(index: number, term: number): void {
    const last = this.#terms.length - 1;
    if (last >= 0 && this.#terms[last] === term) return;
    assert(
      last < 0 || (this.#terms[last]! < term && this.#firstIndexes[last]! < index),
      'terms never go down',
    );
    this.#firstIndexes.push(index);
    this.#terms.push(term);
  }

  /** Number of the range that holds `index`. */
  rangeAt(index: number): number {
    let low = 0;
    let high = this.#firstIndexes.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#firstIndexes[middle]! <= index) low = middle + 1;
      else high = middle;
    }
    assert(low > 0, 'the term of an index before the log is not known');
    return low - 1;
  }

  /** The terms of these entries, each with the first of them that has it. */
  within(fromIndex: number, throughIndex: number): { firstIndex: number; term: number }[] {
    if (throughIndex < fromIndex) return [];
    const from = this.rangeAt(fromIndex);
    return this.#terms.slice(from, this.rangeAt(throughIndex) + 1).map((term, i) => ({
      firstIndex: Math.max(fromIndex, this.#firstIndexes[from + i]!),
      term,
    }));
  }

  /** Discards the ranges that start after `index`. */
  truncateAfter(index: number): void {
    let keep = this.#firstIndexes.length;
    while (keep > 0 && this.#firstIndexes[keep - 1]! > index) keep--;
    this.#firstIndexes.length = keep;
    this.#terms.length = keep;
  }

  /** Discards the ranges that end before `index`. */
  dropBefore(index: number): void {
    const kept = this.rangeAt(index);
    this.#firstIndexes.splice(0, kept);
    this.#terms.splice(0, kept);
  }
}
