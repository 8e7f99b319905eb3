import { type BinaryReader, type BinaryWriter } from './binary.js';

/** The maximum number of ranges in one set. */
const RANGES_MAX = 10_000;

/** A set of offsets as ascending ranges that do not touch: small when offsets come in runs. */
export class OffsetRanges {
  readonly #fromOffsets: number[] = [];
  /** Exclusive. */
  readonly #ends: number[] = [];

  get rangeCount(): number {
    return this.#fromOffsets.length;
  }

  has(offset: number): boolean {
    const at = this.#find(offset);
    return at >= 0 && offset < this.#ends[at]!;
  }

  /** The first offset at or after `offset` that is not in the set. */
  nextMissing(offset: number): number {
    return Math.max(offset, this.#ends[this.#find(offset)] ?? 0);
  }

  /** Whether adding the offset would exceed the limit on ranges. */
  full(offset: number): boolean {
    if (this.#fromOffsets.length < RANGES_MAX || this.has(offset)) return false;
    const at = this.#find(offset);
    return this.#ends[at] !== offset && this.#fromOffsets[at + 1] !== offset + 1;
  }

  add(offset: number): void {
    const at = this.#find(offset);
    if (at >= 0 && offset < this.#ends[at]!) return;
    const joinsBefore = at >= 0 && this.#ends[at] === offset;
    const joinsBehind = this.#fromOffsets[at + 1] === offset + 1;
    if (joinsBefore && joinsBehind) {
      this.#ends[at] = this.#ends[at + 1]!;
      this.#fromOffsets.splice(at + 1, 1);
      this.#ends.splice(at + 1, 1);
    } else if (joinsBefore) this.#ends[at] = offset + 1;
    else if (joinsBehind) this.#fromOffsets[at + 1] = offset;
    else {
      this.#fromOffsets.splice(at + 1, 0, offset);
      this.#ends.splice(at + 1, 0, offset + 1);
    }
  }

  /** Removes the ranges that are entirely below the offset. */
  dropBelow(offset: number): void {
    const count = this.#find(offset) + Number(!this.has(offset));
    this.#fromOffsets.splice(0, count);
    this.#ends.splice(0, count);
  }

  /** The number of offsets in the set that are at least `fromOffset`. */
  countFrom(fromOffset: number): number {
    let count = 0;
    for (let at = Math.max(0, this.#find(fromOffset)); at < this.#fromOffsets.length; at++)
      count += Math.max(0, this.#ends[at]! - Math.max(fromOffset, this.#fromOffsets[at]!));
    return count;
  }

  /** Writes (gap to the end of the range before, count)*. */
  write(writer: BinaryWriter): void {
    writer.varint(this.#fromOffsets.length);
    let end = 0;
    for (let i = 0; i < this.#fromOffsets.length; i++) {
      writer.varint(this.#fromOffsets[i]! - end);
      writer.varint(this.#ends[i]! - this.#fromOffsets[i]!);
      end = this.#ends[i]!;
    }
  }

  /** Fills an empty set with what {@link write} wrote. */
  read(reader: BinaryReader): void {
    let end = 0;
    for (let left = reader.count(2); left > 0; left--) {
      const from = end + reader.varint();
      end = from + reader.varint();
      this.#fromOffsets.push(from);
      this.#ends.push(end);
    }
  }

  /** Index of the last range that begins at or before the offset; -1 without one. */
  #find(offset: number): number {
    let low = 0;
    let high = this.#fromOffsets.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#fromOffsets[middle]! <= offset) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}
