/** An entry, or a part of one. */
export interface LogBytes {
  readonly position: number;
  readonly frame: Buffer;
}

/** More frames than this make the linear search dearer than a read from the page cache. */
const FRAMES_MAX = 64;
const FACTS = 3;

/**
 * Older entries, or parts of them, that were read back from disk, at most 64 and within a byte limit; the one that was not used for longest goes first.
 * A consumer that catches up finds all records of an entry here after one read and one check of its sum.
 */
export class ColdFrames<T extends LogBytes> {
  readonly #bytesMax: number;
  readonly #frames: T[] = [];
  /** Of each of them, side by side so that a search touches little memory: its position, its end, the number of its last use. */
  readonly #facts = new Float64Array(FACTS * FRAMES_MAX);
  #bytes = 0;
  #uses = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The one that has all of these bytes, undefined without one. */
  holding(position: number, sizeBytes = 1): T | undefined {
    const facts = this.#facts;
    for (let i = 0, at = 0; i < this.#frames.length; i++, at += FACTS) {
      if (position < facts[at]! || position + sizeBytes > facts[at + 1]!) continue;
      facts[at + 2] = ++this.#uses;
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
    this.#facts.set([position, position + frame.length, ++this.#uses], FACTS * this.#frames.length);
    this.#frames.push(entry);
  }

  clear(): void {
    this.#frames.length = 0;
    this.#bytes = 0;
  }

  #dropOne(): void {
    const facts = this.#facts;
    let oldest = 0;
    for (let i = 1; i < this.#frames.length; i++)
      if (facts[FACTS * i + 2]! < facts[FACTS * oldest + 2]!) oldest = i;
    this.#bytes -= this.#frames.splice(oldest, 1)[0]!.frame.length;
    facts.copyWithin(FACTS * oldest, FACTS * (oldest + 1));
  }
}
