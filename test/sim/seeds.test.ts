import { describe, expect, it } from '@jest/globals';
import { expectClean, knownSeeds } from './runs.js';

describe('known seeds', () => {
  it.each(knownSeeds('seeds.txt'))(
    'seed %i: %s',
    async (seed) => void (await expectClean('raft', seed)),
  );
});

describe('determinism', () => {
  it.each([1, 3, 7, 11])('seed %i is deterministic', async (seed) => {
    const first = await expectClean('raft', seed);
    const second = await expectClean('raft', seed);
    expect(second).toEqual(first);
    expect((await expectClean('raft', seed + 1)).hash).not.toBe(first.hash);
  });
});
