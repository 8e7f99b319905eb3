import { describe, expect, it } from '@jest/globals';
import { expectClean, knownSeeds } from './runs.js';

describe('known seeds', () => {
  it.each(knownSeeds('broker-seeds.txt'))(
    'seed %i: %s',
    async (seed) => void (await expectClean('broker', seed, false)),
  );
});

describe('known seeds with remoting clients', () => {
  it.each(knownSeeds('remoting-seeds.txt'))(
    'seed %i: %s',
    async (seed) => void (await expectClean('broker', seed, true)),
  );
});

it('a lane is changed and closed, and returns messages, retries and dead letters', async () => {
  const { lanes } = await expectClean('broker', 25, true);
  expect(Math.min(...Object.values(lanes))).toBeGreaterThan(0);
});

describe('determinism', () => {
  it('a seed with remoting clients is deterministic', async () => {
    const first = await expectClean('broker', 15, true);
    expect(first.remotingSends).toBeGreaterThan(0);
    expect(first.remotingDeliveries).toBeGreaterThan(0);
    expect(await expectClean('broker', 15, true)).toEqual(first);
  });

  it.each([1, 3, 7, 11])('seed %i is deterministic', async (seed) => {
    const first = await expectClean('broker', seed);
    const second = await expectClean('broker', seed);
    expect(second).toEqual(first);
    expect((await expectClean('broker', seed + 1)).hash).not.toBe(first.hash);
  });
});
