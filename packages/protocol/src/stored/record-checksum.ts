/*
 * The record checksum, which lets a reader verify one message without its log entry.
 *
 * The body has a CRC of its own. The record checksum covers all other bytes, including that CRC and
 * the record's position. It takes the upper four bytes of the prepared transaction offset: the bits
 * 01, then the lower 30 bits of the CRC-32. The other values of that field are negative or below
 * 2^53, so they never start with 01. A record that needs those four bytes has no checksum.
 */

import { crc32OfRange, readInt32, readUInt32, writeInt32 } from '@raftmq/base';
import { STORED_MESSAGE_MAGIC, sysFlag } from './stored-message.js';

const MARK = 0x4000_0000;
/** The bits of the CRC-32 that a record checksum keeps. */
export const CRC_MASK = MARK - 1;
/** The offset of the prepared transaction offset with two IPv4 hosts. */
const FIELD_AT = 76;
const IPV6_EXTRA_BYTES = 12;
/** From the start of that field to the body. */
const FIELD_TO_BODY_BYTES = 12;
const BODY_CRC_MASK = 0x7fff_ffff;

/**
 * Writes the checksum of the record at `frame[at]`, whose other bytes must be final. A copy with an
 * origin, and a committed message whose number exceeds 32 bits, stay without a checksum.
 */
export function sealStoredMessage(frame: Buffer, at: number): void {
  const fieldAt = checksumAt(frame, at);
  const upper = readInt32(frame, fieldAt);
  if (upper === 0 || isChecksum(upper)) writeInt32(frame, checksumOf(frame, at, fieldAt), fieldAt);
}

/** Removes the checksum from a changed copy at `frame[at]` that will not be stored. */
export function unsealStoredMessage(frame: Buffer, at: number): void {
  const fieldAt = checksumAt(frame, at);
  if (isChecksum(readInt32(frame, fieldAt))) writeInt32(frame, 0, fieldAt);
}

/** Whether the upper four bytes of a prepared transaction offset are a record checksum. */
export function isChecksum(upper: number): boolean {
  return (upper & ~CRC_MASK) === MARK;
}

/**
 * Whether unverified bytes from the log are one or more whole messages that match both of their
 * checksums, and that were written at this position.
 *
 * @param position the log position of `bytes[0]`
 */
export function areSealedMessages(bytes: Buffer, position: number): boolean {
  let at = 0;
  do {
    if (!isSealedMessage(bytes, at, position + at)) return false;
    at += readInt32(bytes, at);
  } while (at < bytes.length);
  return true;
}

function isSealedMessage(bytes: Buffer, at: number, position: number): boolean {
  if (at + FIELD_AT > bytes.length) return false;
  if (readUInt32(bytes, at + 4) !== STORED_MESSAGE_MAGIC) return false;
  if (readInt32(bytes, at + 28) * 2 ** 32 + readUInt32(bytes, at + 32) !== position) return false;
  const end = at + readUInt32(bytes, at);
  const fieldAt = checksumAt(bytes, at);
  const bodyAt = fieldAt + FIELD_TO_BODY_BYTES;
  if (end > bytes.length || bodyAt > end) return false;
  const bodyEnd = bodyAt + readUInt32(bytes, bodyAt - 4);
  return (
    bodyEnd < end &&
    readInt32(bytes, fieldAt) === checksumOf(bytes, at, fieldAt) &&
    readInt32(bytes, at + 8) === (crc32OfRange(bytes, bodyAt, bodyEnd) & BODY_CRC_MASK)
  );
}

/** The offset of the checksum of the record at `bytes[at]`. */
export function checksumAt(bytes: Buffer, at: number): number {
  const flags = bytes[at + 39]!;
  let fieldAt = at + FIELD_AT;
  if ((flags & sysFlag.BORN_HOST_IPV6) !== 0) fieldAt += IPV6_EXTRA_BYTES;
  if ((flags & sysFlag.STORE_HOST_IPV6) !== 0) fieldAt += IPV6_EXTRA_BYTES;
  return fieldAt;
}

function checksumOf(bytes: Buffer, at: number, fieldAt: number): number {
  const bodyAt = fieldAt + FIELD_TO_BODY_BYTES;
  let crc = crc32OfRange(bytes, at, fieldAt);
  crc = crc32OfRange(bytes, fieldAt + 4, bodyAt, crc);
  crc = crc32OfRange(bytes, bodyAt + readInt32(bytes, bodyAt - 4), at + readInt32(bytes, at), crc);
  return MARK | (crc & CRC_MASK);
}
