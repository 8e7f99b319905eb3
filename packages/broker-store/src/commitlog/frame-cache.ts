import { assert, RingQueue } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, entryEnd, readEntry, type Entry } from '@raftmq/raft';
import { recordOf } from './disk-reads.js';
import { LogPages } from './log-pages.js';

/** What one entry costs at most beside its frame: the object, the Buffer's own object, the slot. */
const ENTRY_OVERHEAD_BYTES = 256;
/** Enough for what is being replicated and applied; a busy leader makes about 25 between two minor collections. */
const WHOLE_ENTRIES_MAX = 8;

/**
 * The newest entries of the log, without gaps.
 *
 *   first                              written               last
 *     [ bytes in pages ... ][ as they came ... not on disk yet ... ]
 *
 * Entries that are not written stay whatever the limit says: readers have no other place to find them.
 *
 * Only the very newest are kept as they came. A Buffer that outlives two minor collections waits for a full one, and V8
 * makes one for every 64 MiB of those: a broker would go through all its topics and clients for every 64 MiB of log.
 */
export class FrameCache {
  readonly #bytesMax: number;
  /** Of all entries held. */
  readonly #positions = new RingQueue<number>();
  /** The last ones of them. */
  readonly #whole = new RingQueue<Entry>();
  readonly #pages = new LogPages();
  #firstIndex: number;
  #endPosition = 0;

  constructor(bytesMax: number, nextIndex: number) {
    this.#bytesMax = bytesMax;
    this.#firstIndex = nextIndex;
  }

  /** Index of the oldest entry held; one behind the newest entry of the log when empty. */
  get firstIndex(): number {
    return this.#firstIndex;
  }

  push(entry: Entry): void {
    assert(entry.index === this.#firstIndex + this.#positions.size, 'the cache has no gaps');
    this.#positions.push(entry.position);
    this.#whole.push(entry);
    this.#endPosition = entryEnd(entry);
  }

  /** The entry at `index`, undefined when it is not held. */
  get(index: number): Entry | undefined {
    const i = index - this.#firstIndex;
    return i < 0 || i >= this.#positions.size ? undefined : this.#at(i);
  }

  /** The entry whose frame holds `position`, undefined when it is not held. */
  holding(position: number): Entry | undefined {
    const i = this.#find(position);
    return i < 0 ? undefined : this.#at(i);
  }

  /**
   * The record at `position`, undefined when it is not held.
   * @throws MqError LOG_CORRUPTED when it does not lie within the payload of one entry
   */
  record(position: number, sizeBytes: number): Buffer | undefined {
    const i = this.#find(position);
    if (i < 0) return undefined;
    const isInPages =
      i < this.#pagedCount &&
      position >= this.#positionOf(i) + ENTRY_HEADER_SIZE_BYTES &&
      position + sizeBytes <= this.#positionOf(i + 1);
    if (isInPages) return this.#pages.read(position, sizeBytes);
    return recordOf(this.#at(i), position, sizeBytes);
  }

  /** Lets the oldest entries go while over the limit, none behind `writtenThroughIndex`. */
  evict(writtenThroughIndex: number): void {
    const whole = this.#whole;
    while (this.#sizeBytes > this.#bytesMax && this.#firstIndex <= writtenThroughIndex) {
      if (this.#pagedCount === 0) whole.shift();
      this.#positions.shift();
      this.#firstIndex++;
    }
    this.#pages.dropBelow(this.#pagedCount === 0 ? Infinity : this.#positionOf(0));
    while (whole.size > WHOLE_ENTRIES_MAX && whole.peek()!.index <= writtenThroughIndex) {
      const { position, frame } = whole.shift()!;
      this.#pages.write(position, frame);
    }
  }

  /** Forgets entries behind `lastIndex`. */
  truncateAfter(lastIndex: number): void {
    const positions = this.#positions;
    while (positions.size > 0 && this.#firstIndex + positions.size - 1 > lastIndex) {
      this.#endPosition = positions.pop()!;
      this.#whole.pop();
    }
    if (positions.size === 0) this.#firstIndex = Math.min(this.#firstIndex, lastIndex + 1);
  }

  get #pagedCount(): number {
    return this.#positions.size - this.#whole.size;
  }

  get #sizeBytes(): number {
    return this.#endPosition - this.#positionOf(0) + this.#positions.size * ENTRY_OVERHEAD_BYTES;
  }

  #positionOf(i: number): number {
    return this.#positions.at(i) ?? this.#endPosition;
  }

  /** Which of the entries holds `position`; -1 = none. */
  #find(position: number): number {
    if (position < this.#positionOf(0) || position >= this.#endPosition) return -1;
    let low = 0;
    let high = this.#positions.size;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#positionOf(middle) <= position) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  #at(i: number): Entry {
    const position = this.#positionOf(i);
    const entry =
      this.#whole.at(i - this.#pagedCount) ??
      readEntry(this.#pages.read(position, this.#positionOf(i + 1) - position));
    assert(entry?.position === position, 'the cache has what it was given');
    return entry;
  }
}
