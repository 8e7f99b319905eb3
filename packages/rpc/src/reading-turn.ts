/** The time per event loop iteration for connections with more than one full buffer to read. */
export const READING_MS_MAX = 4;

/**
 * Measures the time spent reading in this event loop iteration. Node.js keeps reading one socket
 * while it has data, which could starve all others for tens of thousands of calls.
 */
class ReadingTurn {
  #sinceMs = -1;
  #isLong = false;
  /** The start of the consecutive long iterations; -1 if the last one was short. */
  #longSinceMs = -1;
  #isEndScheduled = false;

  /** Whether the time of this iteration is used up. The first call starts it. */
  isLong(nowMs = performance.now()): boolean {
    if (this.#sinceMs < 0) {
      this.#sinceMs = nowMs;
      this.#scheduleEnd();
    }
    if (nowMs - this.#sinceMs <= READING_MS_MAX) return false;
    if (this.#longSinceMs < 0) this.#longSinceMs = this.#sinceMs;
    return (this.#isLong = true);
  }

  /** The time since the first read of this iteration. */
  spentMs(nowMs: number): number {
    this.isLong(nowMs);
    return nowMs - this.#sinceMs;
  }

  /** For how long every iteration has used up its time; 0 if this one has not. */
  longForMs(nowMs: number): number {
    return this.isLong(nowMs) ? nowMs - this.#longSinceMs : 0;
  }

  #scheduleEnd(): void {
    if (!this.#isEndScheduled) setImmediate(this.#end);
    this.#isEndScheduled = true;
  }

  readonly #end = (): void => {
    this.#isEndScheduled = false;
    this.#sinceMs = -1;
    // An iteration without any read is short too.
    if (this.#isLong) this.#scheduleEnd();
    else this.#longSinceMs = -1;
    this.#isLong = false;
  };
}

export const readingTurn = new ReadingTurn();
