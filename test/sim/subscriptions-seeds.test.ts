import { expect, it } from '@jest/globals';
import { expectClean } from './runs.js';

it('a deployment has overlaps, deferrals and a promotion that loses entries', async () => {
  let leastCount = 0;
  for (let seed = 0; seed < 40 && leastCount === 0; seed += 2) {
    const { overlaps, deferrals, promotions, losses } = await expectClean('deployments', seed);
    leastCount = Math.min(overlaps, deferrals, promotions, losses);
  }
  expect(leastCount).toBeGreaterThan(0);
});

it('seed 28: a heartbeat that a pause has delayed does not register a closed connection', async () => {
  await expectClean('subscriptions', 28);
});

it.each([
  ['subscriptions', 950_095],
  ['subscriptions', 1_102_791],
  ['subscriptions', 399_850_362_001],
  ['archive', 54],
  ['deployments', 63],
  ['deployments', 1_090_000],
  ['pairs', 1_102_683],
] as const)('%s seed %i, which failed once, is clean', async (workload, seed) => {
  await expectClean(workload, seed);
});
