/* The headers and the blocks of a data part (`docs/internals/formats/archive.md`). */

import {
  assert,
  crc32,
  heapAllocator,
  isSafeInt64,
  readInt64,
  readUInt32,
  writeInt64,
  writeVarint,
  type GroupMs,
} from '@raftmq/base';
import { decodeBlock } from './block-codec.js';
import { COMMANDS, FILE_VERSION, hasValidSizes, RECORD_BYTES_MIN } from './layout.js';
import { type ArchivedQueue, type ArchiveFileInfo, type PositionRange } from './ports.js';

export const DATA_HEADER_BYTES = 57;
const DATA_MAGIC = 0x524d5141;
export const BLOCK_MARKER = Buffer.of(0xb1, 0x0c);
export const BLOCK_HEADER_BYTES_MAX = 255;
const blockField = { CHECKSUM: 2, SIZE: 6, FILE_ID: 7, PAYLOAD_CHECKSUM: 11, VARINTS: 15 } as const;
const VARINT_BYTES_MAX = 8;

/** What a data part says about its file. */
export interface DataHeader extends Pick<
  ArchiveFileInfo,
  keyof PositionRange | 'fromMs' | 'throughMs' | 'hasLoss'
> {
  readonly fileId: number;
  /** Of the whole data part. */
  readonly sizeBytes: number;
}

/** Consecutive messages of one queue, or commands about one topic, which have queue id -1. */
export interface BlockContents extends ArchivedQueue {
  /** Whether the queue entries have the hash of the lite topic instead of the tag. */
  readonly isLite: boolean;
  readonly fromOffset: number;
  readonly count: number;
  /** The size of the payload after decompression. */
  readonly recordBytes: number;
  /** The positions of the first and the last command, which no offset identifies. 0 for messages. */
  readonly firstPosition: number;
  readonly lastPosition: number;
}

export interface BlockHeader extends BlockContents {
  readonly fileId: number;
  /** The range of the block in the data part, including its header. */
  readonly at: number;
  readonly sizeBytes: number;
}

/** A block with verified checksums. */
export interface DataBlock extends BlockHeader {
  /** The header and the payload. */
  readonly stored: Buffer;
}

/** What the record of a command does not say about itself. */
export interface CommandFacts {
  readonly position: number;
  readonly entryPosition: number;
  readonly storeTimestampMs: GroupMs;
  /** See `ArchiveSink.command`. */
  readonly dueMs: GroupMs;
  /** The upper halves of the hashes of its index terms. */
  readonly terms: number[];
}

/** Keeps a block of another file from passing as a block of this one. */
export function fileIdOf(name: string): number {
  return crc32(Buffer.from(name));
}

/** False for a file that only covers a dead range. */
export function hasRecords(file: { readonly data: { readonly sizeBytes: number } }): boolean {
  return file.data.sizeBytes > DATA_HEADER_BYTES;
}

export function encodeDataHeader(header: DataHeader): Buffer {
  const { fromPosition, endPosition, fromMs, throughMs, sizeBytes } = header;
  const bytes = Buffer.alloc(DATA_HEADER_BYTES);
  let at = 0;
  for (const word of [DATA_MAGIC, FILE_VERSION, header.fileId]) at = bytes.writeUInt32BE(word, at);
  for (const value of [fromPosition, endPosition, fromMs, throughMs, sizeBytes])
    at = writeInt64(bytes, value, at);
  at = bytes.writeUInt8(Number(header.hasLoss), at);
  bytes.writeUInt32BE(crc32(bytes.subarray(0, at)), at);
  return bytes;
}

/** @returns null if the header is damaged */
export function parseDataHeader(bytes: Buffer): (DataHeader & { version: number }) | null {
  const checksumAt = DATA_HEADER_BYTES - 4;
  if (bytes.length < DATA_HEADER_BYTES || readUInt32(bytes, 0) !== DATA_MAGIC) return null;
  if (crc32(bytes.subarray(0, checksumAt)) !== readUInt32(bytes, checksumAt)) return null;
  if (![12, 20, 28, 36, 44].every((at) => isSafeInt64(bytes, at))) return null;
  return {
    version: readUInt32(bytes, 4),
    fileId: readUInt32(bytes, 8),
    fromPosition: readInt64(bytes, 12),
    endPosition: readInt64(bytes, 20),
    fromMs: readInt64(bytes, 28),
    throughMs: readInt64(bytes, 36),
    sizeBytes: readInt64(bytes, 44),
    hasLoss: bytes[52] === 1,
  };
}

/** Returns a new buffer with the header and the payload of the block at offset `at`. */
export function frameBlock(
  block: BlockContents,
  payload: Buffer,
  fileId: number,
  at: number,
  memory = heapAllocator,
): Buffer {
  const { recordBytes, count, topicEpoch, fromOffset, firstPosition, lastPosition } = block;
  const queue = 2 * (block.queueId + 1) + Number(block.isLite);
  const bytes = memory.allocate(BLOCK_HEADER_BYTES_MAX + payload.length);
  let end: number = blockField.VARINTS;
  for (const value of [payload.length, recordBytes, count, topicEpoch, queue, fromOffset])
    end = writeVarint(bytes, value, end);
  for (const value of [firstPosition, lastPosition - firstPosition])
    end = writeVarint(bytes, value, end);
  end += bytes.write(block.topic, end, 'latin1');
  assert(end <= BLOCK_HEADER_BYTES_MAX, 'the name of a topic fits in the header of a block');
  BLOCK_MARKER.copy(bytes);
  bytes[blockField.SIZE] = end;
  bytes.writeUInt32BE(fileId, blockField.FILE_ID);
  bytes.writeUInt32BE(crc32(payload), blockField.PAYLOAD_CHECKSUM);
  bytes.writeUInt32BE(headerChecksum(bytes, at), blockField.CHECKSUM);
  return bytes.subarray(0, end + payload.copy(bytes, end));
}

/**
 * @param bytes the data part from offset `at` on
 * @returns null unless they start with an intact header whose numbers are possible
 */
export function parseBlockHeader(bytes: Buffer, at: number): BlockHeader | null {
  const end = bytes[blockField.SIZE] ?? 0;
  if (end <= blockField.VARINTS || end > bytes.length) return null;
  if (bytes[0] !== BLOCK_MARKER[0] || bytes[1] !== BLOCK_MARKER[1]) return null;
  if (headerChecksum(bytes, at) !== readUInt32(bytes, blockField.CHECKSUM)) return null;
  const varints = new Varints(bytes, blockField.VARINTS);
  const sizeBytes = end + varints.next();
  const recordBytes = varints.next();
  const count = varints.next();
  const topicEpoch = varints.next();
  const queue = varints.next();
  const fromOffset = varints.next();
  const firstPosition = varints.next();
  const lastPosition = firstPosition + varints.next();
  const isValid =
    varints.at <= end &&
    hasValidSizes({ sizeBytes, recordBytes, count }) &&
    queue < 2 ** 31 &&
    Number.isSafeInteger(topicEpoch + fromOffset + count + lastPosition);
  if (!isValid) return null;
  return {
    fileId: readUInt32(bytes, blockField.FILE_ID),
    at,
    sizeBytes,
    topic: bytes.toString('latin1', varints.at, end),
    topicEpoch,
    queueId: (queue >>> 1) - 1,
    isLite: (queue & 1) === 1,
    fromOffset,
    count,
    recordBytes,
    firstPosition,
    lastPosition,
  };
}

/** The codec and the compressed records of a stored block. */
export function payloadOf(stored: Buffer): Buffer {
  return stored.subarray(stored[blockField.SIZE]);
}

/** @param stored starts with an intact header */
export function hasIntactPayload({ sizeBytes }: BlockHeader, stored: Buffer): boolean {
  return (
    stored.length === sizeBytes &&
    crc32(payloadOf(stored)) === readUInt32(stored, blockField.PAYLOAD_CHECKSUM)
  );
}

/** Encodes the table that follows the records of a block of commands. */
export function encodeCommandFacts(commands: readonly CommandFacts[]): Buffer {
  const terms = commands.flatMap((command) => command.terms);
  const bytes = Buffer.allocUnsafe(commands.length * 5 * VARINT_BYTES_MAX + terms.length * 4);
  let at = 0;
  for (const column of ['entryPosition', 'storeTimestampMs', 'dueMs'] as const) {
    let previous = 0;
    for (const command of commands) {
      const delta = command[column] - previous;
      previous += delta;
      at = writeVarint(bytes, delta < 0 ? -2 * delta - 1 : 2 * delta, at);
    }
  }
  for (const one of commands) at = writeVarint(bytes, one.position - one.entryPosition, at);
  for (const one of commands) at = writeVarint(bytes, one.terms.length, at);
  for (const term of terms) at = bytes.writeUInt32BE(term, at);
  return bytes.subarray(0, at);
}

/** Receives the record at `bytes[at]`. `command` is null for a message. */
export type VisitRecord = (bytes: Buffer, at: number, command: CommandFacts | null) => void;

/**
 * Decompresses a block, and visits its records in order.
 * @throws Error, before the first visit, if the payload does not have the records of the header
 */
export async function eachRecord(block: DataBlock, visit: VisitRecord): Promise<void> {
  const { count } = block;
  const bytes = await decodeBlock(payloadOf(block.stored), block.recordBytes);
  let end = 0;
  for (let i = 0; i < count; i++) {
    const sizeBytes = end + RECORD_BYTES_MIN > bytes.length ? 0 : readUInt32(bytes, end);
    end += sizeBytes;
    if (sizeBytes < RECORD_BYTES_MIN || end > bytes.length)
      throw new Error(`record ${i} of the block at offset ${block.at} has an invalid size`);
  }
  const commands = block.queueId === COMMANDS ? parseCommandFacts(bytes, end, count) : [];
  for (let i = 0, at = 0; i < count; i++, at += readUInt32(bytes, at))
    visit(bytes, at, commands[i] ?? null);
}

function parseCommandFacts(bytes: Buffer, from: number, count: number): CommandFacts[] {
  const varints = new Varints(bytes, from);
  const column = (): number[] => Array.from({ length: count }, () => varints.next());
  const sums = (value = 0): number[] =>
    column().map((cell) => (value += cell % 2 === 0 ? cell / 2 : -(cell + 1) / 2));
  const entryPositions = sums();
  const timesMs = sums();
  const dueTimesMs = sums();
  const distances = column();
  const termCounts = column();
  if (!(varints.at + 4 * termCounts.reduce((total, one) => total + one, 0) <= bytes.length))
    throw new Error('the index terms of a block of commands end after the block');
  let at = varints.at - 4;
  return entryPositions.map((entryPosition, i) => ({
    position: entryPosition + distances[i]!,
    entryPosition,
    storeTimestampMs: timesMs[i]!,
    dueMs: dueTimesMs[i]!,
    terms: Array.from({ length: termCounts[i]! }, () => readUInt32(bytes, (at += 4))),
  }));
}

/** It depends on the offset, so that a block within the body of a message is not taken for one. */
function headerChecksum(bytes: Buffer, at: number): number {
  return crc32(bytes.subarray(blockField.SIZE, bytes[blockField.SIZE]), at >>> 0);
}

class Varints {
  at: number;
  readonly #bytes: Buffer;

  constructor(bytes: Buffer, at: number) {
    this.#bytes = bytes;
    this.at = at;
  }

  next(): number {
    for (let value = 0, factor = 1; ; factor *= 128) {
      const byte = this.#bytes[this.at++] ?? 0;
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
    }
  }
}
