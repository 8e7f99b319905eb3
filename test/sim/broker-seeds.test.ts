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

it.each([
  [1, ['changed', 'deliveries', 'returnedMessages', 'deleted']],
  [17, ['returnedRetries', 'returnedDeadLetters']],
  [22, ['undone']],
] as const)('seed %i runs a release with a lane: %j', async (seed, counts) => {
  const { lanes } = await expectClean('lanes', seed);
  for (const name of ['opened', 'closed', ...counts] as const)
    expect(lanes[name]).toBeGreaterThan(0);
});

it.each([
  [19, 'a broker group that learns of a lane after its close gives the canary no offsets'],
  [930122, 'the first offsets of a group do not count as a reset after a close'],
  [931373, 'a leader proposes its deferred commits before it stops'],
])('seed %i of the lanes workload: %s', async (seed) => void (await expectClean('lanes', seed)));

it('two broker groups share a lane', async () => {
  const { lanes } = await expectClean('groups', 2, true);
  expect(Math.min(lanes.closed, lanes.deliveries)).toBeGreaterThan(0);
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
