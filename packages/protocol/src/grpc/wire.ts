/*
 * The protobuf reader and writer behind this folder's hand-written codecs for RocketMQ's gRPC API,
 * which brokers and the client use on the message hot path instead of the generic codec.
 *
 * The reader checks every length against its buffer, and returns bodies as views without copying.
 * Reader and writer identify fields by the constants in `generated/tags.ts`, which the build inlines.
 */

import { varintSizeBytes, writeVarint, type ErrorCode, MqError } from '@raftmq/base';
import * as tags from '../generated/tags.js';

/** Wire types. The groups of proto2 (3 and 4) are rejected. */
const wireType = { VARINT: 0, FIXED64: 1, LENGTH: 2, FIXED32: 5 } as const;

const TWO_32 = 0x1_0000_0000;
/**
 * The largest time of a JavaScript Date. Larger values are clamped, and fail range checks later.
 */
const TIME_MS_MAX = 8.64e15;
/** Up to this length, a loop copies or compares a string faster than a native call. */
const SHORT_TEXT_LENGTH = 48;
/** Bounds the time for a request that is padded with unknown or repeated fields. */
const FIELDS_MAX = 256 * 1024;
const TOO_MANY_FIELDS = `it has more than ${FIELDS_MAX} fields; omit unknown and repeated ones`;
/** A cache of recently read short ASCII strings, indexed by length and last byte. */
const cachedTexts = new Array<string>(256).fill('');

/**
 * Reads one protobuf message from a Buffer. Nested messages use the same reader between `enter` and
 * `leave`, without recursion. Every method throws MqError BAD_REQUEST for malformed bytes.
 *
 * A tag is field number * 8 + wire type. Decoders switch on whole tags, so a known field with the
 * wrong wire type is skipped as unknown, as protobuf requires.
 */
export class WireReader {
  readonly #buffer: Buffer;
  #at = 0;
  #end: number;
  #low = 0;
  #high = 0;
  #fieldCount = 0;

  /** Reads all of `buffer`. {@link bytes} returns views of it. */
  constructor(buffer: Buffer) {
    this.#buffer = buffer;
    this.#end = buffer.length;
  }

  /** Offset of the next byte. */
  get position(): number {
    return this.#at;
  }

  /** Whether the message that is being read has no more bytes. */
  get done(): boolean {
    return this.#at >= this.#end;
  }

  /** Starts the count for the limit on fields again, in a list that has a limit of its own. */
  resetFieldCount(): void {
    this.#fieldCount = 0;
  }

  /** The next tag, 0 at the end of the message. */
  tag(): number {
    if (this.#at >= this.#end) return 0;
    if (++this.#fieldCount > FIELDS_MAX) throw this.#malformed(TOO_MANY_FIELDS);
    const byte = this.#buffer[this.#at]!;
    let tag = byte;
    if (byte < 0x80) this.#at++;
    else {
      this.#varint();
      if (this.#high !== 0) throw this.#malformed('a field number is out of range');
      tag = this.#low;
    }
    if (tag < 8) throw this.#malformed('field number 0 does not exist');
    return tag;
  }

  /** Skips to the next field with this tag. Returns false at the end of the message. */
  seek(wanted: number): boolean {
    for (let tag = this.tag(); tag !== 0; tag = this.tag()) {
      if (tag === wanted) return true;
      this.skip(tag);
    }
    return false;
  }

  /** Enters a nested message. Pass the result to {@link leave} after {@link tag} returns 0. */
  enter(): number {
    const size = this.#length();
    const outer = this.#end;
    this.#end = this.#at + size;
    return outer;
  }

  /** Leaves a nested message, and skips its unread fields. */
  leave(outer: number): void {
    this.#at = this.#end;
    this.#end = outer;
  }

  /** A signed 32-bit number; longer ones lose their upper bits, as in protobuf. Enums are read the same way. */
  int32(): number {
    this.#varint();
    return this.#low | 0;
  }

  /** A signed 64-bit number; beyond 2^53 it is refused. */
  int64(): number {
    this.#varint();
    if (this.#high === 0) return this.#low;
    const value = (this.#high | 0) * TWO_32 + this.#low;
    if (!Number.isSafeInteger(value)) throw this.#malformed('a 64-bit number is beyond 2^53');
    return value;
  }

  bool(): boolean {
    this.#varint();
    return this.#low !== 0 || this.#high !== 0;
  }

  /** A view of the bytes of a length-delimited field. */
  bytes(): Buffer {
    const size = this.#length();
    const start = this.#at;
    this.#at = start + size;
    return this.#buffer.subarray(start, this.#at);
  }

  /**
   * A string. Invalid UTF-8 is rejected, never replaced, so that all clients see the same name.
   *
   * @param code the error for invalid UTF-8
   */
  text(code: ErrorCode = 'BAD_REQUEST'): string {
    const size = this.#length();
    const start = this.#at;
    this.#at = start + size;
    const text = this.#buffer.toString('utf8', start, start + size);
    // Node decodes invalid bytes as U+FFFD, which can also be genuine, so compare in this rare
    // case.
    if (
      text.includes('\ufffd') &&
      Buffer.compare(Buffer.from(text), this.#buffer.subarray(start, start + size)) !== 0
    ) {
      throw new MqError(code, 'a text is not valid UTF-8');
    }
    return text;
  }

  /**
   * Like {@link text}, but cached, for strings that repeat across messages: topics, tags, hosts.
   */
  cachedText(code?: ErrorCode): string {
    const buffer = this.#buffer;
    const start = this.#at + 1;
    const size = buffer[this.#at] ?? 0;
    if (size > SHORT_TEXT_LENGTH || start + size > this.#end) return this.text(code);
    const slot = (size * 31 + buffer[start + size - 1]!) & 0xff;
    const cached = cachedTexts[slot]!;
    let same = 0;
    if (cached.length === size) {
      while (same < size && buffer[start + same] === cached.charCodeAt(same)) same++;
      if (same === size) {
        this.#at = start + size;
        return cached;
      }
    }
    const text = this.text(code);
    if (text.length === size) cachedTexts[slot] = text;
    return text;
  }

  /** A google.protobuf.Timestamp or Duration in milliseconds; parts of a millisecond are cut off. */
  timeMs(): number {
    const outer = this.enter();
    let seconds = 0;
    let nanos = 0;
    for (let tag = this.tag(); tag !== 0; tag = this.tag()) {
      if (tag === tags.Timestamp.seconds) seconds = this.int64();
      else if (tag === tags.Timestamp.nanos) nanos = this.int32();
      else this.skip(tag);
    }
    this.leave(outer);
    const timeMs = seconds * 1000 + Math.floor(nanos / 1e6);
    return Math.max(-TIME_MS_MAX, Math.min(TIME_MS_MAX, timeMs));
  }

  /** Skips a string or bytes, and returns where its content starts. It ends at `position`. */
  skipBytes(): number {
    const size = this.#length();
    const start = this.#at;
    this.#at = start + size;
    return start;
  }

  /** Skips an unknown field. */
  skip(tag: number): void {
    switch (tag & 7) {
      case wireType.VARINT:
        this.#varint();
        return;
      case wireType.FIXED64:
        this.#advance(8);
        return;
      case wireType.LENGTH:
        this.#advance(this.#length());
        return;
      case wireType.FIXED32:
        this.#advance(4);
        return;
      default:
        throw this.#malformed(`wire type ${tag & 7} is not supported`);
    }
  }

  #length(): number {
    this.#varint();
    const size = this.#low;
    if (this.#high !== 0 || size > this.#end - this.#at)
      throw this.#malformed('a field is longer than its message');
    return size;
  }

  #advance(count: number): void {
    if (count > this.#end - this.#at) throw this.#malformed('it is cut off');
    this.#at += count;
  }

  /** Reads a varint into two unsigned 32-bit halves. */
  #varint(): void {
    const buffer = this.#buffer;
    const end = this.#end;
    if (this.#at < end && buffer[this.#at]! < 0x80) {
      this.#low = buffer[this.#at++]!;
      this.#high = 0;
      return;
    }
    let low = 0;
    let high = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      if (this.#at >= end) throw this.#malformed('it is cut off');
      const byte = buffer[this.#at++]!;
      const bits = byte & 0x7f;
      if (shift < 28) low |= bits << shift;
      else if (shift === 28) {
        low |= bits << 28;
        high = bits >>> 4;
      } else if (shift < 63) high |= bits << (shift - 32);
      else high |= (bits & 1) << 31;
      if (byte < 0x80) {
        this.#low = low >>> 0;
        this.#high = high >>> 0;
        return;
      }
    }
    throw this.#malformed('a number has more than ten bytes');
  }

  #malformed(what: string): MqError {
    return new MqError(
      'BAD_REQUEST',
      `the request is not a valid message: ${what} (at byte ${this.#at})`,
    );
  }
}

const SHORT_COPY_BYTES = 48;

/**
 * Writes one protobuf message backward, so that the length of a nested message is known when it is
 * needed and nothing is copied twice. Write fields in reverse order. As in proto3, zeros and empty
 * strings are omitted, except by the methods that say otherwise.
 */
export class WireWriter {
  #buffer: Buffer;
  #at: number;

  /**
   * @param capacity the expected size in bytes, or a Buffer to write to; the writer grows as needed
   */
  constructor(capacity: number | Buffer) {
    this.#buffer = typeof capacity === 'number' ? Buffer.allocUnsafe(capacity) : capacity;
    this.#at = this.#buffer.length;
  }

  /** The bytes written so far. Pass it to {@link message} to close a nested message begun here. */
  get size(): number {
    return this.#buffer.length - this.#at;
  }

  /** The finished message, a view of the writer's buffer; the writer must not be used any more. */
  finish(): Buffer {
    return this.#buffer.subarray(this.#at);
  }

  /**
   * Wraps everything written since `mark`, an earlier {@link size}, as a message, even if empty.
   */
  message(tag: number, mark: number): void {
    this.#varint(this.size - mark);
    this.#varint(tag);
  }

  /** A number of up to 53 bits and sign; 0 is not written. Also for enums. */
  int(tag: number, value: number): void {
    if (value !== 0) this.presentInt(tag, value);
  }

  /** A number that is written even when it is 0: `optional` fields, and members of a oneof. */
  presentInt(tag: number, value: number): void {
    this.#varint(value);
    this.#varint(tag);
  }

  bool(tag: number, value: boolean): void {
    if (value) this.presentInt(tag, 1);
  }

  /** An empty text is not written. */
  text(tag: number, value: string): void {
    if (value !== '') this.presentText(tag, value);
  }

  /**
   * Writes a string even if it is empty. Lone surrogates become U+FFFD, so validate names first.
   */
  presentText(tag: number, value: string): void {
    const mark = this.size;
    this.#characters(value);
    this.message(tag, mark);
  }

  /** A number of 32 bits as a text of hexadecimal digits, in upper case and without leading zeros. */
  hexText(tag: number, value: number): void {
    const mark = this.size;
    this.#reserve(8);
    do {
      const digit = value & 15;
      this.#buffer[--this.#at] = digit + (digit < 10 ? 0x30 : 0x37);
      value >>>= 4;
    } while (value !== 0);
    this.message(tag, mark);
  }

  /** Length-delimited bytes, also when empty. */
  bytes(tag: number, value: Buffer): void {
    this.range(tag, value, 0, value.length);
  }

  /** The bytes `from[start, end)` as a length-delimited field, also when empty. */
  range(tag: number, from: Buffer, start: number, end: number): void {
    this.raw(from, start, end);
    this.#varint(end - start);
    this.#varint(tag);
  }

  /** Bytes without tag and length: parts of a message that were encoded before. */
  raw(from: Buffer, start: number, end: number): void {
    const size = end - start;
    this.#reserve(size);
    const at = (this.#at -= size);
    const buffer = this.#buffer;
    if (size <= SHORT_COPY_BYTES) for (let i = 0; i < size; i++) buffer[at + i] = from[start + i]!;
    else if (size === from.length) buffer.set(from, at);
    else from.copy(buffer, at, start, end);
  }

  /** A google.protobuf.Timestamp or Duration. */
  timeMs(tag: number, timeMs: number): void {
    const mark = this.size;
    const seconds = Math.floor(timeMs / 1000);
    this.int(tags.Timestamp.nanos, (timeMs - seconds * 1000) * 1_000_000);
    this.int(tags.Timestamp.seconds, seconds);
    this.message(tag, mark);
  }

  #characters(value: string): void {
    const length = value.length;
    if (length <= SHORT_TEXT_LENGTH) {
      this.#reserve(length);
      const buffer = this.#buffer;
      let at = this.#at;
      let i = length - 1;
      for (; i >= 0; i--) {
        const unit = value.charCodeAt(i);
        if (unit >= 0x80) break;
        buffer[--at] = unit;
      }
      if (i < 0) {
        this.#at = at;
        return;
      }
    }
    const size = Buffer.byteLength(value);
    this.#reserve(size);
    this.#at -= size;
    this.#buffer.write(value, this.#at, size, size === length ? 'latin1' : 'utf8');
  }

  #varint(value: number): void {
    if (value >= 0 && value < 0x80) {
      this.#reserve(1);
      this.#buffer[--this.#at] = value;
      return;
    }
    if (value < 0) {
      this.#reserve(10);
      this.#at -= 10;
      let rest = BigInt.asUintN(64, BigInt(value));
      for (let i = 0; i < 9; i++, rest >>= 7n)
        this.#buffer[this.#at + i] = Number(rest & 0x7fn) | 0x80;
      this.#buffer[this.#at + 9] = 1;
      return;
    }
    const size = varintSizeBytes(value);
    this.#reserve(size);
    this.#at -= size;
    writeVarint(this.#buffer, value, this.#at);
  }

  #reserve(count: number): void {
    if (count <= this.#at) return;
    const used = this.size;
    const grown = Buffer.allocUnsafe(Math.max(this.#buffer.length * 2, used + count + 64));
    this.#buffer.copy(grown, grown.length - used, this.#at);
    this.#buffer = grown;
    this.#at = grown.length - used;
  }
}
