import { expect, it } from '@jest/globals';
import { expectClean } from './runs.js';

it('seed 104: a promotion fails before it is stored, and the master continues', async () => {
  await expectClean('pairs', 104);
});

it('seed 195: the checker does not mistake the opening of a queue for a reset', async () => {
  await expectClean('pairs', 195);
});

it('seed 429389843: send-backs end although the network is slow and the clients time out early', async () => {
  await expectClean('pairs', 429389843);
});

it('a seed is deterministic', async () => {
  expect(await expectClean('pairs', 1)).toEqual(await expectClean('pairs', 1));
});
