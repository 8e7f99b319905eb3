import { setImmediate } from 'node:timers/promises';
import { expect, jest, test } from '@jest/globals';
import { nextSlice } from './next-slice.js';

test('concurrent tasks share the budget of a turn, and run in rotation', async () => {
  let nowMs = 0;
  const now = jest.spyOn(performance, 'now').mockImplementation(() => nowMs);
  const turns = [''];
  const tasks = [...'abcde'].map(async (name) => {
    for (let slice = 0; slice < 2; slice++) {
      await nextSlice();
      nowMs += 4;
      turns.push(turns.pop() + name);
    }
  });
  while (nowMs < 40) turns.push(await setImmediate(''));
  await Promise.all(tasks);
  now.mockRestore();
  expect(turns).toEqual(['abc', 'dea', 'bcd', 'e', '']);
});
