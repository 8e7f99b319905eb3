import { expect } from '@jest/globals';
import { systemClock, type Clock } from '@raftmq/base';

export const HOUR_MS = 3_600_000;
export const TOLERANCE_MS = HOUR_MS / 6;

/** A machine's clock that is wrong until `errorMs` is set to 0. */
export function wrongClock(hours: number): Clock & { errorMs: number } {
  const clock: Clock & { errorMs: number } = {
    errorMs: hours * HOUR_MS,
    monotonicMs: () => systemClock.monotonicMs(),
    setTimer: (delayMs, fire) => systemClock.setTimer(delayMs, fire),
    wallMs: () => systemClock.wallMs() + clock.errorMs,
  };
  return clock;
}

export function expectHoursFromNow(timeMs: number | null | undefined, hours: number): void {
  expect(((timeMs ?? NaN) - Date.now()) / HOUR_MS).toBeCloseTo(hours, 0.5);
}
