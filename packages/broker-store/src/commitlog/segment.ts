import { type DiskFile, type GroupMs } from '@raftmq/base';
import {
  ENTRY_HEADER_SIZE_BYTES,
  membershipAfter,
  type Entry,
  type Membership,
} from '@raftmq/raft';
import { splitGap, type Gap } from './gaps.js';
import { readOrZeros } from './media-errors.js';
import { type PositionIndex } from './position-index.js';
import { fileOffsetOf, type DurableMark, type SegmentOrigin } from './segment-head.js';
import { type Sidecar } from './sidecar.js';

/**
 * One segment as readers see it: its entries and their positions.
 *
 * `append` updates `end`, the index and `lastStoreTimestampMs` immediately. `file` and `mark`
 * reflect the disk, and only the writer changes them.
 */
export class Segment implements SegmentOrigin {
  readonly start: number;
  readonly firstIndex: number;
  readonly prevTerm: number;
  readonly prevStoreTimestampMs: GroupMs;
  readonly prevMembership: Membership | null;
  readonly path: string;
  readonly positions: PositionIndex;
  /** Position after the last entry. */
  end: number;
  lastStoreTimestampMs: GroupMs;
  /** The store time of the first entry, or an earlier time if the segment was not scanned. */
  firstStoreTimestampMs: GroupMs;
  /** The membership after the last entry; see {@link SegmentOrigin.prevMembership}. */
  membership: Membership | null;
  /** Null until the writer has created the file. */
  file: DiskFile | null = null;
  mark: DurableMark;
  /** Replaced on each change, so a caller can tell that placeholders have moved. */
  gaps: readonly Gap[] = [];
  /** The tables of the sidecar that the index is read from; null if the file must not be repaired. */
  sidecar: Sidecar | null = null;
  /** Resolves when a pending sidecar write has succeeded or failed. Never rejects. */
  sidecarWork: Promise<void> = Promise.resolve();
  #readers = 0;
  #onClosed: (() => void) | undefined;
  #isClosed = false;
  /** Earlier files that reads in flight may still use. */
  readonly #replaced: DiskFile[] = [];

  constructor(path: string, origin: SegmentOrigin, positions: PositionIndex) {
    this.path = path;
    this.start = origin.start;
    this.firstIndex = origin.firstIndex;
    this.prevTerm = origin.prevTerm;
    this.prevStoreTimestampMs = origin.prevStoreTimestampMs;
    this.prevMembership = origin.prevMembership;
    this.membership = origin.prevMembership;
    this.positions = positions;
    this.end = origin.start;
    this.lastStoreTimestampMs = origin.prevStoreTimestampMs;
    this.firstStoreTimestampMs = origin.prevStoreTimestampMs;
    this.mark = {
      sequence: 0,
      durableEnd: origin.start,
      batchEnd: origin.start,
      strict: true,
      followed: false,
    };
  }

  /** firstIndex - 1 when the segment is empty. */
  get lastIndex(): number {
    return this.firstIndex + this.positions.count - 1;
  }

  get sizeBytes(): number {
    return this.end - this.start;
  }

  positionOf(index: number): number {
    return this.start + this.positions.at(index - this.firstIndex);
  }

  /** Returns the index of the entry that contains `position`. */
  indexAt(position: number): number {
    return this.firstIndex + this.positions.findAtOrBefore(position - this.start);
  }

  /** Returns the position after the entry at `index`. */
  endOf(index: number): number {
    return index === this.lastIndex ? this.end : this.positionOf(index + 1);
  }

  /** Converts a log position to a file offset. */
  offsetOf(position: number): number {
    return fileOffsetOf(this.start, position);
  }

  /** Adds an entry to the in-memory index. */
  append(entry: Entry): void {
    const { position, frame, storeTimestampMs } = entry;
    if (position === this.start) this.firstStoreTimestampMs = storeTimestampMs;
    this.positions.append(position - this.start);
    this.end = position + frame.length;
    this.lastStoreTimestampMs = storeTimestampMs;
    this.membership = membershipAfter(this.membership, entry);
  }

  /** Adds `count` damaged entries that end at `end`. Only the first gets its real position. */
  skip(count: number, end: number): void {
    for (let i = 0; i < count; i++)
      this.positions.append(this.sizeBytes + i * ENTRY_HEADER_SIZE_BYTES);
    this.end = end;
  }

  /** Drops the entries from `index` on from the in-memory index. */
  truncate(index: number): void {
    this.sidecar = null;
    this.end = this.positionOf(index);
    this.positions.truncate(index - this.firstIndex);
    this.gaps = this.gaps.filter(({ fromIndex }) => fromIndex < index);
  }

  gapAt(index: number): Gap | undefined {
    return this.gaps.find((gap) => gap.fromIndex <= index && index <= gap.throughIndex);
  }

  /**
   * Replaces placeholders, which shrinks or splits their gaps.
   * @param known the positions of consecutive entries from `index` on
   */
  place(index: number, known: readonly number[]): void {
    // A gap appears when its block is loaded.
    this.positionOf(index);
    for (const gap of this.gaps) {
      const from = Math.max(index, gap.fromIndex + 1);
      const end = Math.min(index + known.length, gap.throughIndex + 1);
      if (from >= end) continue;
      const { positions, gaps } = splitGap(gap, from, known.slice(from - index, end - index));
      for (const [i, position] of positions.entries())
        this.positions.set(gap.fromIndex + i - this.firstIndex, position - this.start);
      this.gaps = this.gaps.filter((other) => other !== gap).concat(gaps);
    }
  }

  /** Ends all writes of the sidecar, so that it can be deleted. */
  async releaseSidecar(): Promise<void> {
    this.sidecar = null;
    await this.sidecarWork;
    // A write that was in flight has set it again.
    this.sidecar = null;
  }

  /** Reads from the file, with zeros for unreadable pages; otherwise like {@link withFile}. */
  readHeld(position: number, lengthBytes: number, scratch?: Buffer): Promise<Buffer | null> {
    return this.withFile((file) =>
      readOrZeros(file, this.offsetOf(position), lengthBytes, scratch),
    );
  }

  /**
   * Keeps the file open during `work`, even if the segment is closed meanwhile.
   * @returns null if the segment is closed already
   */
  async withFile<T>(work: (file: DiskFile) => Promise<T>): Promise<T | null> {
    if (this.#isClosed || this.file === null) return null;
    this.#readers++;
    try {
      return await work(this.file);
    } finally {
      this.#readers--;
      if (this.#isClosed || this.#replaced.length > 0) await this.#closeUnused();
    }
  }

  /** Continues with a file that has the same bytes. */
  replaceFile(file: DiskFile): Promise<void> {
    this.#replaced.push(this.file!);
    this.file = file;
    return this.#closeUnused();
  }

  /** Closes the file as soon as no read is in flight. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#closeUnused();
  }

  /** Like {@link close}, but also waits for the reads in flight, so that the name can be reused. */
  async closeAfterReads(): Promise<void> {
    const closed = new Promise<void>((resolve) => (this.#onClosed = resolve));
    await this.close();
    if (this.file !== null) await closed;
  }

  async #closeUnused(): Promise<void> {
    if (this.#readers > 0) return;
    const files = this.#replaced.splice(0);
    if (this.#isClosed && this.file !== null) {
      files.push(this.file);
      this.file = null;
    }
    try {
      for (const file of files) await file.close();
    } finally {
      if (this.file === null) this.#onClosed?.();
    }
  }
}
