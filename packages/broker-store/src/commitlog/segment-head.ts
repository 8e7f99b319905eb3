import { assert, crc32, crc32OfRange, readInt64, writeInt64, type GroupMs } from '@raftmq/base';
import {
  decodeMembership,
  encodeMembership,
  MEMBERSHIP_SIZE_BYTES_MAX,
  type EntryId,
  type Membership,
} from '@raftmq/raft';

/**
 * The first three 4 KiB pages of a segment file. Entries start at byte 12288.
 *
 *   page 0, written when the file is created
 *   offset size field
 *        0    4 magic 0x524d5153 ("RMQS")
 *        4    4 format version: 1
 *        8    8 start: log position of the first entry; equals the file name
 *       16    8 firstIndex: index of the first entry
 *       24    8 prevTerm: term of the previous entry, 0 if there is none
 *       32    8 prevStoreTimestampMs: store timestamp of the previous entry, 0 if there is none
 *       40    4 CRC-32 of the 40 bytes above
 *       44    8 prevMembership: index of the last membership entry before this segment
 *       52    4 size of its payload; 0 without such an entry
 *       56    4 CRC-32 of the 12 bytes above and the payload
 *       60      payload
 *
 *   pages 1 and 2: one durable mark each, written alternately; the higher valid sequence wins
 *        0    4 magic 0x524d5144 ("RMQD")
 *        4    4 flags: 1 strict, 2 followed, 4 the fields after the checksum exist
 *        8    8 sequence
 *       16    8 durableEnd: every byte of the log below this position is durable
 *       24    8 batchEnd: end of the batch that was written together with this mark
 *       32    4 CRC-32 of the 32 bytes above
 *       36    8 index of the last entry of the batch
 *       44    8 term of that entry
 *       52    4 CRC-32 of the 52 bytes above
 *
 *   page 2, from offset 512: a copy of page 0. No earlier segment determines the oldest header.
 *
 * A mark becomes durable with the fdatasync of its batch, so `durableEnd` describes the state
 * before that batch. Each mark has its own page, so that a torn write cannot damage anything else.
 */
export const SEGMENT_HEAD_SIZE_BYTES = 3 * 4096;
const SEGMENT_MAGIC = 0x524d5153;
const SEGMENT_FORMAT_VERSION = 1;
const MEMBERSHIP_OFFSET = 60;
const MARK_MAGIC = 0x524d5144;
export const MARK_SIZE_BYTES = 56;
const FLAG_STRICT = 1;
const FLAG_FOLLOWED = 2;
const FLAG_BATCH_LAST = 4;
const PAGE_SIZE_BYTES = 4096;
/** It follows the sector of the second mark, which a torn write can damage. */
export const HEADER_COPY_OFFSET = 2 * PAGE_SIZE_BYTES + 512;

/** Where a segment starts, and the state of the log before it. */
export interface SegmentOrigin {
  /** Position of the first entry. */
  readonly start: number;
  readonly firstIndex: number;
  readonly prevTerm: number;
  readonly prevStoreTimestampMs: GroupMs;
  /** The membership before this segment; null if there was no membership entry. */
  readonly prevMembership: Membership | null;
}

/** The origin of a new log. */
export const FIRST_ORIGIN: SegmentOrigin = {
  start: 0,
  firstIndex: 1,
  prevTerm: 0,
  prevStoreTimestampMs: 0,
  prevMembership: null,
};

/** What was known to be durable when the mark was written. */
export interface DurableMark {
  readonly sequence: number;
  readonly durableEnd: number;
  readonly batchEnd: number;
  /** Nothing from `batchEnd` on was written until all earlier bytes were durable (SYNC_FLUSH). */
  readonly strict: boolean;
  /** A next segment was created, so its absence means that a file is missing. */
  readonly followed: boolean;
  /** The entry that ends at `batchEnd`, if the mark was written with a SYNC_FLUSH batch. */
  readonly batchLast?: EntryId | undefined;
}

/** `00000000000000000000` for the first segment. */
export function segmentFileName(start: number): string {
  return String(start).padStart(20, '0');
}

/** Converts a log position to a file offset. */
export function fileOffsetOf(start: number, position: number): number {
  return SEGMENT_HEAD_SIZE_BYTES + position - start;
}

/** Page 0. */
export function encodeSegmentHeader(origin: SegmentOrigin): Buffer {
  const page = Buffer.alloc(PAGE_SIZE_BYTES);
  page.writeUInt32BE(SEGMENT_MAGIC, 0);
  page.writeUInt32BE(SEGMENT_FORMAT_VERSION, 4);
  writeInt64(page, origin.start, 8);
  writeInt64(page, origin.firstIndex, 16);
  writeInt64(page, origin.prevTerm, 24);
  writeInt64(page, origin.prevStoreTimestampMs, 32);
  page.writeUInt32BE(crc32(page.subarray(0, 40)), 40);
  writeMembership(page, origin.prevMembership);
  return page;
}

/** The bytes from {@link HEADER_COPY_OFFSET} to the end of the head. */
export function encodeHeaderCopy(origin: SegmentOrigin): Buffer {
  return encodeSegmentHeader(origin).subarray(0, SEGMENT_HEAD_SIZE_BYTES - HEADER_COPY_OFFSET);
}

function writeMembership(page: Buffer, membership: Membership | null): void {
  const payload = membership === null ? Buffer.alloc(0) : encodeMembership(membership);
  assert(payload.length <= MEMBERSHIP_SIZE_BYTES_MAX, 'the names of the replicas fit into a page');
  writeInt64(page, membership?.index ?? 0, 44);
  page.writeUInt32BE(payload.length, 52);
  page.writeUInt32BE(crc32(payload, crc32(page.subarray(44, 56))), 56);
  payload.copy(page, MEMBERSHIP_OFFSET);
}

/** @returns null if the payload is corrupted */
function membershipPayload(page: Buffer): Buffer | null {
  const end = MEMBERSHIP_OFFSET + page.readUInt32BE(52);
  if (end > PAGE_SIZE_BYTES || page.length < end) return null;
  const payload = page.subarray(MEMBERSHIP_OFFSET, end);
  return page.readUInt32BE(56) === crc32(payload, crc32(page.subarray(44, 56))) ? payload : null;
}

/**
 * Decodes page 0.
 * @returns null if the header is invalid; `'newer'` if a newer version wrote it
 */
export function decodeSegmentHeader(page: Buffer): SegmentOrigin | 'newer' | null {
  if (page.length < MEMBERSHIP_OFFSET || page.readUInt32BE(0) !== SEGMENT_MAGIC) return null;
  if (page.readUInt32BE(40) !== crc32(page.subarray(0, 40))) return null;
  if (page.readUInt32BE(4) !== SEGMENT_FORMAT_VERSION) return 'newer';
  const payload = membershipPayload(page);
  if (payload === null) return null;
  return {
    start: readInt64(page, 8),
    firstIndex: readInt64(page, 16),
    prevTerm: readInt64(page, 24),
    prevStoreTimestampMs: readInt64(page, 32),
    prevMembership: payload.length === 0 ? null : decodeMembership(payload, readInt64(page, 44)),
  };
}

/** File offset of the page that holds the mark with this sequence. */
export function markOffset(sequence: number): number {
  return PAGE_SIZE_BYTES * (1 + (sequence % 2));
}

/** Writes a mark into `target`, which has {@link MARK_SIZE_BYTES}. */
export function encodeMark(target: Buffer, mark: DurableMark): void {
  const { strict, followed, batchLast } = mark;
  const flags = (strict ? FLAG_STRICT : 0) | (followed ? FLAG_FOLLOWED : 0);
  target.writeUInt32BE(MARK_MAGIC, 0);
  target.writeUInt32BE(flags | (batchLast === undefined ? 0 : FLAG_BATCH_LAST), 4);
  writeInt64(target, mark.sequence, 8);
  writeInt64(target, mark.durableEnd, 16);
  writeInt64(target, mark.batchEnd, 24);
  target.writeUInt32BE(crc32OfRange(target, 0, 32), 32);
  writeInt64(target, batchLast?.index ?? 0, 36);
  writeInt64(target, batchLast?.term ?? 0, 44);
  target.writeUInt32BE(crc32OfRange(target, 0, 52), 52);
}

/** The head of a segment whose entries are all durable. */
export function encodeFinishedHead(
  origin: SegmentOrigin,
  end: number,
  { strict, followed }: Pick<DurableMark, 'strict' | 'followed'>,
): Buffer {
  const head = Buffer.concat([encodeSegmentHeader(origin)], SEGMENT_HEAD_SIZE_BYTES);
  encodeHeaderCopy(origin).copy(head, HEADER_COPY_OFFSET);
  const mark = { durableEnd: end, batchEnd: end, strict, followed };
  for (const sequence of [1, 2])
    encodeMark(head.subarray(markOffset(sequence)), { ...mark, sequence });
  return head;
}

function decodeMark(page: Buffer): DurableMark | null {
  if (page.length < MARK_SIZE_BYTES || page.readUInt32BE(0) !== MARK_MAGIC) return null;
  if (page.readUInt32BE(32) !== crc32(page.subarray(0, 32))) return null;
  const flags = page.readUInt32BE(4);
  const hasBatchLast = (flags & FLAG_BATCH_LAST) !== 0;
  if (hasBatchLast && page.readUInt32BE(52) !== crc32(page.subarray(0, 52))) return null;
  return {
    batchLast: hasBatchLast ? { index: readInt64(page, 36), term: readInt64(page, 44) } : undefined,
    sequence: readInt64(page, 8),
    durableEnd: readInt64(page, 16),
    batchEnd: readInt64(page, 24),
    strict: (flags & FLAG_STRICT) !== 0,
    followed: (flags & FLAG_FOLLOWED) !== 0,
  };
}

/** Returns the valid marks in `head`, the newest first. */
export function validMarks(head: Buffer): DurableMark[] {
  return [PAGE_SIZE_BYTES, 2 * PAGE_SIZE_BYTES]
    .flatMap((at) => decodeMark(head.subarray(at, at + MARK_SIZE_BYTES)) ?? [])
    .sort((a, b) => b.sequence - a.sequence);
}

/** Whether `head` has the header of `origin`, its copy, and two valid marks. */
export function isHeadIntact(head: Buffer, origin: SegmentOrigin): boolean {
  const hasHeader = (at: number): boolean => headerOf(head.subarray(at), origin.start) !== null;
  return hasHeader(0) && hasHeader(HEADER_COPY_OFFSET) && validMarks(head).length === 2;
}

/** @returns null unless `bytes` begin with a valid header of the segment at `start` */
export function headerOf(bytes: Buffer, start: number): SegmentOrigin | null {
  const header = decodeSegmentHeader(bytes);
  return header !== 'newer' && header?.start === start ? header : null;
}
