import { encodeBlock, type Codec } from './block-codec.js';
import { type IndexBuilder, type NewExtent } from './index-builder.js';
import { DATA_HEADER, type Block } from './layout.js';
import { type PartWriter } from './part.js';
import { type ArchivedQueue } from './ports.js';

export interface ArchiveWriteLimits {
  /** The output of `none` is the same on every version of Node.js. */
  readonly codec: Codec;
  /** The size of the records of a block. A larger record has its own block. */
  readonly blockBytes: number;
  /** The rows in a page of the index part. */
  readonly pageRows: number;
  /** The memory for incomplete blocks, and again for blocks that wait to be written. */
  readonly bufferBytes: number;
}

const EMPTY = Buffer.alloc(0);

/** A queue of the new file, with its last extent and the records of its incomplete block. */
export interface OpenQueue extends ArchivedQueue {
  extent: NewExtent | null;
  buffer: Buffer;
  usedBytes: number;
  count: number;
}

export function endOffsetOf({ extent }: OpenQueue): number {
  return extent === null ? 0 : extent.fromOffset + extent.count;
}

/** Groups records into blocks by queue, and writes the data part. */
export class DataBuilder {
  readonly limits: ArchiveWriteLimits;
  readonly index: IndexBuilder;
  readonly #part: PartWriter;
  /** By topic, then by queue id + 1. */
  readonly #topics = new Map<string, OpenQueue[]>();
  #openBytes = 0;
  #waiting: { readonly hash: number; readonly block: Block; readonly stored: Buffer }[] = [];
  #waitingBytes = 0;

  constructor(part: PartWriter, index: IndexBuilder, limits: ArchiveWriteLimits) {
    this.limits = limits;
    this.index = index;
    this.#part = part;
    part.append(DATA_HEADER);
  }

  /** A file has one epoch of each topic. */
  queue(topic: string, topicEpoch: number, queueId: number): OpenQueue {
    let queues = this.#topics.get(topic);
    if (queues === undefined) this.#topics.set(topic, (queues = []));
    return (queues[queueId + 1] ??= {
      topic,
      topicEpoch,
      queueId,
      extent: null,
      buffer: EMPTY,
      usedBytes: 0,
      count: 0,
    });
  }

  /** The extent for the next record, which has this offset. A gap starts a new extent. */
  extentAt(queue: OpenQueue, offset: number): NewExtent {
    if (queue.extent !== null && offset === endOffsetOf(queue)) return queue.extent;
    this.#seal(queue);
    return (queue.extent = this.index.addExtent(queue, offset));
  }

  /** Copies a record into the incomplete block of a queue. */
  addRecord(queue: OpenQueue, source: Buffer, at: number, sizeBytes: number): void {
    const { blockBytes, codec } = this.limits;
    if (sizeBytes >= blockBytes) {
      this.addBlock(queue, encodeBlock(source.subarray(at, at + sizeBytes), codec), 1, sizeBytes);
      return;
    }
    if (queue.usedBytes + sizeBytes > blockBytes) this.#seal(queue);
    const { buffer, usedBytes } = queue;
    if (usedBytes + sizeBytes > buffer.length) {
      queue.buffer = Buffer.allocUnsafe(Math.min(blockBytes, 2 * usedBytes + sizeBytes));
      buffer.copy(queue.buffer, 0, 0, usedBytes);
      this.#openBytes += queue.buffer.length - buffer.length;
    }
    queue.usedBytes += source.copy(queue.buffer, usedBytes, at, at + sizeBytes);
    queue.count++;
  }

  /** Adds an encoded block after the records that the queue has. */
  addBlock(queue: OpenQueue, stored: Buffer, count: number, recordBytes: number): void {
    this.#seal(queue);
    const block = { firstRow: 0, count, recordBytes, at: 0, sizeBytes: 0, checksum: 0 };
    queue.extent!.blocks.push(block);
    this.#waiting.push({ hash: queue.extent!.hash, block, stored });
    this.#waitingBytes += stored.length;
  }

  /** Empties the buffers that have reached `bytesMax`. With 0, it writes everything. */
  async spill(bytesMax = this.limits.bufferBytes): Promise<void> {
    if (this.#openBytes >= bytesMax) {
      for (const queue of [...this.#topics.values()].flat()) {
        this.#seal(queue);
        queue.buffer = EMPTY;
      }
      this.#openBytes = 0;
    }
    if (this.#waitingBytes < bytesMax) return;
    // Adjacent blocks of a queue can be read from a bucket with one request.
    for (const { block, stored } of this.#waiting.sort((a, b) => a.hash - b.hash)) {
      Object.assign(block, this.#part.append(stored));
      if (this.#part.isFull) await this.#part.flush();
    }
    this.#waiting = [];
    this.#waitingBytes = 0;
  }

  #seal(queue: OpenQueue): void {
    const { buffer, usedBytes, count } = queue;
    if (count === 0) return;
    queue.usedBytes = queue.count = 0;
    const stored = encodeBlock(buffer.subarray(0, usedBytes), this.limits.codec);
    this.addBlock(queue, stored, count, usedBytes);
  }
}
