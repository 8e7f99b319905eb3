/** Memory for the partially received messages of a connection. */
export interface MessageMemory {
  /** A message of more bytes is refused as soon as its prefix is there. */
  readonly messageBytesMax: number;
  /** Up to this size the whole message gets its memory at once; larger ones as their bytes come. */
  readonly wholeBytesMax: number;
  /** @returns false if the budget is exhausted */
  reserve(sizeBytes: number): boolean;
  release(sizeBytes: number): void;
}

/** A memory limit in bytes. A budget can be part of a larger budget, which also applies. */
export class ByteBudget {
  readonly #bytesMax: number;
  readonly #whole: ByteBudget | null;
  #usedBytes = 0;

  /** @param whole the parent budget */
  constructor(bytesMax: number, whole: ByteBudget | null = null) {
    this.#bytesMax = bytesMax;
    this.#whole = whole;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** @returns false, without taking anything, if the budget is too small */
  take(sizeBytes: number): boolean {
    if (this.#usedBytes + sizeBytes > this.#bytesMax) return false;
    if (this.#whole?.take(sizeBytes) === false) return false;
    this.#usedBytes += sizeBytes;
    return true;
  }

  give(sizeBytes: number): void {
    this.#usedBytes -= sizeBytes;
    this.#whole?.give(sizeBytes);
  }
}
