import { expect, test } from '@jest/globals';
import { formatDuration, parseDurationMs } from './duration.js';

test.each([
  ['500ms', 500],
  ['0.5ms', 0.5],
  ['30s', 30_000],
  ['30 s', 30_000],
  ['1.5m', 90_000],
  ['1.1h', 3_960_000],
  ['7d', 604_800_000],
])('%s is %d ms', (text, ms) => expect(parseDurationMs(text)).toBe(ms));

test.each(['', 's', '5', '-5s', '5S', '5w', '1e3s', '1h30m', '.5s', '5s '])(
  '"%s" is not a duration',
  (text) => expect(parseDurationMs(text)).toBeNull(),
);

test('the default unit applies only to a number without a unit', () => {
  expect(parseDurationMs('5', 's')).toBe(5000);
  expect(parseDurationMs('5ms', 's')).toBe(5);
  expect(parseDurationMs('', 's')).toBeNull();
});

test('a duration is formatted in the largest unit that fits', () => {
  expect([0, 450, 1500, 259_200_000].map(formatDuration)).toEqual(['0ms', '450ms', '1.5s', '3d']);
});
