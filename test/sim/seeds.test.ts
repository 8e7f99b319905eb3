import { describe, expect, it } from '@jest/globals';
import { type Mutation } from '@raftmq/simulator';
import { expectClean, foundWithin, knownSeeds } from './runs.js';

describe('known seeds', () => {
  it.each(knownSeeds('seeds.txt'))(
    'seed %i: %s',
    async (seed) => void (await expectClean('raft', seed)),
  );
});

describe('determinism', () => {
  it.each([1, 3, 7, 11])('seed %i gives the same world twice', async (seed) => {
    const [first, second] = [await expectClean('raft', seed), await expectClean('raft', seed)];
    expect(second).toEqual(first);
    expect((await expectClean('raft', seed + 1)).hash).not.toBe(first.hash);
  });
});

describe('injected bugs', () => {
  /** Seeds that have to be enough, and where they begin: a little before the one that finds it today. */
  const bounds: readonly (readonly [Mutation, seedsMax: number, fromSeed: number])[] = [
    ['ack-before-sync', 3, 0],
    ['vote-not-synced', 3, 0],
    ['disk-errors-ignored', 10, 0],
    ['power-loss-ignored', 60, 0],
    ['log-always-restarted', 60, 30],
    ['copies-trusted', 60, 30],
    ['time-jumps', 10, 0],
    ['links-overfilled', 60, 0],
    ['commit-old-term', 1500, 240],
  ];
  it.each(bounds)('%s is found within %i seeds from %i', async (mutation, seedsMax, fromSeed) => {
    expect(await foundWithin('raft', mutation, seedsMax, fromSeed)).not.toBeNull();
  });
});
