import { type RaftCore } from '../core/raft-core.js';
import { type Input } from '../core/types.js';

export interface SoleFlushOptions {
  /** Resolves when all earlier appends survive a power loss. */
  readonly flush: () => Promise<void>;
  readonly input: (input: Input) => void;
  readonly failed: (error: unknown) => void;
}

/** With ASYNC_FLUSH, flushes the log for each commit while the leader has the sole copy (W4). */
export class SoleFlush {
  readonly #options: SoleFlushOptions;
  #isFlushing = false;

  constructor(options: SoleFlushOptions) {
    this.#options = options;
  }

  /** Call after each step of the core. */
  stepped(core: RaftCore): void {
    if (this.#isFlushing || !core.awaitsFlush) return;
    const { flush, input, failed } = this.#options;
    const { durableIndex: throughIndex, term } = core;
    this.#isFlushing = true;
    flush().then(() => {
      this.#isFlushing = false;
      input({ kind: 'flushed', throughIndex, term });
    }, failed);
  }
}
