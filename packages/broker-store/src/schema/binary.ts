/*
 * The binary encoding of commands and state rows: bytes, varints and length-prefixed strings.
 *
 * Invariants: the encoding is a stable on-disk format, and every read is bounds-checked.
 */

import { assertSafeInteger, MqError, writeVarint } from '@raftmq/base';

/** The encoded size of 2^53-1. */
const VARINT_SIZE_BYTES_MAX = 8;

/** Appends small values to one growing Buffer. Numbers are varints: 0 .. 2^53-1. */
export class BinaryWriter {
  #bytes: Buffer;
  #size: number;

  /** @param reservedBytes zeroed bytes at the start, for a header that is written later */
  constructor(reservedBytes = 0, capacityBytes = 128) {
    // Use the shared pool: a Buffer with its own memory costs several times the size of a row.
    this.#bytes = Buffer.allocUnsafe(Math.max(capacityBytes, reservedBytes));
    this.#bytes.fill(0, 0, reservedBytes);
    this.#size = reservedBytes;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.#size++] = value;
  }

  flag(value: boolean): void {
    this.byte(value ? 1 : 0);
  }

  varint(value: number): void {
    assertSafeInteger(value, 'a number in a binary record');
    this.#reserve(VARINT_SIZE_BYTES_MAX);
    this.#size = writeVarint(this.#bytes, value, this.#size);
  }

  /** Writes a length-prefixed UTF-8 string. */
  text(value: string): void {
    const sizeBytes = Buffer.byteLength(value);
    this.varint(sizeBytes);
    this.#reserve(sizeBytes);
    this.#size += this.#bytes.write(value, this.#size);
  }

  /** null and '' are different values. */
  optionalText(value: string | null): void {
    this.flag(value !== null);
    if (value !== null) this.text(value);
  }

  bytes(value: Buffer): void {
    this.varint(value.length);
    this.rest(value);
  }

  /** Writes the last field of a value, which needs no length. */
  rest(value: Buffer): void {
    this.#reserve(value.length);
    this.#size += value.copy(this.#bytes, this.#size);
  }

  /** The number of bytes written so far. */
  get sizeBytes(): number {
    return this.#size;
  }

  /** What was written; the writer must not be used afterwards. */
  finish(): Buffer {
    return this.#bytes.subarray(0, this.#size);
  }

  #reserve(sizeBytes: number): void {
    const needed = this.#size + sizeBytes;
    if (needed <= this.#bytes.length) return;
    const grown = Buffer.allocUnsafe(Math.max(needed, this.#bytes.length * 2));
    this.#bytes.copy(grown, 0, 0, this.#size);
    this.#bytes = grown;
  }
}

/**
 * Reads what {@link BinaryWriter} wrote. Every read checks the end of the bytes.
 * @throws MqError LOG_CORRUPTED from any method if the input is truncated or invalid
 */
export class BinaryReader {
  readonly #bytes: Buffer;
  readonly #end: number;
  readonly #what: string;
  #at: number;

  /** @param what names the bytes in an error, e.g. 'command ack' */
  constructor(bytes: Buffer, at: number, end: number, what: string) {
    this.#bytes = bytes;
    this.#at = at;
    this.#end = Math.min(end, bytes.length);
    this.#what = what;
  }

  get remainingBytes(): number {
    return this.#end - this.#at;
  }

  byte(): number {
    if (this.#at >= this.#end) this.fail('ends early');
    return this.#bytes[this.#at++]!;
  }

  flag(): boolean {
    const value = this.byte();
    if (value > 1) this.fail(`has flag ${value}`);
    return value === 1;
  }

  varint(): number {
    let value = 0;
    let scale = 1;
    for (;;) {
      const byte = this.byte();
      value += (byte & 0x7f) * scale;
      if (!Number.isSafeInteger(value)) this.fail('has a number beyond 2^53');
      if (byte < 0x80) return value;
      scale *= 0x80;
    }
  }

  /**
   * Reads a count of elements of at least `sizeBytesMin` each. Checking it against the remaining
   * bytes keeps a corrupt count from causing a huge allocation.
   */
  count(sizeBytesMin: number): number {
    const value = this.varint();
    if (value * sizeBytesMin > this.remainingBytes)
      this.fail(`counts ${value} elements beyond its end`);
    return value;
  }

  text(): string {
    const sizeBytes = this.count(1);
    const value = this.#bytes.toString('utf8', this.#at, this.#at + sizeBytes);
    this.#at += sizeBytes;
    return value;
  }

  optionalText(): string | null {
    return this.flag() ? this.text() : null;
  }

  /** Reads length-prefixed bytes into a new Buffer. */
  bytes(): Buffer {
    const sizeBytes = this.count(1);
    const value = Buffer.from(this.#bytes.subarray(this.#at, this.#at + sizeBytes));
    this.#at += sizeBytes;
    return value;
  }

  /** Reads the remaining bytes as a view. */
  rest(): Buffer {
    const rest = this.#bytes.subarray(this.#at, this.#end);
    this.discard();
    return rest;
  }

  /** Skips the remaining bytes. */
  discard(): void {
    this.#at = this.#end;
  }

  /** Asserts that nothing is left. */
  finish(): void {
    if (this.remainingBytes !== 0) this.fail(`has ${this.remainingBytes} bytes too many`);
  }

  fail(problem: string): never {
    throw new MqError(
      'LOG_CORRUPTED',
      `${this.#what} ${problem}; the bytes passed their checksum, so this is a defect or a forged backup: report it`,
    );
  }
}
