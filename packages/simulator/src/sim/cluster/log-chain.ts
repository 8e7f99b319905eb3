import { assert, crc32 } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, type Entry } from '@raftmq/raft';

/**
 * A chained checksum per log index: two logs with the same checksum at an index are equal up to
 * that index. Entry headers include the payload checksum, so only headers are hashed.
 */
export class LogChain {
  #baseIndex = 0;
  readonly #checksums: number[] = [0];

  get lastIndex(): number {
    return this.#baseIndex + this.#checksums.length - 1;
  }

  /** The checksum at `index`; null outside the chain. */
  at(index: number): number | null {
    return this.#checksums[index - this.#baseIndex] ?? null;
  }

  /** Appends an entry, replacing any from its index on, and returns its chain checksum. */
  append(entry: Entry): number {
    assert(entry.index > this.#baseIndex, 'the chain reaches back to the entry');
    assert(entry.index <= this.lastIndex + 1, 'the chain has no hole');
    this.#checksums.length = entry.index - this.#baseIndex;
    const checksum = crc32(
      entry.frame.subarray(0, ENTRY_HEADER_SIZE_BYTES),
      this.#checksums[this.#checksums.length - 1],
    );
    this.#checksums.push(checksum);
    return checksum;
  }

  /** Rebuilds the chain from a recovered log. `baseChecksum` is the one before its first entry. */
  rebuild(baseIndex: number, baseChecksum: number, entries: readonly Entry[]): void {
    this.#baseIndex = baseIndex;
    this.#checksums.length = 0;
    this.#checksums.push(baseChecksum);
    for (const entry of entries) this.append(entry);
  }
}
