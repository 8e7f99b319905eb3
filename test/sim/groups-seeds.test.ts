import { describe, expect, it } from '@jest/globals';
import { expectClean, knownSeeds } from './runs.js';

describe('known seeds', () => {
  it.each(knownSeeds('groups-seeds.txt'))(
    'seed %i: %s',
    async (seed) => void (await expectClean('groups', seed, false)),
  );
});

describe('determinism', () => {
  it.each([1, 3])('seed %i is deterministic', async (seed) => {
    const first = await expectClean('groups', seed);
    const second = await expectClean('groups', seed);
    expect(second).toEqual(first);
  });
});
