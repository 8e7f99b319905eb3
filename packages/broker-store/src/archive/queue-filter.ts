import { type Term } from '../messageindex/term-collector.js';
import { mayContain } from './layout.js';

/** The queue filter of one file, in memory. */
export class QueueFilter {
  readonly #storedBytes: number;
  #bytes: Uint8Array;
  #halvings = 0;

  constructor(stored: Uint8Array) {
    // The copy does not keep a pooled buffer alive.
    this.#bytes = new Uint8Array(stored);
    this.#storedBytes = stored.length;
  }

  get sizeBytes(): number {
    return this.#bytes.length;
  }

  mayContain(key: Term): boolean {
    return mayContain(this.#bytes, key, this.#storedBytes, this.#halvings);
  }

  /** Merges each pair of bytes. This adds false positives, but no false negatives. */
  halve(): void {
    const old = this.#bytes;
    const bytes = new Uint8Array(Math.ceil(old.length / 2));
    for (let i = 0; i < old.length; i++) bytes[i >>> 1]! |= old[i]!;
    this.#bytes = bytes;
    this.#halvings++;
  }
}

/** Keeps filters within a memory limit by halving the largest ones. */
export class FilterBudget {
  sizeBytes = 0;
  readonly #bytesMax: number;
  /** By the leading zero bits of their size, so the largest are first. */
  readonly #classes = Array.from({ length: 33 }, () => new Set<QueueFilter>());

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  add(filter: QueueFilter): void {
    this.#insert(filter);
    for (const filters of this.#classes) {
      for (const large of filters) {
        if (this.sizeBytes <= this.#bytesMax || large.sizeBytes <= 1) return;
        this.delete(large);
        large.halve();
        this.#insert(large);
      }
    }
  }

  delete(filter: QueueFilter): void {
    if (this.#classes[Math.clz32(filter.sizeBytes)]!.delete(filter))
      this.sizeBytes -= filter.sizeBytes;
  }

  #insert(filter: QueueFilter): void {
    this.#classes[Math.clz32(filter.sizeBytes)]!.add(filter);
    this.sizeBytes += filter.sizeBytes;
  }
}
