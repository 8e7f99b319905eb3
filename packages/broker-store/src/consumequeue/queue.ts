import { assert, MqError, type Disk, type DiskFile } from '@raftmq/base';
import { type QueueSlice } from '../ports.js';
import {
  countTagHashes,
  firstDamaged,
  QUEUE_ENTRY_SIZE_BYTES as ENTRY,
  QUEUE_FILE_HEADER_SIZE_BYTES as HEADER,
  isQueueFileHeader,
  queueFileHeader,
  readQueueEntries,
  unwrittenEntries,
  writeQueueEntry,
} from './entry-layout.js';
import { type ReadAhead } from './read-ahead.js';

/** Files of the queues, opened for reading on demand; bounds how many stay open. */
export interface QueueFiles {
  readonly disk: Disk;
  readonly readAhead: ReadAhead;
  readonly onDamage: ((path: string, error: MqError) => void) | undefined;
  /** Returns the open file, which is valid only until the next call. */
  openSync(path: string): DiskFile;
  forget(path: string): Promise<void>;
}

const TAIL_ENTRIES_MIN = 64;
/** Smaller reads from a file are extended to this many entries (read-ahead). */
const READ_AHEAD_ENTRIES = 256;

/**
 * The ConsumeQueue of one message queue.
 *
 *   offsets:  min ........ first file | next file | last file ][ tail in memory ) max
 *                                      on disk ---------------'
 *
 * Appends go to the tail, and `flush` writes the tail to the files. Flushed entries stay in the
 * tail until the next flush, so that recent entries are read from memory.
 */
export class Queue {
  minOffset: number;
  maxOffset: number;
  readonly #directory: string;
  readonly #files: QueueFiles;
  readonly #entriesPerFile: number;
  /** First offsets of the files, ascending. */
  readonly #starts: number[];
  #tail: Buffer;
  #tailFrom: number;
  /** All offsets below this value are in the files. */
  #flushedEnd: number;

  constructor(
    directory: string,
    files: QueueFiles,
    entriesPerFile: number,
    starts: number[],
    endOffset: number,
  ) {
    this.#directory = directory;
    this.#files = files;
    this.#entriesPerFile = entriesPerFile;
    this.#starts = starts;
    this.minOffset = starts[0] ?? 0;
    this.maxOffset = endOffset;
    this.#flushedEnd = endOffset;
    this.#tailFrom = endOffset;
    this.#tail = Buffer.alloc(0);
  }

  get dirty(): boolean {
    return this.#flushedEnd < this.maxOffset;
  }

  /** Bytes of memory that the tail holds. */
  get tailSizeBytes(): number {
    return this.#tail.length;
  }

  get empty(): boolean {
    return this.maxOffset === this.minOffset;
  }

  /** Starts an empty queue at `offset`, because the log no longer has the earlier messages. */
  startAt(offset: number): void {
    assert(this.empty, 'only an empty queue can choose where it begins');
    this.#files.readAhead.forget(this);
    this.minOffset = offset;
    this.maxOffset = offset;
    this.#flushedEnd = offset;
    this.#tailFrom = offset;
  }

  append(position: number, sizeBytes: number, tagHash: number): void {
    const at = (this.maxOffset - this.#tailFrom) * ENTRY;
    if (at + ENTRY > this.#tail.length) {
      const grown = Buffer.alloc(Math.max(TAIL_ENTRIES_MIN * ENTRY, this.#tail.length * 2));
      this.#tail.copy(grown, 0, 0, at);
      this.#tail = grown;
    }
    writeQueueEntry(this.#tail, at, this.maxOffset, position, sizeBytes, tagHash);
    this.maxOffset++;
  }

  read(fromOffset: number, countMax: number): QueueSlice {
    assert(fromOffset >= 0, 'queue offsets start at 0');
    const from = Math.max(fromOffset, this.minOffset);
    const count = Math.max(0, Math.min(countMax, this.maxOffset - from));
    const positions = new Array<number>(count);
    const sizesBytes = new Array<number>(count);
    const tagHashes = new Array<number>(count);
    for (let slot = 0; slot < count;) {
      const bytes = this.#entries(from + slot, count - slot);
      const run = bytes.length / ENTRY;
      readQueueEntries(bytes, run, slot, positions, sizesBytes, tagHashes);
      slot += run;
    }
    return { fromOffset: from, count, positions, sizesBytes, tagHashes };
  }

  countTags(fromOffset: number, endOffset: number, tagHashes: ReadonlySet<number>): number {
    const end = Math.min(endOffset, this.maxOffset);
    let found = 0;
    for (let at = Math.max(fromOffset, this.minOffset); at < end;) {
      const bytes = this.#entries(at, end - at);
      found += countTagHashes(bytes, tagHashes);
      at += bytes.length / ENTRY;
    }
    return found;
  }

  /** Returns up to `countMax` entries from `offset`, as far as they are stored contiguously. */
  #entries(offset: number, countMax: number): Buffer {
    if (offset >= this.#tailFrom) {
      const at = (offset - this.#tailFrom) * ENTRY;
      return this.#tail.subarray(at, at + countMax * ENTRY);
    }
    const fileFrom = this.#starts[this.#fileIndexOf(offset)]!;
    const fileEnd = Math.min(fileFrom + this.#entriesPerFile, this.#tailFrom);
    const sizeBytes = Math.min(countMax, fileEnd - offset) * ENTRY;
    const { readAhead } = this.#files;
    const read = (at: number, lengthBytes: number): Buffer =>
      this.#files.openSync(this.#path(fileFrom)).readSync(at, lengthBytes);
    let bytes = readAhead.find(this, offset * ENTRY, sizeBytes);
    if (bytes === null) {
      const aheadBytes = Math.min(READ_AHEAD_ENTRIES, fileEnd - offset) * ENTRY;
      bytes = read(HEADER + (offset - fileFrom) * ENTRY, Math.max(sizeBytes, aheadBytes));
      if (sizeBytes < aheadBytes) readAhead.keep(this, offset * ENTRY, bytes);
      bytes = bytes.subarray(0, sizeBytes);
    }
    assert(bytes.length === sizeBytes, 'the queue file holds the entries it should');
    const damaged = firstDamaged(bytes, offset, () => fileFrom + unwrittenEntries(read(0, HEADER)));
    if (damaged < 0) return bytes;
    const path = this.#path(fileFrom);
    const error = new MqError(
      'LOG_CORRUPTED',
      `${path}: the entry of offset ${damaged} is damaged. Restart the broker to rebuild ` +
        'the file from the log.',
    );
    this.#files.onDamage?.(path, error);
    throw error;
  }

  /** Moves the tail as of this call into the files and syncs them. One at a time per queue. */
  async flush(): Promise<void> {
    if (this.dirty) await this.#files.disk.makeDirectory(this.#directory);
    const end = this.maxOffset;
    let offset = this.#flushedEnd;
    if (offset === end) {
      // Nothing was appended since the last flush, so release the tail's memory.
      this.#tail = Buffer.alloc(0);
      this.#tailFrom = end;
      return;
    }
    while (offset < end) {
      const fileFrom = Math.floor(offset / this.#entriesPerFile) * this.#entriesPerFile;
      const known = this.#starts.includes(fileFrom);
      const run = Math.min(end, fileFrom + this.#entriesPerFile) - offset;
      const at = (offset - this.#tailFrom) * ENTRY;
      const file = await this.#files.disk.open(this.#path(fileFrom), { create: true });
      try {
        if (!known) await file.write([queueFileHeader(fileFrom, offset - fileFrom)], 0);
        await file.write(
          [this.#tail.subarray(at, at + run * ENTRY)],
          HEADER + (offset - fileFrom) * ENTRY,
        );
        await file.sync();
      } finally {
        await file.close();
      }
      if (!known) {
        await this.#files.disk.syncDirectory(this.#directory);
        this.#starts.push(fileFrom);
      }
      offset += run;
    }
    this.#dropTailBelow(this.#flushedEnd);
    this.#flushedEnd = end;
  }

  async truncate(endOffset: number): Promise<void> {
    assert(!this.dirty, 'a queue is truncated only before any append');
    while (this.#starts.length > 0 && this.#starts[this.#starts.length - 1]! >= endOffset) {
      await this.#remove(this.#starts.pop()!);
    }
    this.#files.readAhead.forget(this);
    this.maxOffset = Math.min(this.maxOffset, endOffset);
    this.#flushedEnd = this.maxOffset;
    this.#tail = Buffer.alloc(0);
    this.#tailFrom = this.maxOffset;
    this.minOffset = Math.min(this.minOffset, this.maxOffset);
  }

  /**
   * Moves `minOffset` to the first message at or after `firstPosition`. Returns the start offsets
   * of the files that are no longer needed.
   */
  dropBelow(firstPosition: number): number[] {
    let low = this.minOffset;
    let high = this.maxOffset;
    while (low < high) {
      const middle = low + Math.floor((high - low) / 2);
      if (this.read(middle, 1).positions[0]! < firstPosition) low = middle + 1;
      else high = middle;
    }
    this.minOffset = low;
    const dropped: number[] = [];
    // Keep the entry before `minOffset`: it shows the next startup that no file is missing.
    while (this.#starts.length > 1 && this.#starts[1]! < low) dropped.push(this.#starts.shift()!);
    return dropped;
  }

  async remove(starts: readonly number[] = this.#starts.splice(0)): Promise<void> {
    for (const start of starts) await this.#remove(start);
  }

  async #remove(start: number): Promise<void> {
    await this.#files.forget(this.#path(start));
    await this.#files.disk.unlink(this.#path(start));
  }

  #dropTailBelow(offset: number): void {
    const keepFrom = (offset - this.#tailFrom) * ENTRY;
    if (keepFrom === 0) return;
    const usedEnd = (this.maxOffset - this.#tailFrom) * ENTRY;
    this.#tail = Buffer.from(this.#tail.subarray(keepFrom, usedEnd));
    this.#tailFrom = offset;
  }

  #fileIndexOf(offset: number): number {
    let index = this.#starts.length - 1;
    while (index > 0 && this.#starts[index]! > offset) index--;
    return index;
  }

  #path(start: number): string {
    return `${this.#directory}/${queueFileName(start)}`;
  }
}

function queueFileName(start: number): string {
  return String(start).padStart(20, '0');
}

/**
 * Finds the usable files of a queue: valid names and headers, and no gaps. Files after an invalid
 * file are ignored.
 * @returns the first offset of each usable file, and the offset after the last complete entry
 */
export async function scanQueueDirectory(
  directory: string,
  files: QueueFiles,
  entriesPerFile: number,
): Promise<{ readonly starts: number[]; readonly endOffset: number }> {
  const starts: number[] = [];
  let endOffset = 0;
  for (const name of await files.disk.list(directory)) {
    const start = Number(name);
    if (!/^\d{20}$/.test(name) || start % entriesPerFile !== 0) continue;
    if (starts.length > 0 && start !== endOffset) break;
    const path = `${directory}/${name}`;
    const file = files.openSync(path);
    if (!isQueueFileHeader(file.readSync(0, HEADER), start)) {
      // Close the cached handle, because a new file may reuse the name.
      await files.forget(path);
      break;
    }
    starts.push(start);
    endOffset = start + Math.min(entriesPerFile, Math.floor((file.sizeBytes() - HEADER) / ENTRY));
  }
  return { starts, endOffset };
}
