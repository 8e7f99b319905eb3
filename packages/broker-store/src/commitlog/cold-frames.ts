/** An entry, or a part of one. */
export interface LogBytes {
  readonly position: number;
  readonly frame: Buffer;
}

/** With more frames, the linear search costs more than a read from the page cache. */
const FRAMES_MAX = 64;
const SLOT_FIELDS = 3;

/**
 * An LRU cache of entries, or parts of entries, read from disk. Holds at most 64, within a byte
 * limit. A consumer with a backlog gets all records of an entry for one read and one checksum.
 */
export class ColdFrames<T extends LogBytes> {
  readonly #bytesMax: number;
  readonly #frames: T[] = [];
  /** Position, end and last use of each frame, stored contiguously for a fast search. */
  readonly #slots = new Float64Array(SLOT_FIELDS * FRAMES_MAX);
  #bytes = 0;
  #uses = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Returns the cached frame that contains the whole range, or undefined. */
  holding(position: number, sizeBytes = 1): T | undefined {
    const slots = this.#slots;
    for (let i = 0, at = 0; i < this.#frames.length; i++, at += SLOT_FIELDS) {
      if (position < slots[at]! || position + sizeBytes > slots[at + 1]!) continue;
      slots[at + 2] = ++this.#uses;
      return this.#frames[i];
    }
    return undefined;
  }

  /** Keeps an entry; one that is larger than the whole limit is not kept. */
  admit(entry: T): void {
    const { position, frame } = entry;
    if (frame.length > this.#bytesMax || this.holding(position, frame.length) !== undefined) return;
    this.#bytes += frame.length;
    while (this.#bytes > this.#bytesMax || this.#frames.length === FRAMES_MAX) this.#dropOne();
    this.#slots.set(
      [position, position + frame.length, ++this.#uses],
      SLOT_FIELDS * this.#frames.length,
    );
    this.#frames.push(entry);
  }

  clear(): void {
    this.#frames.length = 0;
    this.#bytes = 0;
  }

  #dropOne(): void {
    const slots = this.#slots;
    let oldest = 0;
    for (let i = 1; i < this.#frames.length; i++)
      if (slots[SLOT_FIELDS * i + 2]! < slots[SLOT_FIELDS * oldest + 2]!) oldest = i;
    this.#bytes -= this.#frames.splice(oldest, 1)[0]!.frame.length;
    slots.copyWithin(SLOT_FIELDS * oldest, SLOT_FIELDS * (oldest + 1));
  }
}
