import {
  assert,
  crc32,
  crc32OfRange,
  MqError,
  readInt64,
  writeInt64,
  type GroupMs,
} from '@raftmq/base';

/**
 * One entry of the replicated log: a batch of records, in the frame that every replica stores.
 *
 *   offset size field
 *        0    4 magic 0x524d5145 ("RMQE")
 *        4    1 format version (1)
 *        5    1 type: 1 no-op, 2 records, 3 membership, 4 and 5 tombstones
 *        6    1 1 if committed entries may have been lost before this entry, otherwise 0
 *        7    1 reserved, 0
 *        8    4 sizeBytes of the whole frame, header included
 *       12    4 CRC-32 checksum of the payload
 *       16    8 index, from 1
 *       24    8 term, from 1
 *       32    8 position: byte offset of this frame from the start of the log
 *       40    8 storeTimestampMs: group time at append; never lower than in the previous entry
 *       48    4 recordCount in the payload
 *       52    4 CRC-32 checksum of the 52 bytes above
 *       56      payload: contiguous records, or the membership (see membership.ts)
 *
 * The position in the header exposes stale and misdirected blocks (R26). `frame` is immutable once
 * sealed.
 */
export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly position: number;
  readonly type: EntryType;
  readonly storeTimestampMs: GroupMs;
  readonly recordCount: number;
  /** The whole frame, header included. */
  readonly frame: Buffer;
}

/** Identifies an entry, and with it all entries before it (log matching). */
export type EntryId = Pick<Entry, 'index' | 'term'>;

export const ENTRY_HEADER_SIZE_BYTES = 56;
const ENTRY_MAGIC = 0x524d5145;
const ENTRY_FORMAT_VERSION = 1;
/** Maximum frame size, enforced everywhere. It bounds buffers and exposes a corrupted length. */
export const ENTRY_SIZE_BYTES_MAX = 64 * 1024 * 1024;

export const entryType = {
  noop: 1,
  records: 2,
  membership: 3,
  /** Replaces a lost entry that a replica had applied. Other replicas need a snapshot (R41). */
  appliedTombstone: 4,
  /** Replaces a lost entry whose effects no replica has. */
  skippedTombstone: 5,
} as const;
type EntryType = (typeof entryType)[keyof typeof entryType];

function isEntryType(type: number): type is EntryType {
  return type >= entryType.noop && type <= entryType.skippedTombstone;
}

/** The header fields that do not derive from the payload bytes. */
export interface EntryMeta {
  readonly index: number;
  readonly term: number;
  readonly position: number;
  readonly type: EntryType;
  readonly storeTimestampMs: GroupMs;
  readonly recordCount: number;
}

/** Returns the position immediately after the entry. */
export function entryEnd(entry: Entry): number {
  return entry.position + entry.frame.length;
}

/** Whether the entry may take the place of a committed entry that is lost (ADR 0067). */
export function isAfterLoss({ frame }: Entry): boolean {
  return frame[6] === 1;
}

/**
 * Writes the header of `frame`, whose payload must be complete. The entry then owns `frame`.
 * @param followsLoss see {@link isAfterLoss}
 */
export function sealEntry(frame: Buffer, meta: EntryMeta, followsLoss = false): Entry {
  assert(frame.length >= ENTRY_HEADER_SIZE_BYTES, 'an entry frame has space for its header');
  assert(frame.length <= ENTRY_SIZE_BYTES_MAX, 'an entry frame is within the limit');
  frame.writeUInt32BE(ENTRY_MAGIC, 0);
  frame[4] = ENTRY_FORMAT_VERSION;
  frame[5] = meta.type;
  frame[6] = followsLoss ? 1 : 0;
  frame[7] = 0;
  frame.writeUInt32BE(frame.length, 8);
  frame.writeUInt32BE(crc32(frame.subarray(ENTRY_HEADER_SIZE_BYTES)), 12);
  writeInt64(frame, meta.index, 16);
  writeInt64(frame, meta.term, 24);
  writeInt64(frame, meta.position, 32);
  writeInt64(frame, meta.storeTimestampMs, 40);
  frame.writeUInt32BE(meta.recordCount, 48);
  frame.writeUInt32BE(crc32OfRange(frame, 0, 52), 52);
  return entryOf(meta, frame);
}

/** Copies field by field, so that all entries share one hidden class. */
function entryOf(meta: EntryMeta, frame: Buffer): Entry {
  const { index, term, position, type, storeTimestampMs, recordCount } = meta;
  return { index, term, position, type, storeTimestampMs, recordCount, frame };
}

/** A decoded frame header: the metadata plus the size and the payload checksum. */
export interface EntryHeader extends EntryMeta {
  readonly sizeBytes: number;
  readonly payloadCrc: number;
}

/**
 * Decodes a 56-byte header.
 * @returns null if the bytes are too short, or the magic, size or header checksum is invalid
 * @throws MqError VERSION_UNSUPPORTED for an unknown format version or entry type
 */
export function readEntryHeader(bytes: Buffer, at = 0): EntryHeader | null {
  if (bytes.length - at < ENTRY_HEADER_SIZE_BYTES || bytes.readUInt32BE(at) !== ENTRY_MAGIC)
    return null;
  if (bytes.readUInt32BE(at + 52) !== crc32OfRange(bytes, at, at + 52)) return null;
  const type = bytes[at + 5]!;
  const sizeBytes = bytes.readUInt32BE(at + 8);
  if (bytes[at + 4] !== ENTRY_FORMAT_VERSION || !isEntryType(type)) {
    // The checksum is valid, so another version wrote this entry. Never skip it (R32).
    throw new MqError(
      'VERSION_UNSUPPORTED',
      `entry format ${bytes[at + 4]} type ${type}: written by a newer version of RaftMQ`,
    );
  }
  if (sizeBytes < ENTRY_HEADER_SIZE_BYTES || sizeBytes > ENTRY_SIZE_BYTES_MAX) return null;
  return {
    type,
    sizeBytes,
    payloadCrc: bytes.readUInt32BE(at + 12),
    index: readInt64(bytes, at + 16),
    term: readInt64(bytes, at + 24),
    position: readInt64(bytes, at + 32),
    storeTimestampMs: readInt64(bytes, at + 40),
    recordCount: bytes.readUInt32BE(at + 48),
  };
}

/**
 * Decodes one frame and verifies its header, length and payload checksum.
 * @param frame bytes that start with a frame; the entry holds a view of them
 * @param checksumOf computes the CRC-32 of the payload
 * @returns null if the frame is torn or corrupted
 */
export function readEntry(
  frame: Buffer,
  checksumOf: (payload: Buffer) => number = crc32,
): Entry | null {
  const header = readEntryHeader(frame);
  if (header === null || frame.length < header.sizeBytes) return null;
  const whole = frame.length === header.sizeBytes ? frame : frame.subarray(0, header.sizeBytes);
  if (checksumOf(whole.subarray(ENTRY_HEADER_SIZE_BYTES)) !== header.payloadCrc) return null;
  return entryOf(header, whole);
}
