import { uptime } from 'node:os';
import { nextSlice } from './next-slice.js';

/** Cancels a timer; calling it again, or after the timer fired, does nothing. */
export type CancelTimer = () => void;

/**
 * An injectable clock. Protocol decisions use only `monotonicMs`; `wallMs` is for timestamps that
 * people and other systems read, and for delivery times. The simulator virtualizes both.
 */
export interface Clock {
  /** Milliseconds since some fixed point, never going back; fractions allowed. */
  monotonicMs(): number;
  /** Milliseconds since 1970-01-01T00:00:00Z, integer; may jump. */
  wallMs(): number;
  /**
   * The total time that the machine was suspended, during which `monotonicMs` does not advance.
   * Undefined on platforms where `monotonicMs` keeps advancing or the time is unknown.
   */
  sleptMs?(): number;
  /** Counters of the process, which show whether it has waited for a disk or for a CPU. */
  resourceUsage?(): Pick<NodeJS.ResourceUsage, 'fsRead' | 'involuntaryContextSwitches'> | undefined;
  /** Calls `fire` once after at least `delayMs`. Does not keep a process alive by itself. */
  setTimer(delayMs: number, fire: () => void): CancelTimer;
  /** Yields between slices of long work. Default: a timer of 0 ms. See `pauseOn`. */
  readonly pause?: () => Promise<void>;
}

/** The clock of this machine. */
export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  ...(process.platform === 'linux' ? { sleptMs: () => uptime() * 1_000 - performance.now() } : {}),
  resourceUsage: () => process.resourceUsage(),
  pause: () => new Promise((resolve) => setTimeout(resolve, 0).unref()).then(nextSlice),
  setTimer(delayMs, fire) {
    // Node.js polls no sockets while a timer is due, so work that yields through very short timers
    // would starve I/O.
    let immediate: NodeJS.Immediate | undefined;
    const timer = setTimeout(delayMs > 1 ? fire : () => (immediate = setImmediate(fire)), delayMs);
    timer.unref();
    return () => {
      clearTimeout(timer);
      clearImmediate(immediate);
    };
  },
};

/** Resolves after at least `delayMs`. Does not keep a process alive. */
export function sleep(clock: Pick<Clock, 'setTimer'>, delayMs: number): Promise<void> {
  return new Promise((resolve) => clock.setTimer(delayMs, resolve));
}

/** Settles like `promise`, or resolves with null after `timeoutMs`. The work itself continues. */
export function within<T>(
  clock: Pick<Clock, 'setTimer'>,
  timeoutMs: number,
  promise: Promise<T>,
): Promise<T | null> {
  return new Promise((resolve, reject) => {
    const cancel = clock.setTimer(timeoutMs, () => resolve(null));
    promise.finally(cancel).then(resolve, reject);
  });
}
