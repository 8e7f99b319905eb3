import { AssertionFailure } from './assert.js';

const TWO_32 = 0x1_0000_0000;

/*
 * Integer codecs for the message hot path. Node.js 20 looks up a Buffer method on every call
 * (findings/v8-buffer-method-lookup.sh); these functions take a third of the time.
 */

/**
 * Like `buffer.readInt32BE(at)`.
 * @throws RangeError outside the buffer
 */
export function readInt32(buffer: Buffer, at: number): number {
  const first = buffer[at];
  const last = buffer[at + 3];
  if (first === undefined || last === undefined) return buffer.readInt32BE(at);
  return (first << 24) | (buffer[at + 1]! << 16) | (buffer[at + 2]! << 8) | last;
}

/**
 * Like `buffer.readUInt32BE(at)`.
 * @throws RangeError outside the buffer
 */
export function readUInt32(buffer: Buffer, at: number): number {
  return readInt32(buffer, at) >>> 0;
}

/**
 * Like `buffer.readUInt16BE(at)`.
 * @throws RangeError outside the buffer
 */
export function readUInt16(buffer: Buffer, at: number): number {
  const first = buffer[at];
  const last = buffer[at + 1];
  return first === undefined || last === undefined ? buffer.readUInt16BE(at) : (first << 8) | last;
}

/**
 * Reads a signed big-endian 64-bit integer as a number.
 * @throws AssertionFailure when the value does not fit a double exactly
 */
export function readInt64(buffer: Buffer, at: number): number {
  const value = readInt32(buffer, at) * TWO_32 + readUInt32(buffer, at + 4);
  if (!Number.isSafeInteger(value))
    throw new AssertionFailure(`64-bit value at ${at} exceeds 2^53`);
  return value;
}

/** Whether {@link readInt64} accepts these bytes. Call it first for bytes that others have written. */
export function isSafeInt64(buffer: Buffer, at: number): boolean {
  return Number.isSafeInteger(readInt32(buffer, at) * TWO_32 + readUInt32(buffer, at + 4));
}

/** Writes a safe integer as a signed big-endian 64-bit value; returns the next offset. */
export function writeInt64(buffer: Buffer, value: number, at: number): number {
  const high = Math.floor(value / TWO_32);
  writeInt32(buffer, high, at);
  return writeInt32(buffer, value - high * TWO_32, at + 4);
}

/**
 * Writes the lower 32 bits of a safe integer, big-endian, and returns the next offset. Unlike the
 * Buffer methods, it checks only that the last byte is inside the buffer.
 */
export function writeInt32(buffer: Buffer, value: number, at: number): number {
  if (at + 4 > buffer.length)
    throw new AssertionFailure(`4 bytes at offset ${at} do not fit in the buffer`);
  buffer[at] = value >>> 24;
  buffer[at + 1] = value >>> 16;
  buffer[at + 2] = value >>> 8;
  buffer[at + 3] = value;
  return at + 4;
}

/** As {@link writeInt32}, for the lower 16 bits. */
export function writeInt16(buffer: Buffer, value: number, at: number): number {
  if (at + 2 > buffer.length)
    throw new AssertionFailure(`2 bytes at offset ${at} do not fit in the buffer`);
  buffer[at] = value >>> 8;
  buffer[at + 1] = value;
  return at + 2;
}

/** Bytes that {@link writeVarint} needs for `value` (0 .. 2^53-1). */
export function varintSizeBytes(value: number): number {
  const bits = value < TWO_32 ? 32 - Math.clz32(value | 1) : 64 - Math.clz32(value / TWO_32);
  return ((bits + 6) / 7) | 0;
}

/** Writes a non-negative safe integer as a protobuf varint; returns the next offset. */
export function writeVarint(buffer: Buffer, value: number, at: number): number {
  for (; value >= TWO_32; value = Math.floor(value / 0x80)) buffer[at++] = (value & 0x7f) | 0x80;
  let low = value >>> 0;
  for (; low >= 0x80; low >>>= 7) buffer[at++] = low | 0x80;
  buffer[at++] = low;
  return at;
}

/**
 * Copies bytes that will be kept for long into memory of their own. A small Buffer from
 * `Buffer.from`, `concat` or `allocUnsafe` is a view of a shared block of 8 KiB, all of which stays
 * allocated as long as the view does.
 */
export function unpooledCopy(bytes: Uint8Array): Buffer {
  const copy = Buffer.alloc(bytes.length);
  copy.set(bytes);
  return copy;
}
