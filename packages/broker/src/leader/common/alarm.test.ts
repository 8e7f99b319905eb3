import { expect, test } from '@jest/globals';
import { type DueItem } from '../../state/common/due-queue.js';
import { ManualClock } from '../../testing/single-node.js';
import { Alarm } from './alarm.js';

test('many items that are due at once fire in small batches, without the usual interval', async () => {
  const clock = new ManualClock();
  const dueMs = clock.monotonicMs() + 100;
  const firedAt = new Map<number, number>();
  const alarm = new Alarm<DueItem>(clock, (item) => {
    const nowMs = clock.monotonicMs();
    firedAt.set(nowMs - dueMs, (firedAt.get(nowMs - dueMs) ?? 0) + 1);
    alarm.set(item, nowMs + 10_000);
  });
  for (let i = 0; i < 40; i++) alarm.set({ dueMs: 0, heapIndex: -1 }, dueMs);
  await clock.advance(1_000);
  expect(Object.fromEntries(firedAt)).toEqual({ 0: 16, 1: 16, 2: 8 });
});
