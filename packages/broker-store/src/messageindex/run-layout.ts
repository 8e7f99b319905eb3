import { crc32, readInt64, writeInt64 } from '@raftmq/base';

/**
 * A run: the pairs of one log range, sorted by hash and then by position. See
 * `docs/internals/formats/message-index.md`.
 *
 *   offset size field
 *        0    4 magic 0x524d5158 ("RMQX")
 *        4    4 format version (2)
 *        8    8 from: first position of the range
 *       16    8 end: position after the range
 *       24    4 pairCount
 *       28    4 CRC-32 of the sparse index
 *       32    4 CRC-32 of the 32 bytes above
 *       36   28 reserved, 0
 *       64      sparse index: blockCount x (4 upper half of the block's first hash, 4 CRC-32 of the block)
 *               blocks of 512 pairs, the last one shorter
 *
 *   pair: 4 upper half of the hash, 4 lower half, 4 position relative to from
 */
export const RUN_HEADER_SIZE_BYTES = 64;
export const SPARSE_INDEX_ROW_BYTES = 8;
export const PAIR_SIZE_BYTES = 12;
export const PAIRS_PER_BLOCK = 512;
export const BLOCK_SIZE_BYTES = PAIRS_PER_BLOCK * PAIR_SIZE_BYTES;
const MAGIC = 0x524d5158;
/** Version 1 has the same layout, but only the first 64 keys of each message. */
const VERSION = 2;

export interface RunHeader {
  readonly from: number;
  readonly end: number;
  readonly pairCount: number;
  readonly sparseIndexCrc: number;
}

export function blockCountOf(pairCount: number): number {
  return Math.ceil(pairCount / PAIRS_PER_BLOCK);
}

/** Where the blocks begin. */
export function blocksStart(pairCount: number): number {
  return RUN_HEADER_SIZE_BYTES + blockCountOf(pairCount) * SPARSE_INDEX_ROW_BYTES;
}

export function runSizeBytes(pairCount: number): number {
  return blocksStart(pairCount) + pairCount * PAIR_SIZE_BYTES;
}

export function encodeRunHeader(header: RunHeader): Buffer {
  const bytes = Buffer.alloc(RUN_HEADER_SIZE_BYTES);
  bytes.writeUInt32BE(MAGIC, 0);
  bytes.writeUInt32BE(VERSION, 4);
  writeInt64(bytes, header.from, 8);
  writeInt64(bytes, header.end, 16);
  bytes.writeUInt32BE(header.pairCount, 24);
  bytes.writeUInt32BE(header.sparseIndexCrc, 28);
  bytes.writeUInt32BE(crc32(bytes.subarray(0, 32)), 32);
  return bytes;
}

/** Returns null for an invalid header or another version; the run is then rebuilt from the log. */
export function decodeRunHeader(bytes: Buffer): RunHeader | null {
  if (bytes.length < RUN_HEADER_SIZE_BYTES || bytes.readUInt32BE(0) !== MAGIC) return null;
  if (bytes.readUInt32BE(32) !== crc32(bytes.subarray(0, 32))) return null;
  if (bytes.readUInt32BE(4) !== VERSION) return null;
  return {
    from: readInt64(bytes, 8),
    end: readInt64(bytes, 16),
    pairCount: bytes.readUInt32BE(24),
    sparseIndexCrc: bytes.readUInt32BE(28),
  };
}

export function runFileName(from: number, end: number): string {
  return `${digits(from)}-${digits(end)}`;
}

/** Returns the log range in a run's file name, or null for any other name. */
export function parseRunFileName(name: string): { from: number; end: number } | null {
  const match = /^(\d{20})-(\d{20})$/.exec(name);
  if (match === null) return null;
  const from = Number(match[1]);
  const end = Number(match[2]);
  return Number.isSafeInteger(from) && Number.isSafeInteger(end) && from < end
    ? { from, end }
    : null;
}

function digits(position: number): string {
  return String(position).padStart(20, '0');
}
