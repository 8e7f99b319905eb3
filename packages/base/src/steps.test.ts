import { expect, test } from '@jest/globals';
import { SLICE_MS } from './scheduler.js';
import { Slicer } from './steps.js';
import { SteppedLoop } from './testing/stepped-loop.js';

test.each([
  ['its time is used up', SLICE_MS / 4, 4],
  ['it has taken 1,024 steps on a paused clock', 0, 1_024],
])('a slice ends when %s, and the next one is a job of its class', async (_, costMs, count) => {
  const loop = new SteppedLoop();
  const { scheduler } = loop;
  const clock = { monotonicMs: () => loop.nowMs, setTimer: () => () => undefined, scheduler };
  let visited = 0;
  const done = new Slicer(clock, 'clients').each(new Array<null>(2 * count - 1), () => {
    visited++;
    loop.nowMs += costMs;
  });
  expect([visited, scheduler.statistics('clients').waitingJobs]).toEqual([count, 1]);
  loop.endTurn();
  await done;
  expect(visited).toBe(2 * count - 1);
});

test('an item that is removed during a pause is not visited', async () => {
  const loop = new SteppedLoop();
  const clock = {
    monotonicMs: () => loop.nowMs,
    setTimer: () => () => undefined,
    scheduler: loop.scheduler,
  };
  const items = new Set([1, 2, 3]);
  const visited: number[] = [];
  const done = new Slicer(clock).each(items, (item) => {
    visited.push(item);
    if (item === 1) loop.nowMs += SLICE_MS;
  });
  items.delete(2);
  loop.endTurn();
  await done;
  expect(visited).toEqual([1, 3]);
});
