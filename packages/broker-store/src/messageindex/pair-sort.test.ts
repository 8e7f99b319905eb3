import { expect, test } from '@jest/globals';
import { atOnce, createPrng, type Prng } from '@raftmq/base';
import { PAIR_WORDS, sortedPairs } from './pair-sort.js';

type Hash = readonly [high: number, low: number];

const word = (random: Prng): number => random.integer(0, 2 ** 32 - 1);

test.each<[string, number, (random: Prng) => Hash]>([
  ['no pairs', 0, () => [0, 0]],
  ['a few random hashes', 50, (random) => [word(random), word(random)]],
  ['many random hashes', 20_000, (random) => [word(random), word(random)]],
  ['one hash', 9_000, () => [2 ** 31, 7]],
  ['hashes that differ in the last bit', 9_000, (random) => [5, random.integer(0, 1)]],
  ['equal upper halves', 3_000, (random) => [2 ** 32 - 1, word(random)]],
  [
    'hashes with two values of each byte',
    9_000,
    (random) => [(word(random) & 0x80010180) >>> 0, (word(random) & 0x80800101) >>> 0],
  ],
])('sorts by hash and keeps the order of equal hashes: %s', (_, count, hashOf) => {
  const random = createPrng(count);
  const pairs = Array.from({ length: count }, (_, i) => [...hashOf(random), i] as const);
  const words = Uint32Array.from(pairs.flat());
  const sorted = atOnce(sortedPairs(words));
  expect(words.join()).toBe(pairs.join());
  expect(sorted).toHaveLength(count * PAIR_WORDS);
  expect(sorted.join()).toBe(pairs.sort((a, b) => a[0] - b[0] || a[1] - b[1]).join());
});
