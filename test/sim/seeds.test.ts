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
  [10, 'a follower with a slow link is excluded once, and sends go on'],
  [11, 'so is a follower with a slow disk'],
  [30, 'a follower whose link stalls again and again does not flap'],
  [31, 'saturating producers cost no copy'],
  [50, 'a leader that loses packets makes way for its follower'],
  [51, 'with ASYNC_FLUSH, a sole copy leads again after a power loss'],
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
