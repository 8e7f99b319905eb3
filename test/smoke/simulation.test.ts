/* A short simulation. test/sim has the known seeds, fresh seeds and the injected bugs. */
import { expect, test } from '@jest/globals';
import { expectClean } from '../sim/runs.js';

test.each([
  ['raft', 1],
  ['broker', 15],
  ['groups', 1],
  ['pairs', 1],
] as const)('the %s workload keeps every invariant with seed %i', async (workload, seed) => {
  const { faultsInjected, entriesCommitted } = await expectClean(workload, seed);
  expect(faultsInjected).toBeGreaterThan(0);
  expect(entriesCommitted).toBeGreaterThan(0);
});
