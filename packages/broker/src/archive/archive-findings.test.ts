import { expect, test } from '@jest/globals';
import { indexFindings } from './archive-findings.js';

test.each([
  [
    'fill a short disk',
    350,
    400,
    85,
    [{ code: 'archive-index-large', parameters: { percent: '35' } }],
  ],
  ['are on a disk with space', 350, 400, 60, []],
  ['are smaller than the local data', 350, 800, 85, []],
  ['are a small part of the disk', 50, 60, 85, []],
])('index parts that %s', (_, indexBytes, sizeBytes, usedPercent, expected) => {
  const settings = { retentionDiskPercent: 75, diskRefusePercent: 90 };
  const disk = { totalBytes: 1_000, usedPercent };
  expect([...indexFindings({ indexBytes, sizeBytes }, disk, settings)]).toMatchObject(expected);
});
