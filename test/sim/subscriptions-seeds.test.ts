import { it } from '@jest/globals';
import { baseSeed, expectClean } from './runs.js';

it(`changing subscriptions skip nothing in fresh seeds (repeat with RAFTMQ_SIM_SEED=${baseSeed})`, async () => {
  for (const seed of [baseSeed, baseSeed + 1]) await expectClean('subscriptions', seed);
});

it('seed 28: a heartbeat that a pause has delayed does not register a closed connection', async () => {
  await expectClean('subscriptions', 28);
});
