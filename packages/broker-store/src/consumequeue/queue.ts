import { assert, type Disk, type DiskFile } from '@raftmq/base';
import { type QueueSlice } from '../ports.js';
import { ioFailure, ReadFailure, type OnReadFailure } from '../read-failure.js';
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
import { type QueueRecord } from './queue-journal.js';
import { type ReadAhead } from './read-ahead.js';

/** Files of the queues, opened for reading on demand; bounds how many stay open. */
export interface QueueFiles {
  readonly disk: Disk;
  readonly entriesPerFile: number;
  readonly readAhead: ReadAhead;
  readonly onReadFailure: OnReadFailure | undefined;
  directoryOf(topic: string, queueId: number): string;
  /** Returns the open file, which is valid only until the next call. */
  openSync(path: string): DiskFile;
  forget(path: string): Promise<void>;
}

const TAIL_ENTRIES_MIN = 8;
const NO_TAIL = Buffer.alloc(0);
/** Smaller reads from a file are extended to this many entries (read-ahead). */
const READ_AHEAD_ENTRIES = 256;

/**
 * The ConsumeQueue of one message queue.
 *
 *   offsets:  min ...... first file | next file | last file ) journal ) not durable ) max
 *                                                     [ tail in memory .............. )
 *
 * Appends go to the tail, and `writeFiles` moves the tail to the files. Written entries stay in the
 * tail until the next flush, so that recent entries are read from memory.
 */
export class Queue {
  readonly topic: string;
  readonly queueId: number;
  minOffset = 0;
  maxOffset = 0;
  /** Whether the files may have started before the first one that was found at startup. */
  mayLackFirstFile = false;
  readonly #files: QueueFiles;
  #knownDirectory: string | null = null;
  /** First offsets of the files, ascending. */
  #starts: number[] = [];
  #tail = NO_TAIL;
  #tailFrom = 0;
  /** All offsets below this value are in the files. */
  #filesEnd = 0;
  /** The end of the queue according to its last journal record. */
  #recordedEnd = 0;
  /** Whether the files have grown since the last journal record. */
  #filesGrew = false;
  /** Stops writes, which would recreate the file that `onReadFailure` has deleted. */
  #isDamaged = false;

  constructor(topic: string, queueId: number, files: QueueFiles) {
    this.topic = topic;
    this.queueId = queueId;
    this.#files = files;
  }

  /** The number of entries that the files lack. */
  get waitingEntries(): number {
    return this.maxOffset - this.#filesEnd;
  }

  get hasFiles(): boolean {
    return this.#starts.length > 0;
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
    this.#starts = [];
    this.#endAt(offset);
  }

  append(position: number, sizeBytes: number, tagHash: number): void {
    const at = (this.maxOffset - this.#tailFrom) * ENTRY;
    if (at + ENTRY > this.#tail.length) this.#growTail(at + TAIL_ENTRIES_MIN * ENTRY);
    writeQueueEntry(this.#tail, at, this.maxOffset, position, sizeBytes, tagHash);
    this.maxOffset++;
  }

  appendEncoded(entries: Buffer): void {
    const at = (this.maxOffset - this.#tailFrom) * ENTRY;
    if (at + entries.length > this.#tail.length) this.#growTail(at + entries.length);
    this.#tail.set(entries, at);
    this.maxOffset += entries.length / ENTRY;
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

  /** The number of retained entries that are read from the files. */
  get fileEntries(): number {
    return Math.max(0, this.#tailFrom - this.minOffset);
  }

  /**
   * Reads and verifies up to `countMax` entries of one file, from `fromOffset` on.
   * @returns their number, and the offset after them; null if the files have no such entries
   * @throws as {@link read}
   */
  async verify(
    fromOffset: number,
    countMax: number,
  ): Promise<{ count: number; endOffset: number } | null> {
    const offset = Math.max(fromOffset, this.minOffset);
    if (offset >= this.#tailFrom || !this.hasFiles) return null;
    const start = this.#starts[this.#fileIndexOf(offset)]!;
    await this.#prefetch(start, HEADER + (offset - start) * ENTRY, countMax * ENTRY);
    // Retention, or the deletion of the topic, may have removed the entries meanwhile.
    if (offset < this.minOffset || offset >= this.#tailFrom || !this.#starts.includes(start))
      return { count: 0, endOffset: offset };
    this.#files.readAhead.forget(this);
    const count = this.#entries(offset, countMax).length / ENTRY;
    return { count, endOffset: offset + count };
  }

  /** Loads a range into the page cache, so that reading it does not block the event loop. */
  async #prefetch(start: number, at: number, lengthBytes: number): Promise<void> {
    const path = this.#path(start);
    try {
      const file = await this.#files.disk.open(path, { create: false });
      const sizeBytes = Math.max(0, Math.min(lengthBytes, file.sizeBytes() - at));
      await file.read(at, sizeBytes).finally(() => file.close());
    } catch {
      // The read that follows reports the failure. An open handle would hide a missing file.
      await this.#files.forget(path);
    }
  }

  /** Returns up to `countMax` entries from `offset`, as far as they are stored contiguously. */
  #entries(offset: number, countMax: number): Buffer {
    if (offset >= this.#tailFrom) return this.#tailBetween(offset, offset + countMax);
    const fileFrom = this.#starts[this.#fileIndexOf(offset)]!;
    const fileEnd = Math.min(fileFrom + this.#files.entriesPerFile, this.#tailFrom);
    const sizeBytes = Math.min(countMax, fileEnd - offset) * ENTRY;
    const { readAhead } = this.#files;
    const read = (at: number, lengthBytes: number): Buffer =>
      this.#readFile(fileFrom, (file) => file.readSync(at, lengthBytes));
    let bytes = readAhead.find(this, offset * ENTRY, sizeBytes);
    if (bytes === null) {
      const aheadBytes = Math.min(READ_AHEAD_ENTRIES, fileEnd - offset) * ENTRY;
      bytes = read(HEADER + (offset - fileFrom) * ENTRY, Math.max(sizeBytes, aheadBytes));
      if (sizeBytes < aheadBytes) readAhead.keep(this, offset * ENTRY, bytes);
      bytes = bytes.subarray(0, sizeBytes);
    }
    const damaged =
      bytes.length < sizeBytes
        ? offset + Math.floor(bytes.length / ENTRY)
        : firstDamaged(bytes, offset, () => fileFrom + unwrittenEntries(read(0, HEADER)));
    if (damaged < 0) return bytes;
    const problem = `the entry of offset ${damaged} is damaged`;
    throw this.#report(new ReadFailure('queues', this.#path(fileFrom), problem));
  }

  #readFile<T>(start: number, read: (file: DiskFile) => T): T {
    const path = this.#path(start);
    try {
      return read(this.#files.openSync(path));
    } catch (error) {
      throw this.#report(ioFailure('queues', path, error));
    }
  }

  #report(failure: ReadFailure): ReadFailure {
    this.#isDamaged ||= failure.isDamage;
    this.#files.onReadFailure?.(failure);
    return failure;
  }

  /** Writes the waiting entries to the files and syncs them. One call at a time per queue. */
  async writeFiles(): Promise<void> {
    if (this.#isDamaged) return;
    const { disk, entriesPerFile } = this.#files;
    const end = this.maxOffset;
    for (let offset = this.#filesEnd; offset < end;) {
      const fileFrom = Math.floor(offset / entriesPerFile) * entriesPerFile;
      const known = this.#starts.includes(fileFrom);
      const run = Math.min(end, fileFrom + entriesPerFile) - offset;
      if (!known) await disk.makeDirectory(this.#directory);
      const file = await disk.open(this.#path(fileFrom), { create: true });
      try {
        if (!known) {
          if (file.sizeBytes() > 0) await file.truncate(0);
          await file.write([queueFileHeader(fileFrom, offset - fileFrom)], 0);
        }
        await file.write(
          [this.#tailBetween(offset, offset + run)],
          HEADER + (offset - fileFrom) * ENTRY,
        );
        await file.sync();
      } finally {
        await file.close();
      }
      if (!known) {
        await disk.syncDirectory(this.#directory);
        this.#starts.push(fileFrom);
      }
      offset += run;
    }
    this.#dropTailBelow(this.#recordedEnd);
    this.#filesEnd = end;
    this.#recordedEnd = end;
    this.#filesGrew = true;
  }

  /** Frees the memory of the entries that are in the files. */
  releaseWritten(): void {
    this.#dropTailBelow(this.#filesEnd);
  }

  /** Returns the record of what has changed since the last record; null if nothing has. */
  takeRecord(): QueueRecord | null {
    const fromOffset = this.#recordedEnd;
    if (fromOffset === this.maxOffset && !this.#filesGrew) return null;
    this.#recordedEnd = this.maxOffset;
    this.#filesGrew = false;
    return this.#recordFrom(fromOffset);
  }

  /** Returns one record that replaces all records taken so far; null if there is nothing yet. */
  baseRecord(): QueueRecord | null {
    return this.#recordedEnd === 0 ? null : this.#recordFrom(this.#filesEnd);
  }

  #recordFrom(fromOffset: number): QueueRecord {
    return {
      topic: this.topic,
      queueId: this.queueId,
      minOffset: Math.min(this.minOffset, this.#recordedEnd),
      filesEnd: this.#filesEnd,
      fileCount: this.#starts.length,
      fromOffset,
      entries: this.#tailBetween(fromOffset, this.#recordedEnd),
    };
  }

  /** Applies a journal record at startup. @returns false if it does not continue this queue */
  restore({ minOffset, filesEnd, fileCount, fromOffset, entries }: QueueRecord): boolean {
    if (fromOffset === filesEnd) this.#endAt(filesEnd);
    else if (fromOffset !== this.maxOffset || filesEnd !== this.#filesEnd) return false;
    const { entriesPerFile } = this.#files;
    const filesThrough = Math.ceil(filesEnd / entriesPerFile);
    this.#starts = [];
    for (let file = filesThrough - fileCount; file < filesThrough; file++)
      this.#starts.push(file * entriesPerFile);
    this.appendEncoded(entries);
    this.minOffset = minOffset;
    this.#recordedEnd = this.maxOffset;
    return true;
  }

  /**
   * After {@link restore}, shortens the queue to the files that exist, without opening them.
   * Retention and truncation delete files before the journal records that.
   */
  async dropMissingFiles(): Promise<void> {
    const found: number[] = [];
    for (const start of this.#starts) {
      if (await this.#files.disk.exists(this.#path(start))) found.push(start);
      else if (found.length > 0) break;
    }
    if (found.length === this.#starts.length) return;
    const last = found.at(-1);
    if (last !== this.#starts.at(-1))
      this.#endAt(last === undefined ? 0 : last + this.#files.entriesPerFile);
    this.#starts = found;
    const first = found[0] ?? 0;
    this.mayLackFirstFile = first > this.minOffset;
    this.minOffset = Math.min(Math.max(this.minOffset, first), this.maxOffset);
  }

  /**
   * At a start without a journal, finds the usable files: valid names and headers, and no gaps.
   * Files after an invalid file are ignored.
   */
  async scanFiles(): Promise<void> {
    const { disk, entriesPerFile } = this.#files;
    for (const name of await disk.list(this.#directory)) {
      const start = Number(name);
      if (!/^\d{20}$/.test(name) || start % entriesPerFile !== 0) continue;
      if (this.hasFiles && start !== this.maxOffset) break;
      const file = this.#readFile(start, (opened) => opened);
      const header = this.#readFile(start, (opened) => opened.readSync(0, HEADER));
      if (!isQueueFileHeader(header, start)) {
        // Close the cached handle, because a new file may reuse the name.
        await this.#files.forget(file.path);
        break;
      }
      this.#starts.push(start);
      const count = Math.floor((file.sizeBytes() - HEADER) / ENTRY);
      this.#endAt(start + Math.min(entriesPerFile, count));
    }
    this.minOffset = this.#starts[0] ?? 0;
    this.mayLackFirstFile = this.minOffset > 0;
  }

  /** Discards the offsets from `endOffset` on, which must be below `maxOffset`. */
  async truncate(endOffset: number): Promise<void> {
    assert(this.#recordedEnd === this.maxOffset, 'a queue is truncated only before any append');
    while (this.hasFiles && this.#starts.at(-1)! >= endOffset)
      await this.#remove(this.#starts.pop()!);
    this.#files.readAhead.forget(this);
    if (endOffset <= this.#filesEnd) this.#endAt(endOffset);
    this.maxOffset = endOffset;
    this.#recordedEnd = endOffset;
    this.minOffset = Math.min(this.minOffset, endOffset);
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

  /** Durably deletes files: a start from the journal would not notice files that came back. */
  async removeExpired(starts: readonly number[]): Promise<void> {
    for (const start of starts) await this.#remove(start);
    await this.#files.disk.syncDirectory(this.#directory);
  }

  async remove(): Promise<void> {
    for (const start of this.#starts.splice(0)) await this.#remove(start);
  }

  async #remove(start: number): Promise<void> {
    await this.#files.forget(this.#path(start));
    await this.#files.disk.unlink(this.#path(start));
  }

  /** Ends the queue at `offset`, with an empty tail. */
  #endAt(offset: number): void {
    this.maxOffset = offset;
    this.#filesEnd = offset;
    this.#recordedEnd = offset;
    this.#tailFrom = offset;
    this.#tail = NO_TAIL;
  }

  #tailBetween(fromOffset: number, endOffset: number): Buffer {
    const from = this.#tailFrom;
    return this.#tail.subarray((fromOffset - from) * ENTRY, (endOffset - from) * ENTRY);
  }

  #growTail(minBytes: number): void {
    const grown = Buffer.alloc(Math.max(minBytes, this.#tail.length * 2));
    grown.set(this.#tail);
    this.#tail = grown;
  }

  #dropTailBelow(offset: number): void {
    if (offset === this.#tailFrom && offset < this.maxOffset) return;
    const kept = this.#tailBetween(offset, this.maxOffset);
    // Not `Buffer.from`: a small tail would keep a whole block of Node's buffer pool alive.
    this.#tail = kept.length === 0 ? NO_TAIL : Buffer.alloc(kept.length, kept);
    this.#tailFrom = offset;
  }

  #fileIndexOf(offset: number): number {
    let index = this.#starts.length - 1;
    while (index > 0 && this.#starts[index]! > offset) index--;
    return index;
  }

  get #directory(): string {
    return (this.#knownDirectory ??= this.#files.directoryOf(this.topic, this.queueId));
  }

  #path(start: number): string {
    return `${this.#directory}/${String(start).padStart(20, '0')}`;
  }
}
