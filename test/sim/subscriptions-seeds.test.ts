import { it } from '@jest/globals';
import { baseSeed, expectClean } from './runs.js';

it(`changing subscriptions skip nothing in fresh seeds (repeat with RAFTMQ_SIM_SEED=${baseSeed})`, async () => {
  for (const seed of [baseSeed, baseSeed + 1]) await expectClean('subscriptions', seed);
});
