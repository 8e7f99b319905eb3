import { describe, expect, it } from '@jest/globals';
import { type Mutation } from '@raftmq/simulator';
import { expectClean, foundWithin, knownSeeds } from './runs.js';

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

describe('injected bugs', () => {
  /** Seeds from 0 on that have to be enough. */
  const bounds: readonly (readonly [Mutation, number])[] = [
    ['names-taken-again', 20],
    ['deletions-unheard', 10],
    ['placement-on-live-leaders', 20],
    ['new-owner-too-early', 30],
    ['placement-unchecked', 30],
    ['decommissioned-too-soon', 30],
  ];
  it.each(bounds)('%s is found within %i seeds', async (mutation, seedsMax) => {
    expect(await foundWithin('groups', mutation, seedsMax)).not.toBeNull();
  });
});
