const PAGE_SIZE_BYTES = 64 * 1024;
const SPARE_PAGES_MAX = 32;

/** A sliding window of log bytes in reusable memory pages. Readers get copies. */
export class LogPages {
  /** Keyed by position divided by the page size. */
  readonly #pages = new Map<number, Buffer>();
  readonly #spare: Buffer[] = [];

  /** Appends bytes, or overwrites the last bytes after a truncation. */
  write(position: number, bytes: Buffer): void {
    for (let done = 0; done < bytes.length;) {
      const number = pageNumber(position + done);
      let page = this.#pages.get(number);
      if (page === undefined) {
        page = this.#spare.pop() ?? Buffer.allocUnsafeSlow(PAGE_SIZE_BYTES);
        this.#pages.set(number, page);
      }
      done += bytes.copy(page, (position + done) % PAGE_SIZE_BYTES, done);
    }
  }

  /** Fills `bytes` from `position` on. That range must have been written, and not dropped. */
  read(position: number, bytes: Buffer): Buffer {
    for (let done = 0; done < bytes.length;) {
      const page = this.#pages.get(pageNumber(position + done))!;
      done += page.copy(bytes, done, (position + done) % PAGE_SIZE_BYTES);
    }
    return bytes;
  }

  /** Releases the pages below `position`. Infinity releases all pages. */
  dropBelow(position: number): void {
    const first = pageNumber(position);
    for (const [number, page] of this.#pages) {
      if (number >= first) return;
      this.#pages.delete(number);
      if (this.#spare.length < SPARE_PAGES_MAX) this.#spare.push(page);
    }
  }
}

function pageNumber(position: number): number {
  return Math.floor(position / PAGE_SIZE_BYTES);
}
