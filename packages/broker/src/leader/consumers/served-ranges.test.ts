import { expect, test } from '@jest/globals';
import { ServedRanges } from './served-ranges.js';

const servedBelow = (ranges: ServedRanges, end: number): number[] =>
  Array.from({ length: end }, (_, offset) => offset).filter((offset) => ranges.has(offset));

test('pulls in any order leave the gaps between them unserved', () => {
  const ranges = new ServedRanges();
  ranges.add(8, 9);
  ranges.add(1, 2);
  ranges.add(4, 6);
  expect(servedBelow(ranges, 10)).toEqual([1, 4, 5, 8]);
  ranges.add(2, 5);
  expect(servedBelow(ranges, 10)).toEqual([1, 2, 3, 4, 5, 8]);
});

test('adjacent pulls count as one range, and the lowest range is dropped at the limit', () => {
  const ranges = new ServedRanges();
  for (let offset = 0; offset < 100; offset++) ranges.add(offset, offset + 1);
  for (let i = 1; i < 16; i++) ranges.add(200 * i, 200 * i + 1);
  expect(ranges.has(0)).toBe(true);
  ranges.add(150, 151);
  expect(servedBelow(ranges, 201)).toEqual([150, 200]);
});
