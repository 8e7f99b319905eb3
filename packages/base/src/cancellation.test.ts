import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from '@jest/globals';
import { SLICE_MS } from './scheduler.js';
import { SteppedLoop } from './testing/stepped-loop.js';
import { Cancellation } from './cancellation.js';

test('current listeners are notified of a cancellation once, in order', () => {
  const cancellation = new Cancellation();
  const notified: string[] = [];
  const left = () => void notified.push('left');
  cancellation.addEventListener('abort', () => notified.push(`aborted: ${cancellation.aborted}`));
  cancellation.addEventListener('abort', left);
  cancellation.addEventListener('abort', { handleEvent: () => notified.push('object') });
  cancellation.removeEventListener('abort', left);
  expect(cancellation.aborted).toBe(false);
  cancellation.abort();
  cancellation.addEventListener('abort', () => notified.push('late'));
  cancellation.abort();
  expect(notified).toEqual(['aborted: true', 'object']);
});

test('listeners removed from a long-lived signal are freed by the next minor collection', () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as (options?: { type: 'minor' }) => void;
  const oldBytes = (): number =>
    getHeapSpaceStatistics().find((space) => space.space_name === 'old_space')!.space_used_size;
  const newCall = (): { handleEvent(): void } => {
    const messages = new Array<number>(512).fill(0);
    return { handleEvent: () => void messages.pop() };
  };
  const cancellation = new Cancellation();
  cancellation.addEventListener('abort', newCall());
  collect();
  collect();
  const beforeBytes = oldBytes();
  // Allocates 20 MiB in total.
  for (let i = 1; i <= 160; i++) {
    const calls = Array.from({ length: 32 }, newCall);
    for (const call of calls) cancellation.addEventListener('abort', call);
    for (const call of calls) cancellation.removeEventListener('abort', call);
    if (i % 20 === 0) collect({ type: 'minor' });
  }
  expect(oldBytes() - beforeBytes).toBeLessThan(4 * 2 ** 20);
});

test('a cancellation in jobs does not notify a listener that was removed in between', () => {
  const loop = new SteppedLoop();
  const cancellation = new Cancellation();
  const notified: number[] = [];
  const listeners = Array.from({ length: 40 }, (_, i) => () => {
    notified.push(i);
    loop.nowMs += SLICE_MS / 16;
  });
  for (const listener of listeners) cancellation.addEventListener('abort', listener);
  cancellation.abortInJobs(loop.scheduler);
  expect([cancellation.aborted, notified.length]).toEqual([true, 16]);
  cancellation.removeEventListener('abort', listeners.pop()!);
  while (loop.endTurn());
  expect(notified).toEqual([...listeners.keys()]);
});
