import {
  BoundedMap,
  counter,
  heapAllocator,
  type Allocator,
  type ProbedMetric,
  type SchedulingClock,
} from '@raftmq/base';
import { areSealedMessages } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, isTombstone, type Entry } from '@raftmq/raft';
import { BLOCK_BYTES_MIN, BlockChecksums } from './block-checksums.js';
import { entryAt, entryDamaged, readSyncOrEmpty, recordOf } from './disk-reads.js';
import { type Segment } from './segment.js';
import { type SegmentList } from './segment-list.js';
import { SyncReadBudget } from './sync-read-budget.js';

/** Maximum entries that are remembered. The block checksums of one take at most 2 KiB. */
const ENTRIES_MAX = 4_096;
/** From this size, rounding a read to whole blocks adds at most half to it. */
const LONG_READ_BYTES_MIN = 4 * BLOCK_BYTES_MIN;

/** The first read for a message of unknown size. It contains most messages. */
const MESSAGE_HEAD_BYTES = 2_048;
/** Reads of single messages run concurrently, so this limits their memory. */
const MESSAGE_BYTES_MAX = 64 * 1024;

/** What earlier reads have shown about an entry. */
interface EntryReads {
  /** A record did not match a record checksum: it has none, or it is damaged or lost. */
  isUnsealed: boolean;
  /** The total of the long reads that were verified by record checksums. */
  longReadBytes: number;
  /** Known once the entry was read whole. */
  checksums: BlockChecksums | null;
}

/** The bytes to read for a run of records, and how to verify them. */
interface Extent {
  readonly position: number;
  readonly sizeBytes: number;
  /** null: the bytes are exactly the records, which verify themselves. */
  readonly verifyBlocks: ((bytes: Buffer) => boolean) | null;
}

/**
 * Reads records that are no longer in the tail cache (cold reads), and verifies their checksums.
 *
 * A run of adjacent records is read straight into the caller's memory, and verified by its record
 * checksums. The page cache is its only cache. An entry is read whole, which yields its
 * {@link BlockChecksums} for later reads, in two cases: a record fails that check, or long runs of
 * the entry are read repeatedly.
 */
export class ColdReader {
  readonly #segments: SegmentList;
  readonly #budget: SyncReadBudget;
  readonly #damaged: (segment: Segment, index: number) => void;
  /** By entry index, in the order of first read. */
  readonly #entries = new BoundedMap<number, EntryReads>(ENTRIES_MAX);
  /** Concurrent reads of a whole entry share one disk read. */
  #loads = new Map<number, Promise<Entry | null>>();
  /** A query asks for the same entry once for each of its results. */
  #lastLoaded: Entry | null = null;
  #readBytes = 0;
  #threadPoolReads = 0;

  /** @param damaged called before a read fails because of a damaged entry */
  constructor(
    segments: SegmentList,
    clock: SchedulingClock,
    damaged: (segment: Segment, index: number) => void,
  ) {
    this.#damaged = damaged;
    this.#budget = new SyncReadBudget(clock);
    this.#segments = segments;
  }

  /**
   * Reads the entry that contains `position`, which must be in the log and on disk.
   * @returns null if the entry was deleted or truncated during the read
   * @throws MqError LOG_CORRUPTED
   */
  load(position: number): Promise<Entry | null> {
    const segment = this.#segments.ofPosition(position);
    const index = segment.indexAt(position);
    // A placeholder can lead to an intact entry that does not contain the position.
    if (segment.gapAt(index) !== undefined) return Promise.resolve(this.#fail(segment, index));
    if (this.#lastLoaded?.index === index) return Promise.resolve(this.#lastLoaded);
    const running = this.#loads.get(index);
    if (running !== undefined) return running;
    const loads = this.#loads;
    const load = this.#readEntry(segment, index).finally(() => loads.delete(index));
    loads.set(index, load);
    return load;
  }

  /**
   * Reads contiguous records of one entry synchronously. They must be in the log and on disk.
   * @returns null if that might block for long, or if they cannot be verified without their entry
   */
  recordsNow(position: number, sizeBytes: number, memory: Allocator): Buffer | null {
    const segment = this.#segments.ofPosition(position);
    const index = segment.indexAt(position);
    const extent = this.#extentOf(segment, index, position, sizeBytes);
    if (extent === null) return null;
    const bytes = this.#readNow(segment, extent.position, extent.sizeBytes, memory);
    if (bytes === null) return null;
    return this.#verify(index, extent, bytes) ? slice(bytes, extent, position, sizeBytes) : null;
  }

  /** Reads contiguous records of one entry in the thread pool; otherwise like {@link load}. */
  async records(position: number, sizeBytes: number, memory: Allocator): Promise<Buffer | null> {
    const segment = this.#segments.ofPosition(position);
    const index = segment.indexAt(position);
    const extent = this.#extentOf(segment, index, position, sizeBytes);
    if (extent !== null) {
      const loads = this.#loads;
      const target = memory.allocate(extent.sizeBytes);
      const bytes = await this.#readInThreadPool(
        segment,
        extent.position,
        extent.sizeBytes,
        target,
      );
      if (bytes === null || loads !== this.#loads) return null;
      if (this.#verify(index, extent, bytes)) return slice(bytes, extent, position, sizeBytes);
      if (extent.verifyBlocks !== null) return this.#fail(segment, index);
      // Retention deleted the segment during the read.
      if (position < this.#segments.oldest.start) return null;
    }
    const entry = await this.load(position);
    return entry === null ? null : recordOf(entry, position, sizeBytes);
  }

  /**
   * Reads the message that starts at `position`, which must be in the log and on disk, without its
   * entry. A body can contain a valid record, so the caller must find the position in a ConsumeQueue.
   * @returns null unless the bytes are a message of at most 64 KiB with a matching record checksum
   */
  async message(position: number): Promise<Buffer | null> {
    const segment = this.#segments.ofPosition(position);
    const index = segment.indexAt(position);
    if (segment.gapAt(index) !== undefined) return null;
    const loads = this.#loads;
    const bytesMax = Math.min(segment.endOf(index) - position, MESSAGE_BYTES_MAX);
    const headBytes = Math.min(bytesMax, MESSAGE_HEAD_BYTES);
    const head =
      this.#readNow(segment, position, headBytes, heapAllocator) ??
      (await this.#readInThreadPool(segment, position, headBytes));
    if (head === null || head.length < 4 || loads !== this.#loads) return null;
    const sizeBytes = head.readUInt32BE(0);
    if (sizeBytes > bytesMax) return null;
    // Not synchronously: retention may have closed the segment since the first read.
    const record =
      sizeBytes <= head.length
        ? head.subarray(0, sizeBytes)
        : await this.#readInThreadPool(segment, position, sizeBytes);
    if (record === null || loads !== this.#loads) return null;
    return areSealedMessages(record, position) ? record : null;
  }

  /** Forgets all entries and in-flight reads after entries were removed or replaced. */
  clear(): void {
    this.#entries.clear();
    this.#loads = new Map();
    this.#lastLoaded = null;
  }

  metrics(): ProbedMetric[] {
    return [
      counter(
        'raftmq_store_cold_read_bytes_total',
        'Bytes read from the commit log for messages that are not in the tail cache.',
        () => this.#readBytes,
      ),
      counter(
        'raftmq_store_cold_thread_pool_reads_total',
        'Commit log reads for messages that used the thread pool, because they were large or recent reads were slow.',
        () => this.#threadPoolReads,
      ),
    ];
  }

  /** @returns null if the read might block for long */
  #readNow(
    segment: Segment,
    position: number,
    sizeBytes: number,
    memory: Allocator,
  ): Buffer | null {
    const startedMs = segment.file === null ? null : this.#budget.begin(sizeBytes);
    if (startedMs === null) return null;
    const bytes = readSyncOrEmpty(segment, position, sizeBytes, memory.allocate(sizeBytes));
    this.#budget.end(startedMs, sizeBytes);
    this.#readBytes += sizeBytes;
    return bytes;
  }

  #readInThreadPool(
    segment: Segment,
    position: number,
    sizeBytes: number,
    target?: Buffer,
  ): Promise<Buffer | null> {
    this.#threadPoolReads++;
    this.#readBytes += sizeBytes;
    return segment.readHeld(position, sizeBytes, target);
  }

  /** @returns null if the whole entry has to be read */
  #extentOf(segment: Segment, index: number, position: number, sizeBytes: number): Extent | null {
    const known = this.#entries.get(index);
    if (known === undefined || !(known.isUnsealed || isReadAgain(known, segment, index, sizeBytes)))
      return { position, sizeBytes, verifyBlocks: null };
    const { checksums } = known;
    const payloadAt = segment.positionOf(index) + ENTRY_HEADER_SIZE_BYTES;
    const range = checksums?.alignRange(position - payloadAt, sizeBytes) ?? null;
    if (range === null) return null;
    return {
      position: payloadAt + range.from,
      sizeBytes: range.end - range.from,
      verifyBlocks: (bytes) => checksums!.verify(bytes, range.from, range.end),
    };
  }

  #verify(index: number, { position, sizeBytes, verifyBlocks }: Extent, bytes: Buffer): boolean {
    if (verifyBlocks !== null) return verifyBlocks(bytes);
    const isIntact = bytes.length === sizeBytes && areSealedMessages(bytes, position);
    if (!isIntact) this.#readsOf(index).isUnsealed = true;
    else if (sizeBytes >= LONG_READ_BYTES_MIN) this.#readsOf(index).longReadBytes += sizeBytes;
    return isIntact;
  }

  #readsOf(index: number): EntryReads {
    let known = this.#entries.get(index);
    if (known === undefined)
      this.#entries.set(index, (known = { isUnsealed: false, longReadBytes: 0, checksums: null }));
    return known;
  }

  async #readEntry(segment: Segment, index: number): Promise<Entry | null> {
    const loads = this.#loads;
    const position = segment.positionOf(index);
    const bytes = await this.#readInThreadPool(segment, position, segment.endOf(index) - position);
    if (bytes === null || loads !== this.#loads) return null;
    const checksums = new BlockChecksums(Math.max(0, bytes.length - ENTRY_HEADER_SIZE_BYTES));
    const entry = entryAt(bytes, 0, index, position, (payload) => checksums.compute(payload));
    if (entry === null) return this.#fail(segment, index);
    // A partial read could not tell the bytes of a tombstone from a record.
    if (!isTombstone(entry)) this.#readsOf(index).checksums = checksums;
    return (this.#lastLoaded = entry);
  }

  /** @returns null if retention deleted the damaged entry during the read */
  #fail(segment: Segment, index: number): null {
    if (segment.start < this.#segments.oldest.start) return null;
    this.#damaged(segment, index);
    throw entryDamaged(segment, index, segment.positionOf(index));
  }
}

/**
 * Whether a read is long, and such reads have covered their entry already, as when several consumer
 * groups have the same backlog. One checksum over blocks is then cheaper than two for each record.
 */
function isReadAgain(
  { longReadBytes }: EntryReads,
  segment: Segment,
  index: number,
  sizeBytes: number,
): boolean {
  if (sizeBytes < LONG_READ_BYTES_MIN) return false;
  return longReadBytes + sizeBytes > segment.endOf(index) - segment.positionOf(index);
}

function slice(bytes: Buffer, extent: Extent, position: number, sizeBytes: number): Buffer {
  if (bytes.length === sizeBytes) return bytes;
  return bytes.subarray(position - extent.position, position - extent.position + sizeBytes);
}
