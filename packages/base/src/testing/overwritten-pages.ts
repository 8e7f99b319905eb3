import { pagePool } from '../page.js';

/** What a page has after its release. */
const FOREIGN_BYTES = 'bytes of another client ';

/**
 * Overwrites each pooled page at the moment of its release, as the fastest possible reuse would. A
 * response whose page is released too early then has wrong bytes.
 */
export class OverwrittenPages {
  /** The number of pages that were released. */
  releasedCount = 0;
  readonly #inUse = new Set<Buffer>();
  readonly #take = pagePool.take.bind(pagePool);
  readonly #give = pagePool.give.bind(pagePool);

  constructor() {
    pagePool.take = (sizeBytes) => {
      const memory = this.#take(sizeBytes);
      if (this.#inUse.has(memory)) throw new Error('a page has two users');
      this.#inUse.add(memory);
      return memory;
    };
    pagePool.give = (memory) => {
      if (this.#inUse.delete(memory)) this.releasedCount++;
      this.#give(memory.fill(FOREIGN_BYTES));
    };
  }

  /** The number of pages that were taken and not released. */
  get inUseCount(): number {
    return this.#inUse.size;
  }

  close(): void {
    pagePool.take = this.#take;
    pagePool.give = this.#give;
  }
}
