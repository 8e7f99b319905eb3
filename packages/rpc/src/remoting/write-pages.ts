const PAGE_SIZE_BYTES = 512 * 1024;
const PAGES_MAX = 4;
/** Node.js has a pool for less. */
const PAGED_BYTES_MIN = 4 * 1024;

/** Memory in which the answers of one write are put together, used again and again by all connections of a server. */
export class WritePages {
  readonly #free: Buffer[] = [];
  #count = 0;

  /** @returns null for what is too small or too large for a page, and while all of them wait for their sockets */
  take(sizeBytes: number): Buffer | null {
    if (sizeBytes < PAGED_BYTES_MIN || sizeBytes > PAGE_SIZE_BYTES) return null;
    if (this.#free.length > 0) return this.#free.pop()!;
    if (this.#count === PAGES_MAX) return null;
    this.#count++;
    return Buffer.allocUnsafeSlow(PAGE_SIZE_BYTES);
  }

  /** The socket is done with it. */
  give(page: Buffer): void {
    this.#free.push(page);
  }
}
