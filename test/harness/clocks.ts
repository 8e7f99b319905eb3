/* Clocks for `inject`, with which a test skips a long wait of an in-process node. */
import { systemClock, type Clock } from '@raftmq/base';

export { AdjustableClock } from '../../packages/testkit/src/embedded/adjustable-clock.js';

/**
 * The system clock plus `aheadMs`. Unlike `AdjustableClock`, it also shifts the wall-clock time, and
 * fires no timer early.
 */
export function shiftedClock(): Clock & { aheadMs: number } {
  const clock = {
    ...systemClock,
    aheadMs: 0,
    wallMs: (): number => systemClock.wallMs() + clock.aheadMs,
    monotonicMs: (): number => systemClock.monotonicMs() + clock.aheadMs,
  };
  return clock;
}

/**
 * The clock of a machine that was suspended for `suspendedMs`. Delays and leases end, but the
 * monotonic time does not move, so no replica or client times out.
 */
export function suspendedClock(): Clock & { suspendedMs: number } {
  const clock = {
    ...systemClock,
    suspendedMs: 0,
    wallMs: (): number => systemClock.wallMs() + clock.suspendedMs,
    sleptMs: (): number => clock.suspendedMs,
  };
  return clock;
}
