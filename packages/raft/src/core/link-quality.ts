/*
 * Tells a leader whether its own network loses packets (W7). Its heartbeats to the witness are tiny
 * and need no disk, so only loss or a pause makes their responses late.
 */
import { type RaftCoreConfig } from './config.js';

/** In heartbeat intervals: responses are one apart, and a retransmission takes at least one more. */
const LATE_INTERVALS = 1.75;
/** In heartbeat intervals: for how long a late response counts. */
const MEMORY_INTERVALS = 25;

/** Remembers the last two late responses of the witness. Performs no I/O. */
export class LinkQuality {
  readonly #intervalMs: number;
  /** When the last response arrived, plus the leader's own delays since then. */
  #respondedMs = Infinity;
  #lateMs = -Infinity;
  #lateBeforeMs = -Infinity;

  constructor({ heartbeatIntervalMs }: Pick<RaftCoreConfig, 'heartbeatIntervalMs'>) {
    this.#intervalMs = heartbeatIntervalMs;
  }

  /** One delay proves nothing: the witness may have paused or restarted. */
  isPoor(nowMs: number): boolean {
    const secondLastMs = this.#isOverdue(nowMs) ? this.#lateMs : this.#lateBeforeMs;
    return nowMs - secondLastMs < MEMORY_INTERVALS * this.#intervalMs;
  }

  /** The leader did not run for this long. */
  blocked(blockedMs: number): void {
    this.#respondedMs += blockedMs;
  }

  responded(nowMs: number): void {
    if (this.#isOverdue(nowMs)) {
      this.#lateBeforeMs = this.#lateMs;
      this.#lateMs = nowMs;
    }
    this.#respondedMs = nowMs;
  }

  #isOverdue(nowMs: number): boolean {
    return nowMs - this.#respondedMs >= LATE_INTERVALS * this.#intervalMs;
  }
}
