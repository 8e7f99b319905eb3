import { describe, expect, it } from '@jest/globals';
import { type Mutation } from '@raftmq/simulator';
import { expectClean, foundWithin, knownSeeds } from './runs.js';

describe('known seeds', () => {
  it.each(knownSeeds('broker-seeds.txt'))(
    'seed %i: %s',
    async (seed) => void (await expectClean('broker', seed)),
  );
});

describe('determinism', () => {
  it.each([1, 3, 7, 11])('seed %i gives the same world twice', async (seed) => {
    const [first, second] = [await expectClean('broker', seed), await expectClean('broker', seed)];
    expect(second).toEqual(first);
    expect((await expectClean('broker', seed + 1)).hash).not.toBe(first.hash);
  });
});

describe('injected bugs', () => {
  /** Seeds from 0 on that have to be enough. */
  const bounds: readonly (readonly [Mutation, number])[] = [
    ['ack-any-lease', 10],
    ['progress-not-saved', 10],
    ['fired-timers-kept', 20],
    ['attempts-forgotten', 40],
    ['sends-forgotten', 20],
    ['renewals-ignored', 60],
    ['deleted-topics-kept', 100],
    ['subscriptions-not-saved', 20],
    ['filling-forgotten', 60],
    ['outcomes-not-saved', 200],
  ];
  it.each(bounds)('%s is found within %i seeds', async (mutation, seedsMax) => {
    expect(await foundWithin('broker', mutation, seedsMax)).not.toBeNull();
  });
});
