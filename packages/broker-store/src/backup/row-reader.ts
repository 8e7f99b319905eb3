import { damaged } from './manifest.js';

/** Reads the varints of a row. The methods throw MqError BACKUP_DAMAGED. */
export class RowReader {
  readonly #row: Buffer;
  readonly #path: string;
  #at = 0;

  /** @param version the first byte of the row; null for a value without one */
  constructor(row: Buffer, path: string, version: number | null = 1) {
    this.#row = row;
    this.#path = path;
    if (version !== null && this.next() !== version) this.unsupported();
  }

  get readBytes(): number {
    return this.#at;
  }

  /** @returns 0 after the end, because optional fields are at the end of a row */
  next(): number {
    for (let value = 0, scale = 1; ; scale *= 0x80) {
      const byte = this.#row[this.#at++] ?? 0;
      value += (byte & 0x7f) * scale;
      if (!Number.isSafeInteger(value)) this.invalid('a number is beyond 2^53');
      if (byte < 0x80) return value;
    }
  }

  /** Reads a number of bytes, or of items that take at least a byte each. */
  count(): number {
    const count = this.next();
    if (count > 0 && this.#at + count > this.#row.length)
      this.invalid(`it counts ${count} items beyond its end`);
    return count;
  }

  list(count: number): number[] {
    return Array.from({ length: count }, () => this.next());
  }

  text(): string {
    return this.bytes().toString('utf8');
  }

  bytes(): Buffer {
    const sizeBytes = this.count();
    return this.#row.subarray(this.#at, (this.#at += sizeBytes));
  }

  invalid(problem: string): never {
    throw damaged(this.#path, `a row of the state is invalid: ${problem}`);
  }

  unsupported(): never {
    throw damaged(this.#path, 'a newer version of RaftMQ wrote the state; use that version');
  }
}
