import { type Clock } from './clock.js';

/** Long work in short steps of a tenth of a millisecond or so: between two of them the event loop may turn. */
export type Steps<T> = Generator<undefined, T>;

/** A millisecond or two of work. */
const STEPS_PER_TURN = 16;

/** Takes all steps in one go. */
export function atOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Takes some steps at a time. @param pause lets the event loop turn */
export async function runYielding<T>(steps: Steps<T>, pause: () => Promise<void>): Promise<T> {
  for (let taken = 1; ; taken++) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (taken % STEPS_PER_TURN === 0) await pause();
  }
}

/** A pause for {@link runYielding} that a simulated clock can give, too. It does not keep a process alive. */
export function pauseOn(clock: Pick<Clock, 'setTimer'>): () => Promise<void> {
  return () => new Promise((resolve) => clock.setTimer(0, resolve));
}
