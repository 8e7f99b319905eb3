import { describe, expect, it } from '@jest/globals';
import { type Mutation } from '@raftmq/simulator';
import { baseSeed, expectClean, foundWithin, knownSeeds } from './runs.js';

const FRESH_SEEDS = 200;
const SEEDS_PER_TEST = 20;

describe(`fresh seeds from ${baseSeed} (repeat with RAFTMQ_SIM_SEED=${baseSeed})`, () => {
  const totals = { faults: 0, entries: 0, sent: 0, received: 0 };
  const froms = Array.from(
    { length: FRESH_SEEDS / SEEDS_PER_TEST },
    (_, i) => baseSeed + i * SEEDS_PER_TEST,
  );
  it.each(froms)('seeds from %i hold every invariant', async (from) => {
    for (let seed = from; seed < from + SEEDS_PER_TEST; seed++) {
      const result = await expectClean('broker', seed);
      totals.faults += result.faultsInjected;
      totals.entries += result.entriesCommitted;
      totals.sent += result.valuesAcked;
      totals.received += result.readsServed;
    }
  });

  it('really did something', () => {
    expect(totals.faults).toBeGreaterThan(FRESH_SEEDS);
    expect(totals.entries).toBeGreaterThan(FRESH_SEEDS * 50);
    expect(totals.sent).toBeGreaterThan(FRESH_SEEDS * 20);
    expect(totals.received).toBeGreaterThan(FRESH_SEEDS * 40);
  });
});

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

describe('planted bugs', () => {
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
