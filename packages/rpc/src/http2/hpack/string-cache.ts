import { interned } from './interned.js';

/** Strings longer than this are not worth a comparison. */
const BYTES_MAX = 96;
const SLOTS = 512;

interface Slot {
  readonly bytes: Buffer;
  readonly huffman: boolean;
  readonly text: string;
}

/**
 * Caches decoded strings by their encoded bytes. The number of slots is fixed and the newer string
 * wins, so a hostile client can defeat the cache but not grow it. A lookup compares all bytes and
 * the Huffman flag, so a client cannot poison another client's entries.
 */
export class StringCache {
  readonly #slots = new Array<Slot | undefined>(SLOTS).fill(undefined);
  #slot = 0;

  /** What `block[from, end)` means; null = not known. Remembers the place for a `set` right after it. */
  get(block: Buffer, from: number, end: number, huffman: boolean): string | null {
    if (end - from > BYTES_MAX) return null;
    let hash = end - from;
    for (let i = from; i < end; i++) hash = (Math.imul(hash, 31) + block[i]!) | 0;
    this.#slot = (hash ^ (hash >>> 15)) & (SLOTS - 1);
    const known = this.#slots[this.#slot];
    if (known === undefined || known.huffman !== huffman) return null;
    const { bytes } = known;
    if (bytes.length !== end - from) return null;
    for (let i = 0; i < bytes.length; i++) if (bytes[i] !== block[from + i]) return null;
    return known.text;
  }

  /** Keeps the meaning that the last `get` did not know, and returns it. */
  set(block: Buffer, from: number, end: number, huffman: boolean, decoded: string): string {
    if (end - from > BYTES_MAX) return decoded;
    const text = interned(decoded);
    const bytes = Buffer.from(block.subarray(from, end));
    this.#slots[this.#slot] = { bytes, huffman, text };
    return text;
  }
}
