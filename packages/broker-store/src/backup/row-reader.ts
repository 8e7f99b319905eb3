import { damaged } from './manifest.js';

/** Reads the varints of a row. */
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
    const byte = this.#row[this.#at++] ?? 0;
    return byte < 0x80 ? byte : byte - 0x80 + 0x80 * this.next();
  }

  list(count: number): number[] {
    return Array.from({ length: count }, () => this.next());
  }

  text(): string {
    return this.bytes().toString('utf8');
  }

  bytes(): Buffer {
    const sizeBytes = this.next();
    return this.#row.subarray(this.#at, (this.#at += sizeBytes));
  }

  unsupported(): never {
    throw damaged(this.#path, 'a newer version of RaftMQ wrote the state; use that version');
  }
}
