import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { blocksOf, objectsOf, spreadDamage } from './archive-files.js';
import { corrupt } from './corruption.js';

const DATA_PART = readFileSync(
  join(__dirname, '../../../packages/broker-store/src/archive/testing/zstd/file-1.data'),
);

test.each([2, 3])('each of %d copies is damaged, and each block is intact in one', (count) => {
  const blocks = blocksOf(DATA_PART);
  for (let seed = 0; seed < 100; seed++) {
    const random = createPrng(seed);
    const copies = spreadDamage(blocks, count, random)!.map((ranges) => {
      const copy = Buffer.from(DATA_PART);
      for (const range of ranges) corrupt(copy, range, random);
      return copy;
    });
    expect(copies.filter((copy) => copy.equals(DATA_PART))).toEqual([]);
    const intact = blocks.map(
      ({ from, end }) =>
        copies.filter((copy) => copy.compare(DATA_PART, from, end, from, end) === 0).length,
    );
    expect(intact.filter((one) => one !== count)).toEqual(Array(count).fill(1));
  }
});

test('a file with another layout is refused', () => {
  expect(() => blocksOf(DATA_PART.subarray(1))).toThrow('has no block');
  expect(() => blocksOf(DATA_PART.subarray(0, -1))).toThrow('has no block');
});

test('a bit is flipped where zeros would change nothing', () => {
  const bytes = Buffer.alloc(100);
  corrupt(bytes, { from: 0, end: 100 }, createPrng(1), 'zero');
  expect(bytes.filter((byte) => byte !== 0)).toHaveLength(1);
});

test('the objects of a file exclude those of a file with a longer name', () => {
  const keys = ['a/f-1-x.data', 'a/f-1-x.index', 'a/f-12-y.data'];
  expect(objectsOf(keys, 'f-1', 'data')).toEqual(['a/f-1-x.data']);
});
