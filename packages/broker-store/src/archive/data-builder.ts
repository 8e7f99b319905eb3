import { Arena, concatBytes, readUInt32 } from '@raftmq/base';
import { defaultCodec, encodeBlock, type Codec } from './block-codec.js';
import {
  DATA_HEADER_BYTES,
  eachRecord,
  encodeCommandFacts,
  encodeDataHeader,
  frameBlock,
  payloadOf,
  type BlockContents,
  type CommandFacts,
  type DataBlock,
  type DataHeader,
} from './data-format.js';
import { type IndexBuilder, type NewExtent } from './index-builder.js';
import { type Block } from './layout.js';
import { type PartWriter } from './part.js';
import { type ArchivedQueue, type LiveTopic, type PartInfo } from './ports.js';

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

export const WRITE_LIMITS: ArchiveWriteLimits = {
  codec: defaultCodec,
  blockBytes: 64 * 1024,
  pageRows: 256,
  bufferBytes: 32 * 1024 * 1024,
};

/** The `ArchiveJob.maxTableBytes` of a broker with enough memory. */
export const JOB_TABLE_BYTES_MAX = 96 * 1024 * 1024;

const EMPTY = Buffer.alloc(0);
const NO_HEADER = Buffer.alloc(DATA_HEADER_BYTES);
/** The memory for the facts of a command in an incomplete block. */
const COMMAND_BYTES = 128;

/** A queue of the new file, with its last extent and the records of its incomplete block. */
export interface OpenQueue extends ArchivedQueue {
  readonly isLite: boolean;
  extent: NewExtent | null;
  buffer: Buffer;
  usedBytes: number;
  count: number;
  commands: CommandFacts[];
}

interface WaitingBlock {
  readonly hash: number;
  readonly contents: BlockContents;
  /** Its row in the index part. */
  readonly row: Block;
  readonly payload: Buffer;
}

export function endOffsetOf({ extent }: OpenQueue): number {
  return extent === null ? 0 : extent.fromOffset + extent.count;
}

/** Groups records into blocks by queue, writes the data part, and adds the records to the index. */
export class DataBuilder {
  readonly limits: ArchiveWriteLimits;
  readonly index: IndexBuilder;
  readonly #part: PartWriter;
  readonly #fileId: number;
  /** By topic, then by queue id + 1. */
  readonly #topics = new Map<string, OpenQueue[]>();
  #openBytes = 0;
  #waiting: WaitingBlock[] = [];
  #waitingBytes = 0;
  /** The payloads of the waiting blocks, and the blocks that the part has yet to flush. */
  readonly #payloads = new Arena();
  readonly #frames = new Arena();

  constructor(part: PartWriter, fileId: number, index: IndexBuilder, limits: ArchiveWriteLimits) {
    this.limits = limits;
    this.index = index;
    this.#part = part;
    this.#fileId = fileId;
    part.append(NO_HEADER);
  }

  /** A file has one epoch of each topic. */
  queue(topic: string, { epoch, isLite }: LiveTopic, queueId: number): OpenQueue {
    let queues = this.#topics.get(topic);
    if (queues === undefined) this.#topics.set(topic, (queues = []));
    return (queues[queueId + 1] ??= {
      topic,
      topicEpoch: epoch,
      queueId,
      isLite,
      extent: null,
      buffer: EMPTY,
      usedBytes: 0,
      count: 0,
      commands: [],
    });
  }

  /** Copies the record at `source[at]` into the incomplete block of a queue. */
  addRecord(
    queue: OpenQueue,
    offset: number,
    source: Buffer,
    at: number,
    command: CommandFacts | null,
  ): void {
    const { blockBytes } = this.limits;
    const sizeBytes = readUInt32(source, at);
    if (queue.usedBytes + sizeBytes > blockBytes) this.#seal(queue);
    this.index.addRecord(this.#extentAt(queue, offset), source, at, command);
    queue.count++;
    if (command !== null) {
      queue.commands.push(command);
      this.#openBytes += COMMAND_BYTES;
    }
    if (sizeBytes > blockBytes) return this.#seal(queue, source.subarray(at, at + sizeBytes));
    const { buffer, usedBytes } = queue;
    if (usedBytes + sizeBytes > buffer.length) {
      queue.buffer = Buffer.allocUnsafe(Math.min(blockBytes, 2 * usedBytes + sizeBytes));
      buffer.copy(queue.buffer, 0, 0, usedBytes);
      this.#openBytes += queue.buffer.length - buffer.length;
    }
    queue.usedBytes += source.copy(queue.buffer, usedBytes, at, at + sizeBytes);
  }

  /** Adds a block of another file without recompression. Its first record gets `offset`. */
  async addBlock(queue: OpenQueue, offset: number, block: DataBlock): Promise<void> {
    this.#seal(queue);
    const extent = this.#extentAt(queue, offset);
    await eachRecord(block, (bytes, at, command) =>
      this.index.addRecord(extent, bytes, at, command),
    );
    this.#enqueue(queue, concatBytes([payloadOf(block.stored)], this.#payloads), block);
  }

  /** Writes the remaining blocks and the header, and makes the part durable. */
  async finish(file: Omit<DataHeader, 'fileId' | 'sizeBytes'>): Promise<PartInfo> {
    await this.spill(0);
    const { sizeBytes } = this.#part;
    const header = encodeDataHeader({ ...file, fileId: this.#fileId, sizeBytes });
    await this.#part.overwrite(NO_HEADER, header);
    return this.#part.finish();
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
    for (const { contents, row, payload } of this.#waiting.sort((a, b) => a.hash - b.hash)) {
      const stored = frameBlock(
        contents,
        payload,
        this.#fileId,
        this.#part.sizeBytes,
        this.#frames,
      );
      Object.assign(row, this.#part.append(stored));
      if (!this.#part.isFull) continue;
      await this.#part.flush();
      this.#frames.reset();
    }
    this.#payloads.reset();
    this.#waiting = [];
    this.#waitingBytes = 0;
  }

  /** The extent for the next record, which has this offset. A gap starts a new extent. */
  #extentAt(queue: OpenQueue, offset: number): NewExtent {
    if (queue.extent !== null && offset === endOffsetOf(queue)) return queue.extent;
    this.#seal(queue);
    return (queue.extent = this.index.addExtent(queue, offset));
  }

  #seal(queue: OpenQueue, records = queue.buffer.subarray(0, queue.usedBytes)): void {
    const { count, commands } = queue;
    if (count === 0) return;
    queue.usedBytes = queue.count = 0;
    queue.commands = [];
    this.#openBytes -= commands.length * COMMAND_BYTES;
    const bytes =
      commands.length === 0 ? records : Buffer.concat([records, encodeCommandFacts(commands)]);
    this.#enqueue(queue, encodeBlock(bytes, this.limits.codec, this.#payloads), {
      count,
      recordBytes: bytes.length,
      firstPosition: commands[0]?.position ?? 0,
      lastPosition: commands.at(-1)?.position ?? 0,
    });
  }

  /** Takes the block with the last `count` records of a queue. */
  #enqueue(
    queue: OpenQueue,
    payload: Buffer,
    records: Omit<BlockContents, keyof ArchivedQueue | 'isLite' | 'fromOffset'>,
  ): void {
    const { count, recordBytes, firstPosition, lastPosition } = records;
    const { topic, topicEpoch, queueId, isLite, extent } = queue;
    const fromOffset = endOffsetOf(queue) - count;
    const contents = {
      topic,
      topicEpoch,
      queueId,
      isLite,
      fromOffset,
      count,
      recordBytes,
      firstPosition,
      lastPosition,
    };
    const row = { firstRow: 0, count, recordBytes, at: 0, sizeBytes: 0, checksum: 0 };
    extent!.blocks.push(row);
    this.#waiting.push({ hash: extent!.hash, contents, row, payload });
    this.#waitingBytes += payload.length;
  }
}
