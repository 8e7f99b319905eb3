import { FrameBatch } from './frames/frame-batch.js';

export interface Flushable {
  /** Writes pending frames through the batch, which is empty before and after. Does not throw. */
  flush(batch: FrameBatch): void;
}

/**
 * Coalesces writes: everything that a connection queues in one event loop iteration is sent in one
 * write.
 */
export class FlushTurn {
  readonly #batch = new FrameBatch();
  #dirty: Flushable[] = [];

  /** Flushes it once, after the callbacks of this turn. The caller adds nothing twice. */
  add(one: Flushable): void {
    if (this.#dirty.push(one) === 1) setImmediate(this.#run);
  }

  readonly #run = (): void => {
    const dirty = this.#dirty;
    this.#dirty = [];
    for (const one of dirty) one.flush(this.#batch);
  };
}
