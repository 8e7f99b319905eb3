import { type Clock } from './clock.js';
import { nextSlice } from './next-slice.js';

/** Long-running work split into steps of about 0.1 ms, so that it can yield to the event loop. */
export type Steps<T> = Generator<undefined, T>;

/** A millisecond or two of work. */
const STEPS_PER_TURN = 16;

/**
 * Visits the items in steps. An expensive item counts as several steps.
 * @param visit returns the item's cost, in any unit; default 1
 */
export function* eachInSteps<T>(
  items: Iterable<T>,
  costPerStep: number,
  visit: (item: T) => number | void,
): Steps<void> {
  let cost = 0;
  for (const item of items) {
    cost += Math.min(visit(item) ?? 1, costPerStep * STEPS_PER_TURN);
    for (; cost >= costPerStep; cost -= costPerStep) yield;
  }
}

/** Runs all steps synchronously. */
export function atOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/**
 * Runs the steps in batches.
 * @param pause yields to the event loop between batches. Code that is simulated passes {@link pauseOn}.
 */
export async function runYielding<T>(steps: Steps<T>, pause = nextSlice): Promise<T> {
  for (let taken = 1; ; taken++) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (taken % STEPS_PER_TURN === 0) await pause();
  }
}

/**
 * A pause for {@link runYielding} that also works with a simulated clock. It does not keep a
 * process alive.
 */
export function pauseOn(clock: Pick<Clock, 'setTimer' | 'pause'>): () => Promise<void> {
  return clock.pause ?? (() => new Promise((resolve) => clock.setTimer(0, resolve)));
}

const SLICE_MS = 4;
/** Reading the clock costs about as much as a cheap item. */
const ITEMS_PER_CHECK = 8;

/** Slices the work of one request by time, for steps whose cost the client decides. */
export class Slicer {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'setTimer'>;
  #endsAtMs: number;
  #pause: Promise<void> | null = null;

  constructor(clock: Pick<Clock, 'monotonicMs' | 'setTimer'>) {
    this.#clock = clock;
    this.#endsAtMs = clock.monotonicMs() + SLICE_MS;
  }

  /** Whether the slice is used up, so that the caller should await {@link pause}. */
  get isDue(): boolean {
    return this.#clock.monotonicMs() >= this.#endsAtMs;
  }

  /** Yields to the event loop. Concurrent callers share the next slice. */
  pause(): Promise<void> {
    return (this.#pause ??= pauseOn(this.#clock)().then(() => {
      this.#pause = null;
      this.#endsAtMs = this.#clock.monotonicMs() + SLICE_MS;
    }));
  }

  async run<T>(steps: Steps<T>): Promise<T> {
    for (;;) {
      if (this.isDue) await this.pause();
      const step = steps.next();
      if (step.done === true) return step.value;
    }
  }

  async each<T>(items: readonly T[], visit: (item: T, i: number) => unknown): Promise<void> {
    for (let i = 0; i < items.length; i++) {
      if (i % ITEMS_PER_CHECK === 0 && this.isDue) await this.pause();
      visit(items[i]!, i);
    }
  }

  async map<T, R>(items: readonly T[], convert: (item: T, i: number) => R): Promise<R[]> {
    const results: R[] = [];
    await this.each(items, (item, i) => results.push(convert(item, i)));
    return results;
  }
}
