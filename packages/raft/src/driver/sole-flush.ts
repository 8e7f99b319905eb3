import { type RaftCore } from '../core/raft-core.js';
import { type Input } from '../core/types.js';
import { type LogVerificationStore } from '../ports.js';

export interface SoleFlushOptions {
  /** Resolves when all earlier appends survive a power loss. */
  readonly flush: () => Promise<void>;
  /** Undefined if this replica acknowledges entries before they are committed. */
  readonly store: LogVerificationStore | undefined;
  readonly isRunning: () => boolean;
  readonly input: (input: Input) => void;
  readonly failed: (error: unknown) => void;
}

/**
 * With ASYNC_FLUSH, flushes the log for each commit while the leader has the sole copy (W4). It also
 * records that durably, so that a power loss leaves the log verified, as with SYNC_FLUSH.
 *
 * Invariant: while that record may be on disk, no append counts as synced before its flush.
 */
export class SoleFlush {
  readonly #options: SoleFlushOptions;
  #isFlushing = false;
  #flushesAppends = false;
  #isSwitching = false;

  constructor(options: SoleFlushOptions) {
    this.#options = options;
  }

  /** See `DiskWorkOptions.afterAppend`. */
  afterAppend(appended: Promise<void>): Promise<void> {
    return this.#flushesAppends ? appended.then(this.#options.flush) : appended;
  }

  /** Call after each step of the core. */
  stepped(core: RaftCore): void {
    // A sole copy that has lost its witness is still the sole copy.
    if (core.isSole !== this.#flushesAppends && core.leaderId !== null && !this.#isSwitching)
      this.#switch(core.isSole).catch(this.#options.failed);
    if (this.#isFlushing || !core.awaitsFlush) return;
    const { flush, input, failed } = this.#options;
    const { durableIndex: throughIndex, term } = core;
    this.#isFlushing = true;
    flush().then(() => {
      this.#isFlushing = false;
      input({ kind: 'flushed', throughIndex, term });
    }, failed);
  }

  async #switch(isSole: boolean): Promise<void> {
    const { flush, store, isRunning } = this.#options;
    if (store?.recordSyncing === undefined) return;
    this.#isSwitching = true;
    this.#flushesAppends = true;
    if (isSole) await flush();
    if (!isRunning()) return;
    await store.recordSyncing(isSole);
    this.#flushesAppends = isSole;
    this.#isSwitching = false;
  }
}
