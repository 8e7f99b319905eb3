import { describe, expect, it } from '@jest/globals';
import { type Mutation } from '@raftmq/simulator';
import { baseSeed, expectClean, foundWithin, knownSeeds } from './runs.js';

const FRESH_SEEDS = 60;
const SEEDS_PER_TEST = 10;

describe(`fresh seeds from ${baseSeed} (repeat with RAFTMQ_SIM_SEED=${baseSeed})`, () => {
  const froms = Array.from(
    { length: FRESH_SEEDS / SEEDS_PER_TEST },
    (_, i) => baseSeed + i * SEEDS_PER_TEST,
  );
  it.each(froms)('seeds from %i hold every invariant', async (from) => {
    let received = 0;
    for (let seed = from; seed < from + SEEDS_PER_TEST; seed++)
      received += (await expectClean('groups', seed)).readsServed;
    expect(received).toBeGreaterThan(SEEDS_PER_TEST);
  });
});

describe('known seeds', () => {
  it.each(knownSeeds('groups-seeds.txt'))(
    'seed %i: %s',
    async (seed) => void (await expectClean('groups', seed)),
  );
});

describe('determinism', () => {
  it.each([1, 3])('seed %i gives the same world twice', async (seed) => {
    const [first, second] = [await expectClean('groups', seed), await expectClean('groups', seed)];
    expect(second).toEqual(first);
  });
});

describe('planted bugs', () => {
  /** Seeds from 0 on that have to be enough. */
  const bounds: readonly (readonly [Mutation, number])[] = [
    ['names-taken-again', 20],
    ['deletions-unheard', 10],
    ['homes-where-leaders-are', 20],
    ['new-home-hasty', 30],
    ['homes-unchecked', 30],
    ['retired-too-soon', 30],
  ];
  it.each(bounds)('%s is found within %i seeds', async (mutation, seedsMax) => {
    expect(await foundWithin('groups', mutation, seedsMax)).not.toBeNull();
  });
});
