import { type Clock } from './clock.js';

/** Long-running work split into steps of about 0.1 ms, so that it can yield to the event loop. */
export type Steps<T> = Generator<undefined, T>;

/** A millisecond or two of work. */
const STEPS_PER_TURN = 16;

/** Runs all steps synchronously. */
export function atOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/**
 * Runs the steps in batches.
 * @param pause yields to the event loop between batches
 */
export async function runYielding<T>(steps: Steps<T>, pause: () => Promise<void>): Promise<T> {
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
export function pauseOn(clock: Pick<Clock, 'setTimer'>): () => Promise<void> {
  return () => new Promise((resolve) => clock.setTimer(0, resolve));
}
