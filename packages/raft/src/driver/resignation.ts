import { type Logger } from '@raftmq/base';
import { type RaftCore } from '../core/raft-core.js';
import { type NodeId } from '../core/types.js';

/**
 * Decides when a replica that is unfit to lead transfers leadership. Such a replica still stands
 * for election, because it may be the only one whose log is long enough to win.
 */
export class Resignation {
  /** Why this replica is unfit to lead; null if it is fit. */
  reason: 'no usable state' | 'damaged entries that others have deleted' | null = null;
  readonly #retryMs: number;
  readonly #logger: Logger;
  /** The time of the last attempt. */
  #lastAtMs = -Infinity;

  constructor(retryMs: number, logger: Logger) {
    this.#retryMs = retryMs;
    this.#logger = logger;
  }

  /** Whether to start a transfer now. Returns true at most once per `retryMs`. */
  isDue(
    { noopIndex, commitIndex }: Pick<RaftCore, 'noopIndex' | 'commitIndex'>,
    nowMs: number,
  ): boolean {
    const { reason } = this;
    if (reason === null || noopIndex === null || commitIndex < noopIndex) return false;
    if (nowMs < this.#lastAtMs + this.#retryMs) return false;
    this.#lastAtMs = nowMs;
    this.#logger.warn({ reason }, 'unfit to lead; transferring leadership');
    return true;
  }
}

/** In election timeouts: the limit on a disk's lag, and how long an attempt raises that limit. */
const LAG_LIMIT = 2;
const LAG_LIMIT_MAX = 16;
const ATTEMPT_MEMORY = 600;

/**
 * Decides when a leader whose disk hangs, or is far slower than those of a majority, transfers
 * leadership (R28). Each attempt doubles the lag that the next one needs, so that leadership rarely
 * moves among disks that stall in turns.
 */
export class SlowDiskResignation {
  readonly #timeoutMs: number;
  readonly #logger: Logger;
  readonly #lacksCpu: (() => boolean) | undefined;
  #limit = LAG_LIMIT;
  #lastAtMs = -Infinity;

  constructor(
    electionTimeoutMs: number,
    { logger, lacksCpu }: { logger: Logger; lacksCpu?: () => boolean },
  ) {
    this.#timeoutMs = electionTimeoutMs;
    this.#lacksCpu = lacksCpu;
    this.#logger = logger;
  }

  /**
   * Whether to start a transfer now.
   * @param lagMs see `RaftCore.storeLagMs`
   */
  isDue(lagMs: number, nowMs: number): boolean {
    const sinceLastMs = nowMs - this.#lastAtMs;
    if (sinceLastMs >= ATTEMPT_MEMORY * this.#timeoutMs) this.#limit = LAG_LIMIT;
    if (Math.min(lagMs, sinceLastMs) < this.#limit * this.#timeoutMs) return false;
    if (this.#lacksCpu?.() === true) return false;
    this.#limit = Math.min(2 * this.#limit, LAG_LIMIT_MAX);
    this.#lastAtMs = nowMs;
    this.#logger.warn(
      { lagMs: Math.round(lagMs) },
      'disk is far slower than those of the followers; transferring leadership',
    );
    return true;
  }
}

/**
 * The voter with the next higher ID that follows the log; after the highest, the lowest. Null if
 * none follows it.
 */
export function nextVoter(core: Pick<RaftCore, 'id' | 'voters' | 'progress'>): NodeId | null {
  const ids = core.progress
    .filter(({ state, recovery }) => state === 'replicate' && recovery === 'none')
    .map(({ id }) => id)
    .filter((id) => core.voters.includes(id))
    .sort((a, b) => a - b);
  return ids.find((id) => id > core.id) ?? ids[0] ?? null;
}
