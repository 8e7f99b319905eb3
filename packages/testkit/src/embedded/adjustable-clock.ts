import { type CancelTimer, type Clock, systemScheduler } from '@raftmq/base';

/** Group time slews toward the wall clock at this rate (`docs/internals/adr/0013-group-time.md`). */
const SLEW = 0.001;

interface Timer {
  readonly dueMs: number;
  readonly fire: () => void;
  handle: NodeJS.Timeout | undefined;
}

/**
 * The system clock with a monotonic time that can be advanced. The wall-clock time is unchanged;
 * the broker derives its group time from the monotonic time.
 */
export class AdjustableClock implements Clock {
  /** The default scheduler yields with timers, which would let the process exit during a start. */
  readonly scheduler = systemScheduler;
  #aheadMs = 0;
  readonly #timers = new Set<Timer>();

  monotonicMs(): number {
    return performance.now() + this.#aheadMs;
  }

  wallMs(): number {
    return Date.now();
  }

  setTimer(delayMs: number, fire: () => void): CancelTimer {
    const timer: Timer = { dueMs: this.monotonicMs() + delayMs, fire, handle: undefined };
    this.#timers.add(timer);
    this.#arm(timer);
    return () => {
      this.#timers.delete(timer);
      clearTimeout(timer.handle);
    };
  }

  /** Advances the time. Timers that become due fire on the next turn of the event loop. */
  turnForward(ms: number): void {
    this.#aheadMs += ms / (1 - SLEW) + 1;
    for (const timer of this.#timers) {
      clearTimeout(timer.handle);
      this.#arm(timer);
    }
  }

  #arm(timer: Timer): void {
    const fire = (): void => {
      if (this.#timers.delete(timer)) timer.fire();
    };
    timer.handle = setTimeout(fire, Math.max(0, timer.dueMs - this.monotonicMs())).unref();
  }
}
