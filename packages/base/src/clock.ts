import { uptime } from 'node:os';

/** Cancels a timer; calling it again, or after the timer fired, does nothing. */
export type CancelTimer = () => void;

/**
 * Time as an input. Protocol decisions use `monotonicMs` only; `wallMs` is for stamps that people and other
 * systems read, and for due times. In the simulator both are virtual.
 */
export interface Clock {
  /** Milliseconds since some fixed point, never going back; fractions allowed. */
  monotonicMs(): number;
  /** Milliseconds since 1970-01-01T00:00:00Z, integer; may jump. */
  wallMs(): number;
  /**
   * How long the machine has slept, from some fixed point on: `monotonicMs` stands still meanwhile. Left out where that goes
   * on, or nobody knows.
   */
  sleptMs?(): number;
  /** Calls `fire` once after at least `delayMs`. Does not keep a process alive by itself. */
  setTimer(delayMs: number, fire: () => void): CancelTimer;
}

/** The clock of this machine. */
export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  ...(process.platform === 'linux' ? { sleptMs: () => uptime() * 1_000 - performance.now() } : {}),
  setTimer(delayMs, fire) {
    // Node.js looks at no socket as long as some timer is due: long work that pauses so briefly would let nobody else in.
    let immediate: NodeJS.Immediate | undefined;
    const timer = setTimeout(delayMs > 1 ? fire : () => (immediate = setImmediate(fire)), delayMs);
    timer.unref();
    return () => {
      clearTimeout(timer);
      clearImmediate(immediate);
    };
  },
};
