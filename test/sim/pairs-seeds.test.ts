import { expect, it } from '@jest/globals';
import { baseSeed, expectClean } from './runs.js';

const FRESH_SEEDS = 16;

it(`pairs and follower reads hold in fresh seeds (repeat with RAFTMQ_SIM_SEED=${baseSeed})`, async () => {
  let changes = 0;
  for (let seed = baseSeed; seed < baseSeed + FRESH_SEEDS; seed++)
    changes += (await expectClean('pairs', seed)).replicaChanges;
  expect(changes).toBeGreaterThan(FRESH_SEEDS);
});

it('seed 104: a promotion fails before it is stored, and the master continues', async () => {
  await expectClean('pairs', 104);
});

it('seed 195: the checker does not mistake the opening of a queue for a reset', async () => {
  await expectClean('pairs', 195);
});

it('seed 429389843: send-backs end although one entry is replicated per round trip', async () => {
  await expectClean('pairs', 429389843);
});

it('a seed is deterministic', async () => {
  expect(await expectClean('pairs', 1)).toEqual(await expectClean('pairs', 1));
});
