/*
 * Places records that already have a record checksum, in constant time for each (ADR 0073).
 *
 * A CRC is linear: changing some bytes changes it by the CRC of the difference, multiplied by x^8
 * for each byte that follows. Source: `crc32_combine` of zlib.
 */

import { crc32OfRange } from '@raftmq/base';
import { checksumAt, CRC_MASK, isChecksum, sealStoredMessage } from './record-checksum.js';
import { sysFlag, writePlacement, type StoredPlacement } from './stored-message.js';

/** With an IPv4 born host, the placement is within this many bytes. */
const PREFIX_BYTES = 64;
/** More than the fixed fields, the topic and the properties of any record. */
const SUFFIX_BYTES_MAX = 65 * 1024;
/** Polynomials are bit-reversed, as in the CRC. */
const POLYNOMIAL = 0xedb88320 | 0;
const ONE = 1 << 31;
const TWO_32 = 2 ** 32;

/** At `256 * offset + value`: how that byte of the prefix changes the CRC of the prefix. */
const differences = new Int32Array(PREFIX_BYTES * 256);
/** At `n`: x^(8n). Filled on demand. */
const powers = new Int32Array(SUFFIX_BYTES_MAX);
let powerCount = 0;

/**
 * Gives the sealed records that start in `frame[at, end)` consecutive placements, and updates their
 * checksums.
 * @param next the placement of the first record; it is advanced past the last one
 * @returns the offset after the last record
 */
export function placeSealedMessages(
  frame: Buffer,
  at: number,
  end: number,
  next: StoredPlacement,
): number {
  if (powerCount === 0) fillTables();
  const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
  const { queueId, storeTimestampMs } = next;
  const framePosition = next.physicalOffset - at;
  for (; at < end; at += view.getInt32(at)) {
    const queueOffset = next.queueOffset++;
    const physicalOffset = framePosition + at;
    const fieldAt = checksumAt(frame, at);
    const checksum = view.getInt32(fieldAt);
    if (!isChecksum(checksum) || (frame[at + 39]! & sysFlag.BORN_HOST_IPV6) !== 0) {
      writePlacement(frame, at, { queueId, queueOffset, physicalOffset, storeTimestampMs });
      sealStoredMessage(frame, at);
      continue;
    }
    const difference =
      setWord(view, at, 12, queueId) ^
      setWord(view, at, 20, (queueOffset / TWO_32) | 0) ^
      setWord(view, at, 24, queueOffset | 0) ^
      setWord(view, at, 28, (physicalOffset / TWO_32) | 0) ^
      setWord(view, at, 32, physicalOffset | 0) ^
      setWord(view, at, 56, (storeTimestampMs / TWO_32) | 0) ^
      setWord(view, at, 60, storeTimestampMs | 0);
    // The checksum covers neither itself nor the body.
    const suffixBytes = view.getInt32(at) - PREFIX_BYTES - 4 - view.getInt32(fieldAt + 8);
    if (suffixBytes >= powerCount) fillPowers(suffixBytes);
    view.setInt32(fieldAt, checksum ^ (multiply(difference, powers[suffixBytes]!) & CRC_MASK));
  }
  next.physicalOffset = framePosition + at;
  return at;
}

/** Overwrites four bytes of the record at `at`, and returns the change of the prefix's CRC. */
function setWord(view: DataView, at: number, offset: number, value: number): number {
  const word = view.getInt32(at + offset) ^ value;
  view.setInt32(at + offset, value);
  const table = offset << 8;
  return (
    differences[table + (word >>> 24)]! ^
    differences[table + 0x100 + ((word >>> 16) & 0xff)]! ^
    differences[table + 0x200 + ((word >>> 8) & 0xff)]! ^
    differences[table + 0x300 + (word & 0xff)]!
  );
}

function multiply(a: number, b: number): number {
  let product = 0;
  for (; b !== 0; b <<= 1) {
    product ^= a & (b >> 31);
    a = (a >>> 1) ^ (POLYNOMIAL & ((a << 31) >> 31));
  }
  return product;
}

function fillTables(): void {
  const prefix = Buffer.alloc(PREFIX_BYTES);
  const ofZeros = crc32OfRange(prefix, 0, PREFIX_BYTES);
  for (let offset = 0; offset < PREFIX_BYTES; prefix[offset++] = 0) {
    for (let value = 1; value < 256; value++) {
      const table = 256 * offset;
      const bit = value & -value;
      prefix[offset] = value;
      differences[table + value] =
        bit === value
          ? crc32OfRange(prefix, 0, PREFIX_BYTES) ^ ofZeros
          : differences[table + bit]! ^ differences[table + value - bit]!;
    }
  }
  powers[powerCount++] = ONE;
}

function fillPowers(through: number): void {
  for (; powerCount <= through; powerCount++)
    powers[powerCount] = multiply(powers[powerCount - 1]!, ONE >>> 8);
}
