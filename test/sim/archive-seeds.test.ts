import { expect, it } from '@jest/globals';
import { ARCHIVE_STEPS } from '@raftmq/simulator';
import { baseSeed, expectClean, uncoveredInArchive } from './runs.js';

const FRESH_SEEDS = 12;

it(`fresh seeds run every step of the archive (repeat with RAFTMQ_SIM_SEED=${baseSeed})`, async () => {
  const wanted = [
    ...ARCHIVE_STEPS,
    'archived read',
    'file rewritten',
    'file damaged',
    'object damaged',
    'log damaged',
    'promotion',
    'trim for disk',
  ];
  expect(await uncoveredInArchive(wanted, FRESH_SEEDS)).toEqual([]);
});

it('a seed of the archive repeats exactly', async () => {
  const { hash } = await expectClean('archive', 0);
  expect((await expectClean('archive', 0)).hash).toBe(hash);
});
