import { expect, it } from '@jest/globals';
import { baseSeed, expectClean, foundWithin } from './runs.js';

const FRESH_SEEDS = 16;

it(`replicas come and go in fresh seeds (repeat with RAFTMQ_SIM_SEED=${baseSeed})`, async () => {
  for (let seed = baseSeed; seed < baseSeed + FRESH_SEEDS; seed++)
    expect((await expectClean('replicas', seed)).replicaChanges).toBeGreaterThanOrEqual(10);
});

it('a seed is deterministic', async () => {
  expect(await expectClean('replicas', 1)).toEqual(await expectClean('replicas', 1));
});

it('admission-not-synced is found', async () => {
  expect(await foundWithin('replicas', 'admission-not-synced', 500)).not.toBeNull();
});
