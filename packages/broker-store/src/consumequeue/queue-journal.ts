import {
  crc32,
  readInt64,
  readUInt32,
  writeInt32,
  writeInt64,
  type Disk,
  type DiskFile,
} from '@raftmq/base';
import { QUEUE_ENTRY_SIZE_BYTES } from './entry-layout.js';

const MAGIC = 0x524d514a;
const FORMAT_VERSION = 1;
const HEADER_SIZE_BYTES = 24;
const HEADER_CRC_AT = 20;
const BLOCK_HEADER_SIZE_BYTES = 8;
/** A record without its topic and entries. */
const RECORD_HEADER_SIZE_BYTES = 38;
/** The usual size of a block, which is encoded without yielding. */
const BLOCK_SIZE_BYTES = 128 * 1024;

/** The state of one queue, with some or all of the entries that its files lack. */
export interface QueueRecord {
  readonly topic: string;
  readonly queueId: number;
  readonly minOffset: number;
  /** The queue's files hold the offsets below this one. */
  readonly filesEnd: number;
  readonly fileCount: number;
  /** The offset of the first entry: `filesEnd`, or the end of the queue's previous record. */
  readonly fromOffset: number;
  /** Entries as in a ConsumeQueue file. */
  readonly entries: Buffer;
}

export interface QueueJournalOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly entriesPerFile: number;
  /** The journal is rewritten when it exceeds twice its base by this much. */
  readonly slackBytes: number;
}

/**
 * One file with the newest entries of all queues, so that a checkpoint needs one fsync however many
 * queues have changed (`docs/internals/formats/consume-queue.md`).
 *
 *   | header | base: one record per queue | blocks that checkpoints have appended ...
 *
 * Invariant: appended blocks only make queues longer, so their loss leaves queues shorter than the
 * checkpoint, which crash recovery detects. Any other change needs a {@link rewrite}.
 */
export class QueueJournal {
  readonly path: string;
  readonly #options: QueueJournalOptions;
  #file: DiskFile | null = null;
  #baseEnd = 0;
  /** A process never appends to the file of an earlier one, which may be torn or not durable. */
  #isOutdated = true;

  constructor(options: QueueJournalOptions) {
    this.path = `${options.directory}/journal`;
    this.#options = options;
  }

  /** 0 until this process has written the journal. */
  get sizeBytes(): number {
    return this.#file?.sizeBytes() ?? 0;
  }

  /** Whether {@link rewrite} must precede the next write to the journal or to a queue's files. */
  get needsRewrite(): boolean {
    return this.#isOutdated || this.sizeBytes > 2 * this.#baseEnd + this.#options.slackBytes;
  }

  /** Notes that the journal has entries that a queue no longer has. */
  markOutdated(): void {
    this.#isOutdated = true;
  }

  /**
   * Reads the records in order, up to the first incomplete block.
   * @param restore returns false if the record does not continue its queue; must copy the entries
   * @returns false if the journal is damaged, and the records must not be used
   */
  async replay(restore: (record: QueueRecord) => boolean): Promise<boolean> {
    const file = await this.#options.disk.open(this.path, { create: false });
    try {
      const header = file.readSync(0, HEADER_SIZE_BYTES);
      if (header.length < HEADER_SIZE_BYTES) return false;
      if (readUInt32(header, HEADER_CRC_AT) !== headerCrc(header)) return false;
      const baseEnd = readInt64(header, 12);
      if (!header.equals(this.#header(baseEnd))) return false;
      for (let at = HEADER_SIZE_BYTES; ;) {
        const payload = readBlock(file, at);
        if (payload === null) return at >= baseEnd;
        if (!decodeRecords(payload, restore)) return false;
        at += BLOCK_HEADER_SIZE_BYTES + payload.length;
      }
    } finally {
      await file.close();
    }
  }

  /** Durably and atomically replaces the journal. */
  async rewrite(records: Iterable<QueueRecord>): Promise<void> {
    const { disk, directory } = this.#options;
    this.#isOutdated = false;
    await this.close();
    const file = await disk.open(`${this.path}.tmp`, { create: true });
    this.#file = file;
    if (file.sizeBytes() > 0) await file.truncate(0);
    this.#baseEnd = await writeBlocks(file, HEADER_SIZE_BYTES, records);
    await file.write([this.#header(this.#baseEnd)], 0);
    await file.sync();
    await disk.rename(file.path, this.path);
    await disk.syncDirectory(directory);
  }

  /** Durably appends the records. */
  async append(records: Iterable<QueueRecord>): Promise<void> {
    const file = this.#file!;
    const from = file.sizeBytes();
    if ((await writeBlocks(file, from, records)) > from) await file.sync();
  }

  async close(): Promise<void> {
    const file = this.#file;
    this.#file = null;
    await file?.close();
  }

  #header(baseEnd: number): Buffer {
    const header = Buffer.alloc(HEADER_SIZE_BYTES);
    header.writeUInt32BE(MAGIC, 0);
    header.writeUInt32BE(FORMAT_VERSION, 4);
    header.writeUInt32BE(this.#options.entriesPerFile, 8);
    writeInt64(header, baseEnd, 12);
    header.writeUInt32BE(headerCrc(header), HEADER_CRC_AT);
    return header;
  }
}

function headerCrc(header: Buffer): number {
  return crc32(header.subarray(0, HEADER_CRC_AT));
}

/** @returns the position after the last block */
async function writeBlocks(
  file: DiskFile,
  from: number,
  records: Iterable<QueueRecord>,
): Promise<number> {
  let position = from;
  let block: QueueRecord[] = [];
  let sizeBytes = BLOCK_HEADER_SIZE_BYTES;
  const write = async (): Promise<void> => {
    await file.write([encodeBlock(block, sizeBytes)], position);
    position += sizeBytes;
    block = [];
    sizeBytes = BLOCK_HEADER_SIZE_BYTES;
  };
  for (const record of records) {
    block.push(record);
    sizeBytes += RECORD_HEADER_SIZE_BYTES + record.topic.length + record.entries.length;
    if (sizeBytes >= BLOCK_SIZE_BYTES) await write();
  }
  if (block.length > 0) await write();
  return position;
}

function encodeBlock(records: readonly QueueRecord[], sizeBytes: number): Buffer {
  const block = Buffer.allocUnsafe(sizeBytes);
  let at = BLOCK_HEADER_SIZE_BYTES;
  for (const { topic, queueId, minOffset, filesEnd, fileCount, fromOffset, entries } of records) {
    writeInt32(block, queueId, at);
    writeInt64(block, minOffset, at + 4);
    writeInt64(block, filesEnd, at + 12);
    writeInt32(block, fileCount, at + 20);
    writeInt64(block, fromOffset, at + 24);
    writeInt32(block, entries.length / QUEUE_ENTRY_SIZE_BYTES, at + 32);
    at = block.writeUInt16BE(topic.length, at + 36);
    at += block.write(topic, at, 'latin1');
    block.set(entries, at);
    at += entries.length;
  }
  block.writeUInt32BE(sizeBytes - BLOCK_HEADER_SIZE_BYTES, 0);
  block.writeUInt32BE(crc32(block.subarray(BLOCK_HEADER_SIZE_BYTES)), 4);
  return block;
}

/** Returns the records of the block at `position`, or null if there is no valid block. */
function readBlock(file: DiskFile, position: number): Buffer | null {
  const from = position + BLOCK_HEADER_SIZE_BYTES;
  if (from > file.sizeBytes()) return null;
  const header = file.readSync(position, BLOCK_HEADER_SIZE_BYTES);
  const sizeBytes = readUInt32(header, 0);
  if (sizeBytes === 0 || from + sizeBytes > file.sizeBytes()) return null;
  const payload = file.readSync(from, sizeBytes);
  return crc32(payload) === readUInt32(header, 4) ? payload : null;
}

function decodeRecords(payload: Buffer, restore: (record: QueueRecord) => boolean): boolean {
  for (let at = 0; at < payload.length;) {
    const topicAt = at + RECORD_HEADER_SIZE_BYTES;
    const entriesAt = topicAt + payload.readUInt16BE(at + 36);
    const end = entriesAt + readUInt32(payload, at + 32) * QUEUE_ENTRY_SIZE_BYTES;
    const isRestored = restore({
      topic: payload.toString('latin1', topicAt, entriesAt),
      queueId: readUInt32(payload, at),
      minOffset: readInt64(payload, at + 4),
      filesEnd: readInt64(payload, at + 12),
      fileCount: readUInt32(payload, at + 20),
      fromOffset: readInt64(payload, at + 24),
      entries: payload.subarray(entriesAt, end),
    });
    if (!isRestored) return false;
    at = end;
  }
  return true;
}
