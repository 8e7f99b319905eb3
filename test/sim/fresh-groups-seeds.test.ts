import { describe, expect, it } from '@jest/globals';
import { baseSeed, expectClean } from './runs.js';

const FRESH_SEEDS = 20;
const SEEDS_PER_TEST = 10;

describe(`fresh seeds from ${baseSeed} (repeat with RAFTMQ_SIM_SEED=${baseSeed})`, () => {
  const froms = Array.from(
    { length: FRESH_SEEDS / SEEDS_PER_TEST },
    (_, i) => baseSeed + i * SEEDS_PER_TEST,
  );
  it.each(froms)('seeds from %i hold every invariant', async (from) => {
    let received = 0;
    for (let seed = from; seed < from + SEEDS_PER_TEST; seed++)
      received += (await expectClean('groups', seed)).readsServed;
    expect(received).toBeGreaterThan(SEEDS_PER_TEST);
  });
});
