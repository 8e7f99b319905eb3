import { Scheduler } from './scheduler.js';

declare const timeline: unique symbol;

/**
 * A time that users see, in Unix milliseconds: that of a machine's clock, or a converted {@link GroupMs}.
 * A plain number can be assigned to either type, but neither to the other.
 */
export type WallMs = number & { readonly [timeline]?: 'wall' };

/**
 * The time of one broker group, in Unix milliseconds. It is stored in the log and never jumps (ADR 0013).
 * `ClockCorrections` converts it where it enters or leaves the broker group (ADR 0104).
 */
export type GroupMs = number & { readonly [timeline]?: 'group' };

/** Cancels a timer; calling it again, or after the timer fired, does nothing. */
export type CancelTimer = () => void;

/**
 * An injectable clock. Protocol decisions use only `monotonicMs`; `wallMs` is for timestamps that
 * people and other systems read, and for delivery times. The simulator virtualizes both.
 *
 * `Clock` is the clock of a machine, `Clock<GroupMs>` that of a broker group, and `Clock<number>` either.
 */
export interface Clock<Time extends number = WallMs> {
  /** Milliseconds since some fixed point, never going back; fractions allowed. */
  monotonicMs(): number;
  /** Milliseconds since 1970-01-01T00:00:00Z, integer; may jump. */
  wallMs(): Time;
  /**
   * The total time that the machine was suspended, during which `monotonicMs` does not advance.
   * Undefined on platforms where `monotonicMs` keeps advancing or the time is unknown.
   */
  sleptMs?(): number;
  /** Counters of the process, which show whether it has waited for a disk or for a CPU. */
  resourceUsage?(): Pick<NodeJS.ResourceUsage, 'fsRead' | 'involuntaryContextSwitches'> | undefined;
  /** Calls `fire` once after at least `delayMs`. Does not keep a process alive by itself. */
  setTimer(delayMs: number, fire: () => void): CancelTimer;
  /** Divides the time of the event loop that this clock belongs to. See {@link schedulerOf}. */
  readonly scheduler?: Scheduler;
}

/** The part of a clock that work needs to share the event loop. */
export type SchedulingClock = Pick<Clock, 'monotonicMs' | 'setTimer' | 'scheduler'>;

const simulatedSchedulers = new WeakMap<SchedulingClock, Scheduler>();

/** A deterministic scheduler for a simulated clock. Its turns end with a timer of 0 ms. */
export function simulatedScheduler(clock: SchedulingClock, stepsPerSlice?: number): Scheduler {
  return new Scheduler({
    monotonicMs: () => clock.monotonicMs(),
    atTurnEnd: (run) => void clock.setTimer(0, run),
    afterJob: (run) => void Promise.resolve().then(run),
    stepsPerSlice,
  });
}

/** The scheduler of a clock. One that has none gets a {@link simulatedScheduler}. */
export function schedulerOf(clock: SchedulingClock): Scheduler {
  let scheduler = clock.scheduler ?? simulatedSchedulers.get(clock);
  if (scheduler === undefined)
    simulatedSchedulers.set(clock, (scheduler = simulatedScheduler(clock)));
  return scheduler;
}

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
