/**
 * Allows one log line per interval, so that remote clients cannot flood the log. The caller should
 * log the number of suppressed lines in the field `suppressed`.
 */
export class LogRateLimiter {
  readonly #intervalMs: number;
  #nextMs = -Infinity;
  #suppressed = 0;

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /**
   * @param nowMs monotonic time
   * @returns the number of lines suppressed before this one; null if this one must be suppressed
   */
  pass(nowMs: number): number | null {
    if (nowMs < this.#nextMs) {
      this.#suppressed++;
      return null;
    }
    const suppressed = this.#suppressed;
    this.#suppressed = 0;
    this.#nextMs = nowMs + this.#intervalMs;
    return suppressed;
  }
}
