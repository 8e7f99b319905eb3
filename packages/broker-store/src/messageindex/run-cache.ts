import { type RunFile } from './run-file.js';

/** Limits on open files and on the memory of their sparse indexes. */
const OPEN_RUNS_MAX = 64;
const SPARSE_INDEXES_SIZE_BYTES_MAX = 8 * 1024 * 1024;

/** An LRU cache of open run files. An evicted run is closed once it has no readers. */
export class RunCache {
  /** Least recently used first. */
  readonly #loaded = new Set<RunFile>();
  #sparseIndexesSizeBytes = 0;

  /**
   * Calls `work` while the run is loaded.
   * @throws RunDamaged
   */
  async use<T>(run: RunFile, work: () => Promise<T>): Promise<T> {
    run.readers++;
    try {
      await run.load();
      this.#touch(run);
      return await work();
    } finally {
      run.readers--;
      await this.#evict();
    }
  }

  /** Closes a run that has no readers. */
  async drop(run: RunFile): Promise<void> {
    if (this.#loaded.delete(run)) this.#sparseIndexesSizeBytes -= run.sparseIndexSizeBytes;
    await run.unload();
  }

  async close(): Promise<void> {
    for (const run of [...this.#loaded]) await this.drop(run);
  }

  #touch(run: RunFile): void {
    if (!this.#loaded.delete(run)) this.#sparseIndexesSizeBytes += run.sparseIndexSizeBytes;
    this.#loaded.add(run);
  }

  async #evict(): Promise<void> {
    for (const run of this.#loaded) {
      const full =
        this.#loaded.size > OPEN_RUNS_MAX ||
        this.#sparseIndexesSizeBytes > SPARSE_INDEXES_SIZE_BYTES_MAX;
      if (!full) return;
      if (run.readers === 0) await this.drop(run);
    }
  }
}
