/*
 * One time budget for the sliced work of a thread. Without it, a hundred concurrent requests would
 * each run a slice in the same turn of the event loop.
 */
import { RingQueue } from './ring-queue.js';

const TURN_BUDGET_MS = 10;

/** Each entry has one pending call of {@link resumeOldest}. */
const waiting = new RingQueue<() => void>();
let budgetEndsAtMs: number | null = null;

/** Resolves in a later turn of the event loop that has time left, in the order of the calls. */
export function nextSlice(): Promise<void> {
  return new Promise((resolve) => {
    waiting.push(resolve);
    setImmediate(resumeOldest);
  });
}

/** Node.js runs the resumed slice before the next immediate. */
function resumeOldest(): void {
  const nowMs = performance.now();
  if (budgetEndsAtMs === null) {
    budgetEndsAtMs = nowMs + TURN_BUDGET_MS;
    setImmediate(() => (budgetEndsAtMs = null));
  }
  if (nowMs < budgetEndsAtMs) waiting.shift()!();
  else setImmediate(resumeOldest);
}
