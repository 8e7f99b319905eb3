import { expect, test } from '@jest/globals';
import { ClockCorrections } from '@raftmq/protocol';
import { brokerAgePolicy } from './age-policy.js';

const HOUR_MS = 3_600_000;

/** The broker is corrected at hour 100 of its log, is down for an hour, and then runs for an hour. */
function cutoffHour(stepHours: number, ageHours: number): number {
  const groupMs = 100 * HOUR_MS;
  const offsetMs = stepHours * HOUR_MS;
  const corrections = ClockCorrections.NONE.with({ groupMs, wallMs: groupMs + offsetMs, index: 1 });
  let uptimeMs = 0;
  const nowMs = (): number => groupMs + HOUR_MS + uptimeMs;
  const policy = brokerAgePolicy({
    tables: { clock: { corrections }, archive: { catalog: { files: [{ fromMs: 0 }] } } },
    log: { lastStoreTimestampMs: groupMs },
    limits: { current: { retentionMs: HOUR_MS } },
    settings: { retentionHours: '' },
    clock: { wallMs: () => nowMs() + offsetMs, monotonicMs: () => uptimeMs },
    groupClock: { wallMs: nowMs, startOffsetMs: offsetMs },
  } as never);
  uptimeMs = HOUR_MS;
  return policy().cutoffMs(ageHours * HOUR_MS) / HOUR_MS;
}

test('a step forward does not age messages', () => {
  expect(cutoffHour(8, 72)).toBe(cutoffHour(0, 72));
});

test('after a step back, the hours that a wrong start has added to the log do not count', () => {
  expect(cutoffHour(-8, 72)).toBe(cutoffHour(0, 72) - 8);
});

test('messages from after a step back expire on time, and the downtime counts', () => {
  expect(cutoffHour(-8, 0.5)).toBe(101.5);
  expect(cutoffHour(-8, 1.5)).toBeGreaterThan(100);
});
