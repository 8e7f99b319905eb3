import { describe, expect, it } from '@jest/globals';
import { baseSeed, expectClean } from './runs.js';

const FRESH_SEEDS = 100;
const SEEDS_PER_TEST = 20;

describe(`fresh seeds from ${baseSeed} (repeat with RAFTMQ_SIM_SEED=${baseSeed})`, () => {
  const totals = { faults: 0, entries: 0, acked: 0, reads: 0 };
  const froms = Array.from(
    { length: FRESH_SEEDS / SEEDS_PER_TEST },
    (_, i) => baseSeed + i * SEEDS_PER_TEST,
  );
  it.each(froms)('seeds from %i hold every invariant', async (from) => {
    for (let seed = from; seed < from + SEEDS_PER_TEST; seed++) {
      const result = await expectClean('raft', seed);
      totals.faults += result.faultsInjected;
      totals.entries += result.entriesCommitted;
      totals.acked += result.valuesAcked;
      totals.reads += result.readsServed;
    }
  });

  it('the runs include enough faults and traffic', () => {
    expect(totals.faults).toBeGreaterThan(FRESH_SEEDS);
    expect(totals.entries).toBeGreaterThan(FRESH_SEEDS * 20);
    expect(totals.acked).toBeGreaterThan(FRESH_SEEDS * 20);
    expect(totals.reads).toBeGreaterThan(FRESH_SEEDS);
  });
});
