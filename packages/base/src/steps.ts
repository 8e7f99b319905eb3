import { schedulerOf, type SchedulingClock } from './clock.js';
import { SLICE_MS, type Scheduler, type WorkClass } from './scheduler.js';

/** Long work that yields after each item, so that a {@link Slicer} can pause it there. */
export type Steps<T> = Generator<undefined, T>;

/** Visits the items, one in each step. */
export function* eachInSteps<T>(items: Iterable<T>, visit: (item: T) => unknown): Steps<void> {
  for (const item of items) {
    visit(item);
    yield;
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
 * Runs one long computation in slices, between which the scheduler serves other work. The first slice
 * begins at once, so a short computation never waits.
 */
export class Slicer {
  readonly #clock: SchedulingClock;
  readonly #scheduler: Scheduler;
  readonly #workClass: WorkClass;
  #endsAtMs: number;
  #steps = 0;
  #pause: Promise<void> | null = null;

  constructor(clock: SchedulingClock, workClass: WorkClass = 'background') {
    this.#clock = clock;
    this.#scheduler = schedulerOf(clock);
    this.#workClass = workClass;
    this.#endsAtMs = clock.monotonicMs() + SLICE_MS;
  }

  /** Whether the slice is used up, so that the caller should await {@link pause}. Counts as a step. */
  get isDue(): boolean {
    return (
      ++this.#steps > this.#scheduler.stepsPerSlice || this.#clock.monotonicMs() >= this.#endsAtMs
    );
  }

  /** Waits for the next slice. Concurrent callers share it. */
  pause(): Promise<void> {
    return (this.#pause ??= this.#scheduler.wait(this.#workClass).then(() => {
      this.#pause = null;
      this.#steps = 0;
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

  /** Takes each item only after the pause before it, so the items may be a collection that changes. */
  each<T>(items: Iterable<T>, visit: (item: T, i: number) => unknown): Promise<void> {
    let i = 0;
    return this.run(eachInSteps(items, (item) => visit(item, i++)));
  }

  async map<T, R>(items: Iterable<T>, convert: (item: T, i: number) => R): Promise<R[]> {
    const results: R[] = [];
    await this.each(items, (item, i) => results.push(convert(item, i)));
    return results;
  }
}
