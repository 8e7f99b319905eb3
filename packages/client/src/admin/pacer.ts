import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { type Steps } from '@raftmq/base';

const SLEEP_MS = 1;
/** A computation sleeps only during this time, so that a very long one still meets its deadline. */
const THROTTLE_MAX_MS = 3_000;

/** Splits one computation into short slices, and yields to the event loop between them. */
export class Pacer {
  readonly #sliceMs: number;
  readonly #throttledUntilMs: number;
  #endsAtMs: number;

  /** @param isThrottled leaves most of the core to other work, at the cost of a slower computation */
  constructor(sliceMs: number, isThrottled: boolean) {
    const nowMs = performance.now();
    this.#sliceMs = sliceMs;
    this.#throttledUntilMs = isThrottled ? nowMs + THROTTLE_MAX_MS : 0;
    this.#endsAtMs = nowMs + sliceMs;
  }

  /** Whether the current slice is used up. A tight loop checks this to save a promise per turn. */
  get isDue(): boolean {
    return performance.now() >= this.#endsAtMs;
  }

  /** Yields if the current slice is used up. */
  async pause(): Promise<void> {
    if (!this.isDue) return;
    await (performance.now() < this.#throttledUntilMs ? sleep(SLEEP_MS) : setImmediate());
    this.#endsAtMs = performance.now() + this.#sliceMs;
  }

  async run<T>(steps: Steps<T>): Promise<T> {
    for (;;) {
      const step = steps.next();
      if (this.isDue) await this.pause();
      if (step.done === true) return step.value;
    }
  }
}
