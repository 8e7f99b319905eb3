import { MESSAGE_PREFIX_BYTES } from './message-encoding.js';
import { type MessageMemory } from '../call.js';

const NOTHING = Buffer.alloc(0);
/** From this size on, an eighth of a message reserves all of it, which avoids the longest copies. */
const FAST_GROWTH_BYTES = 4 * 1024 * 1024;

/** Why a message cannot be taken: it is too large, or there are too many at once. */
export type MessageRefusal = 'size' | 'memory';

/**
 * Reassembles a gRPC message that spans several pieces of DATA: a flag (1 byte), the size (4) and
 * the body. A large announced size reserves little memory until the bytes arrive.
 */
export class PartialMessage {
  readonly #memory: MessageMemory;
  readonly #prefix = [0, 0, 0, 0, 0];
  #prefixBytes = 0;
  #size = 0;
  #body = NOTHING;
  #bodyBytes = 0;
  refused: MessageRefusal | null = null;

  constructor(memory: MessageMemory) {
    this.#memory = memory;
  }

  /** @returns where it stopped: at `end`, or behind the last byte of this message */
  take(chunk: Buffer, from: number, end: number): number {
    let at = from;
    while (this.#prefixBytes < MESSAGE_PREFIX_BYTES) {
      if (at === end) return at;
      this.#prefix[this.#prefixBytes++] = chunk[at++]!;
      if (this.#prefixBytes === MESSAGE_PREFIX_BYTES) {
        const [, a, b, c, d] = this.#prefix as [number, number, number, number, number];
        this.#size = ((a << 24) | (b << 16) | (c << 8) | d) >>> 0;
        if (this.#size > this.#memory.messageBytesMax) this.refused = 'size';
      }
    }
    if (this.refused !== null) return end;
    const size = Math.min(this.#size - this.#bodyBytes, end - at);
    if (size > 0) {
      if (!this.#freeSpace(this.#bodyBytes + size)) {
        this.refused = 'memory';
        return end;
      }
      chunk.copy(this.#body, this.#bodyBytes, at, at + size);
      this.#bodyBytes += size;
    }
    return at + size;
  }

  get complete(): boolean {
    return this.#prefixBytes === MESSAGE_PREFIX_BYTES && this.#bodyBytes === this.#size;
  }

  get flag(): number {
    return this.#prefix[0]!;
  }

  /** Returns the complete body, which the caller now owns, and releases its memory reservation. */
  finish(): Buffer {
    this.#memory.release(this.#body.length);
    const { length } = this.#body;
    return this.#size === length ? this.#body : this.#body.subarray(0, this.#size);
  }

  /** Gives it up. */
  discard(): void {
    this.#memory.release(this.#body.length);
    this.#body = NOTHING;
  }

  #freeSpace(neededBytes: number): boolean {
    if (neededBytes <= this.#body.length) return true;
    const { wholeBytesMax } = this.#memory;
    const { length } = this.#body;
    const grownBytes =
      length >= FAST_GROWTH_BYTES && 8 * length >= this.#size ? this.#size : 2 * length;
    const capacityBytes =
      this.#size <= wholeBytesMax
        ? this.#size
        : Math.min(this.#size, Math.max(grownBytes, neededBytes, wholeBytesMax));
    if (!this.#memory.reserve(capacityBytes - this.#body.length)) return false;
    const body = Buffer.allocUnsafe(capacityBytes);
    this.#body.copy(body, 0, 0, this.#bodyBytes);
    this.#body = body;
    return true;
  }
}
