import { describe, expect, it } from '@jest/globals';
import { expectClean, knownSeeds } from './runs.js';

describe('known seeds', () => {
  it.each(knownSeeds('seeds.txt'))(
    'seed %i: %s',
    async (seed) => void (await expectClean('raft', seed)),
  );
});

it.each([
  [20, 'a deposed leader acknowledges an entry that its successor has committed alone'],
  [25, 'two unverified logs elect a leader before the witness is admitted'],
  [4, 'a pair gets a witness, and then replaces a replica and the witness'],
  [4200455, 'a new witness waits for a follower that is slower than the producers'],
  [4200929, 'the producers are faster than a follower that catches up'],
  [4201098, 'the sole copy has a torn write, and the other replica is lost'],
  [4210137, 'an entry that only one replica has is damaged before the witness joins'],
])('seed %i with a witness: %s', async (seed) => void (await expectClean('witness', seed)));

describe('determinism', () => {
  it.each([1, 3, 7, 11])('seed %i is deterministic', async (seed) => {
    const first = await expectClean('raft', seed);
    const second = await expectClean('raft', seed);
    expect(second).toEqual(first);
    expect((await expectClean('raft', seed + 1)).hash).not.toBe(first.hash);
  });
});
