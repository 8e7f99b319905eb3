import { type Logger } from '@raftmq/base';
import { type RaftCore } from '../core/raft-core.js';

/**
 * Decides when a replica that is unfit to lead transfers leadership. Such a replica still stands
 * for election, because it may be the only one whose log is long enough to win.
 */
export class Resignation {
  /** Why this replica is unfit to lead; null if it is fit. */
  reason: 'no usable state' | 'damaged log' | null = null;
  readonly #retryMs: number;
  readonly #logger: Logger;
  #nextAtMs = -Infinity;

  constructor(retryMs: number, logger: Logger) {
    this.#retryMs = retryMs;
    this.#logger = logger;
  }

  /** Whether to start a transfer now. Returns true at most once per `retryMs`. */
  isDue(core: Pick<RaftCore, 'noopIndex' | 'commitIndex'>, nowMs: number): boolean {
    const { reason } = this;
    if (reason === null || core.noopIndex === null || core.commitIndex < core.noopIndex)
      return false;
    if (nowMs < this.#nextAtMs) return false;
    this.#nextAtMs = nowMs + this.#retryMs;
    this.#logger.warn({ reason }, 'unfit to lead; transferring leadership');
    return true;
  }
}
