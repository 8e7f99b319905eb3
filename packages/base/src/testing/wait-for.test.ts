import { expect, test } from '@jest/globals';
import { waitFor } from './wait-for.js';

test('returns the first value that is neither undefined nor false', async () => {
  const values = [undefined, false, 0, 1];
  expect(await waitFor(() => values.shift())).toBe(0);
  expect(await waitFor(() => Promise.resolve(values.shift()))).toBe(1);
});

test('names the condition when it times out', async () => {
  await expect(waitFor(() => false, 'a leader', 5)).rejects.toThrow('5 ms waiting for: a leader');
});

test('fails at once when the condition throws', async () => {
  await expect(waitFor(() => Promise.reject(new Error('broken')))).rejects.toThrow('broken');
});
