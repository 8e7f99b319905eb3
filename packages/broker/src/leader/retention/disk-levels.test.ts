import { expect, test } from '@jest/globals';
import { spareLogPercent } from './disk-levels.js';

test.each([
  ['where consumed messages are trimmed', 70, 100, 70],
  ['before any sends are refused', 89, 100, 80],
  ['last, if it is too small to matter', 70, 1, 80],
])('spare log is deleted %s', (_, retentionDiskPercent, logBytes, percent) => {
  const settings = { retentionDiskPercent, diskRefusePercent: 90 };
  expect(spareLogPercent(settings, logBytes, 1_000)).toBe(percent);
});
