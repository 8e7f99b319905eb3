const PAGE_SIZE_BYTES = 512 * 1024;
const PAGES_MAX = 4;
/** Smaller writes use Node's own Buffer pool. */
const PAGED_BYTES_MIN = 4 * 1024;

/** A pool of buffers in which responses are assembled, shared by all connections of a server. */
export class WritePages {
  readonly #free: Buffer[] = [];
  #count = 0;

  /** @returns null if the size does not suit a page, or if all pages are in use */
  take(sizeBytes: number): Buffer | null {
    if (sizeBytes < PAGED_BYTES_MIN || sizeBytes > PAGE_SIZE_BYTES) return null;
    if (this.#free.length > 0) return this.#free.pop()!;
    if (this.#count === PAGES_MAX) return null;
    this.#count++;
    return Buffer.allocUnsafeSlow(PAGE_SIZE_BYTES);
  }

  /** Returns a page to the pool after the socket has written it. */
  free(page: Buffer): void {
    this.#free.push(page);
  }
}
