import {
  crc32,
  MqError,
  readInt32,
  readInt64,
  readUInt32,
  writeInt32,
  writeInt64,
} from '@raftmq/base';

/**
 * A ConsumeQueue file holds the entries for a contiguous range of offsets of one queue:
 *
 *   offset size field
 *        0    4 magic 0x524d5143 ("RMQC")
 *        4    4 format version (2)
 *        8    8 first queue offset in this file
 *       16    4 CRC-32 of the 16 bytes above
 *       20    4 number of leading entries never written, because their messages had expired
 *       24    8 reserved, 0
 *       32      entries, 20 bytes each, in offset order
 *
 *   entry:  0    8 position of the message in the CommitLog
 *           8    4 size of the message in bytes
 *          12    4 checksum of the other fields and the queue offset
 *          16    4 hash of its tag (Java's String.hashCode), 0 without a tag
 */
export const QUEUE_FILE_HEADER_SIZE_BYTES = 32;
/** The size of one encoded entry. */
export const QUEUE_ENTRY_SIZE_BYTES = 20;
const MAGIC = 0x524d5143;
const FORMAT_VERSION = 2;
/** Odd, so that a change to any one word changes the checksum. */
const CHECKSUM_FACTOR = 0x9e3779b1;

function mixed(checksum: number, word: number): number {
  const product = Math.imul(checksum ^ word, CHECKSUM_FACTOR);
  return product ^ (product >>> 15);
}

function checksumOf(
  offset: number,
  high: number,
  low: number,
  sizeBytes: number,
  tagHash: number,
): number {
  return mixed(mixed(mixed(mixed(mixed(MAGIC, offset), high), low), sizeBytes), tagHash);
}

/**
 * Returns the first offset whose entry fails its checksum, or -1.
 * @param bytes contiguous entries, starting at `fromOffset`
 * @param writtenFrom returns the first offset written to the file; called only for zeroed entries
 */
export function firstDamaged(bytes: Buffer, fromOffset: number, writtenFrom: () => number): number {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let holeEnd: number | undefined;
  for (let at = 0, offset = fromOffset; at < bytes.length; at += QUEUE_ENTRY_SIZE_BYTES, offset++) {
    const high = view.getInt32(at);
    const low = view.getInt32(at + 4);
    const checksum = checksumOf(offset, high, low, view.getInt32(at + 8), view.getInt32(at + 16));
    if (checksum === view.getInt32(at + 12)) continue;
    if ((high | low) !== 0 || offset >= (holeEnd ??= writtenFrom())) return offset;
  }
  return -1;
}

/** Encodes the entry of the queue offset `offset` to `target` at `at`. */
export function writeQueueEntry(
  target: Buffer,
  at: number,
  offset: number,
  position: number,
  sizeBytes: number,
  tagHash: number,
): void {
  writeInt64(target, position, at);
  writeInt32(target, sizeBytes, at + 8);
  writeInt32(
    target,
    checksumOf(offset, Math.floor(position / 2 ** 32), position | 0, sizeBytes, tagHash),
    at + 12,
  );
  writeInt32(target, tagHash, at + 16);
}

export function queueFileHeader(fromOffset: number, unwritten: number): Buffer {
  const header = Buffer.alloc(QUEUE_FILE_HEADER_SIZE_BYTES);
  header.writeUInt32BE(MAGIC, 0);
  header.writeUInt32BE(FORMAT_VERSION, 4);
  writeInt64(header, fromOffset, 8);
  header.writeUInt32BE(crc32(header.subarray(0, 16)), 16);
  header.writeUInt32BE(unwritten, 20);
  return header;
}

export function unwrittenEntries(header: Buffer): number {
  return readUInt32(header, 20);
}

/**
 * Whether this is a valid header for a file that starts at `fromOffset`.
 * @throws MqError VERSION_UNSUPPORTED if a newer version wrote it
 */
export function isQueueFileHeader(header: Buffer, fromOffset: number): boolean {
  if (header.length < QUEUE_FILE_HEADER_SIZE_BYTES || readUInt32(header, 0) !== MAGIC) return false;
  if (readUInt32(header, 16) !== crc32(header.subarray(0, 16))) return false;
  if (readUInt32(header, 4) > FORMAT_VERSION) {
    throw new MqError(
      'VERSION_UNSUPPORTED',
      `queue file format ${readUInt32(header, 4)}: written by another version of RaftMQ`,
    );
  }
  return readUInt32(header, 4) === FORMAT_VERSION && readInt64(header, 8) === fromOffset;
}

/** Decodes `count` contiguous entries from `bytes` into the arrays, starting at `slot`. */
export function readQueueEntries(
  bytes: Buffer,
  count: number,
  slot: number,
  positions: number[],
  sizesBytes: number[],
  tagHashes: number[],
): void {
  for (let i = 0, at = 0; i < count; i++, at += QUEUE_ENTRY_SIZE_BYTES) {
    positions[slot + i] = readInt64(bytes, at);
    sizesBytes[slot + i] = readInt32(bytes, at + 8);
    tagHashes[slot + i] = readInt32(bytes, at + 16);
  }
}

/** How many of the entries in `bytes` have one of the hashes. */
export function countTagHashes(bytes: Buffer, tagHashes: ReadonlySet<number>): number {
  let found = 0;
  for (let at = 16; at < bytes.length; at += QUEUE_ENTRY_SIZE_BYTES) {
    if (tagHashes.has(readInt32(bytes, at))) found++;
  }
  return found;
}
