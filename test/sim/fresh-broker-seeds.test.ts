import { describe, expect, it } from '@jest/globals';
import { baseSeed, expectClean } from './runs.js';

const FRESH_SEEDS = 60;
const SEEDS_PER_TEST = 20;

describe(`fresh seeds from ${baseSeed} (repeat with RAFTMQ_SIM_SEED=${baseSeed})`, () => {
  const totals = { faults: 0, entries: 0, sent: 0, received: 0, remotingSent: 0, pulled: 0 };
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
      totals.remotingSent += result.remotingSends;
      totals.pulled += result.remotingDeliveries;
    }
  });

  it('the runs include enough faults and traffic', () => {
    expect(totals.faults).toBeGreaterThan(FRESH_SEEDS);
    expect(totals.entries).toBeGreaterThan(FRESH_SEEDS * 50);
    expect(totals.sent).toBeGreaterThan(FRESH_SEEDS * 20);
    expect(totals.received).toBeGreaterThan(FRESH_SEEDS * 40);
    expect(totals.remotingSent).toBeGreaterThan(FRESH_SEEDS * 5);
    expect(totals.pulled).toBeGreaterThan(FRESH_SEEDS * 5);
  });
});
