import { expect, test } from '@jest/globals';
import { SyncReadBudget } from './sync-read-budget.js';

/** Runs `turns` turns of the event loop. Each reads while it may, and then waits for `idleMs`. */
function blockedMsByTurn(readMs: number, turns: number, idleMs: number): number[] {
  let nowMs = 0;
  const timers: (() => void)[] = [];
  const budget = new SyncReadBudget({
    monotonicMs: () => nowMs,
    setTimer: (_, fire) => (timers.push(fire), () => undefined),
  });
  return Array.from({ length: turns }, () => {
    const fromMs = nowMs;
    for (let atMs = budget.begin(1024); atMs !== null; atMs = budget.begin(1024)) {
      nowMs += readMs;
      budget.end(atMs, 1024);
    }
    const blockedMs = nowMs - fromMs;
    nowMs += idleMs;
    for (const fire of timers.splice(0)) fire();
    return blockedMs;
  });
}

test('reads from the page cache take 10 ms of each turn at most', () => {
  expect(blockedMsByTurn(1 / 256, 3, 0)).toEqual([10, 10, 10]);
});

test.each([0.125, 1, 8, 100])('misses of %s ms take a third of the time', (readMs) => {
  const turns = blockedMsByTurn(readMs, 10_000, 1);
  const blockedMs = turns.reduce((total, one) => total + one);
  expect(Math.max(...turns)).toBeLessThan(10 + readMs);
  expect(blockedMs / (blockedMs + turns.length)).toBeCloseTo(1 / 3, 1);
});

test('a large read never blocks', () => {
  const budget = new SyncReadBudget({ monotonicMs: () => 0, setTimer: () => () => undefined });
  expect([budget.begin(256 * 1024), budget.begin(256 * 1024 + 1)]).toEqual([0, null]);
});

test.each([
  ['was preempted', { disk: 0, cpu: 1 }, true],
  ['was preempted, and waited for a device', { disk: 8, cpu: 1 }, false],
  ['waited for a file system that counts no reads', { disk: 0, cpu: 0 }, false],
])('after a slow read that %s', (_, waits, mayBlock) => {
  let nowMs = 0;
  let reads = 0;
  const budget = new SyncReadBudget({
    monotonicMs: () => nowMs,
    setTimer: () => () => undefined,
    resourceUsage: () => ({
      fsRead: reads * waits.disk,
      involuntaryContextSwitches: reads * waits.cpu,
    }),
  });
  for (const tookMs of [1, 50]) {
    const startedMs = budget.begin(1024)!;
    nowMs += tookMs;
    reads++;
    budget.end(startedMs, 1024);
  }
  expect(budget.begin(1024) !== null).toBe(mayBlock);
});
