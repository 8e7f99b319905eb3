import { expect, test } from '@jest/globals';
import { RetentionGuard } from './retention-guard.js';

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const LOG_END_MS = 1_000 * DAY_MS;

/** Starts with group time a year ahead of the log. Tells whether the last entry is a day old. */
function start(): (uptimeMs: number, machineAheadMs: number) => boolean {
  const now = { uptimeMs: 0, wallMs: 0 };
  const clock = { monotonicMs: () => now.uptimeMs, wallMs: () => now.wallMs };
  const guard = new RetentionGuard(LOG_END_MS, clock);
  return (uptimeMs, machineAheadMs) => {
    Object.assign(now, { uptimeMs, wallMs: LOG_END_MS + uptimeMs + machineAheadMs });
    const { cutoffMs, activeTimeMs } = guard.read(LOG_END_MS + 365 * DAY_MS + uptimeMs);
    expect(activeTimeMs).toBe(LOG_END_MS + uptimeMs);
    expect(cutoffMs(DAY_MS)).toBeGreaterThanOrEqual(LOG_END_MS - DAY_MS);
    return LOG_END_MS < cutoffMs(DAY_MS);
  };
}

test('downtime counts after five minutes', () => {
  const isExpired = start();
  expect([0, 4, 5].map((n) => isExpired(n * MINUTE_MS, 365 * DAY_MS))).toEqual([
    false,
    false,
    true,
  ]);
});

test('a clock that is corrected in time, or that jumps later, expires nothing early', () => {
  const isExpired = start();
  expect([isExpired(0, 365 * DAY_MS), isExpired(MINUTE_MS, 0)]).toEqual([false, false]);
  expect([isExpired(DAY_MS, 365 * DAY_MS), isExpired(DAY_MS + 1, 0)]).toEqual([false, true]);
});
