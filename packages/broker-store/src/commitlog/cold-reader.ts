import { ENTRY_HEADER_SIZE_BYTES, type Entry } from '@raftmq/raft';
import { BLOCK_SIZE_BYTES, BlockSums } from './block-sums.js';
import { ColdFrames } from './cold-frames.js';
import { decodeAt, recordOf } from './disk-reads.js';
import { logCorrupted } from './scan.js';
import { type Segment } from './segment.js';
import { type SegmentList } from './segment-list.js';

/** Smaller entries are always read whole; so are larger ones, which by default are of one call. */
const PARTED_BYTES_MIN = 8 * BLOCK_SIZE_BYTES;
const PARTED_BYTES_MAX = 256 * BLOCK_SIZE_BYTES;
/** Entries whose parts can be read by themselves, at 1 KiB of memory each at most. */
const PARTED_ENTRIES_MAX = 4_096;

/**
 * Reads older entries from disk, whole and checked, for those who want one record of them. Callers that want the same
 * entry share one read. An entry holds the batches of many queues, whose consumers come at different times: all but the first
 * of them read their own part only.
 */
export class ColdReader {
  readonly #segments: SegmentList;
  readonly #frames: ColdFrames;
  /** By index, in the order in which they were read. */
  readonly #sums = new Map<number, BlockSums>();
  #loads = new Map<number, Promise<Entry | null>>();

  constructor(segments: SegmentList, bytesMax: number) {
    this.#segments = segments;
    this.#frames = new ColdFrames(bytesMax);
  }

  /** The entry that holds `position`, when a recent read left it in memory. */
  holding(position: number): Entry | undefined {
    return this.#frames.holding(position);
  }

  /**
   * The entry that holds `position`, which must be in the log and on disk.
   * @returns null when it was deleted or cut off meanwhile
   * @throws MqError LOG_CORRUPTED
   */
  load(position: number): Promise<Entry | null> {
    const segment = this.#segments.ofPosition(position);
    const index = segment.indexAt(position);
    const running = this.#loads.get(index);
    if (running !== undefined) return running;
    const loads = this.#loads;
    const load = this.#read(segment, index).finally(() => loads.delete(index));
    loads.set(index, load);
    return load;
  }

  /**
   * Some records of one entry; otherwise as {@link load}. Less than a block is read with all that is around it, which the next
   * call is likely to ask for.
   */
  async records(position: number, sizeBytes: number): Promise<Buffer | null> {
    const segment = this.#segments.ofPosition(position);
    const index = segment.indexAt(position);
    const sums = sizeBytes < BLOCK_SIZE_BYTES ? undefined : this.#sums.get(index);
    const payloadAt = segment.positionOf(index) + ENTRY_HEADER_SIZE_BYTES;
    const range = sums?.around(position - payloadAt, sizeBytes) ?? null;
    if (range === null) {
      const entry = await this.load(position);
      return entry === null ? null : recordOf(entry, position, sizeBytes);
    }
    const loads = this.#loads;
    const from = payloadAt + range.from;
    const bytes = await segment.readHeld(from, range.end - range.from);
    if (bytes === null || loads !== this.#loads) return null;
    if (!sums!.match(bytes, range.from, range.end))
      throw logCorrupted(
        segment.path,
        segment.offsetOf(from),
        index,
        'a part of the entry does not match its sum',
      );
    return bytes.subarray(position - from, position - from + sizeBytes);
  }

  /** The tail of the log was cut off: forget everything, also what is being read. */
  clear(): void {
    this.#frames.clear();
    this.#sums.clear();
    this.#loads = new Map();
  }

  async #read(segment: Segment, index: number): Promise<Entry | null> {
    const loads = this.#loads;
    const position = segment.positionOf(index);
    const bytes = await segment.readHeld(position, segment.endOf(index) - position);
    if (bytes === null || loads !== this.#loads) return null;
    const isParted = bytes.length >= PARTED_BYTES_MIN && bytes.length <= PARTED_BYTES_MAX;
    const sums = isParted ? new BlockSums(bytes.length - ENTRY_HEADER_SIZE_BYTES) : null;
    const entry = decodeAt(segment, index, bytes, 0, position, sums?.take.bind(sums));
    this.#frames.admit(entry);
    if (sums !== null && this.#sums.set(index, sums).size > PARTED_ENTRIES_MAX)
      this.#sums.delete(this.#sums.keys().next().value!);
    return entry;
  }
}
