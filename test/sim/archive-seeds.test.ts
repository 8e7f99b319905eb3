import { expect, it } from '@jest/globals';
import { ARCHIVE_STEPS } from '@raftmq/simulator';
import { expectClean, uncoveredInArchive } from './runs.js';

const SEEDS = 12;

it('known seeds run every step and every fault of the archive on all topologies', async () => {
  const faults = ['file damaged', 'object damaged', 'log damaged', 'promotion', 'trim for disk'];
  const wanted = [...ARCHIVE_STEPS, 'archived read', 'file rewritten', ...faults];
  expect(await uncoveredInArchive(wanted, SEEDS, 11)).toEqual([]);
});

it.each([5008, 5472])('seed %i: a replica with a damaged index is not complete', async (seed) => {
  await expectClean('archive', seed);
});

it('a damaged block that was read ahead is read again', async () => {
  await expectClean('archive', 6255);
});

it('the only voter passes damage whose file only a later entry lists', async () => {
  await expectClean('archive', 720929);
});

it('a power loss during a promotion takes only unconfirmed entries', async () => {
  await expectClean('archive', 1001962607152);
});

it('a replica with a full disk deletes segments while it awaits a snapshot', async () => {
  await expectClean('archive', 1202262);
});

it('a slave has unnoticed damage in one of the files that a merged file replaces', async () => {
  await expectClean('archive', 500032);
});

it('a producer recalls an unconfirmed message that a promotion has lost', async () => {
  await expectClean('archive', 798865420);
});

it('a promoted slave has a damaged entry that only files from before a merge cover', async () => {
  await expectClean('archive', 799873609);
});

it('a seed of the archive repeats exactly', async () => {
  const { hash } = await expectClean('archive', 0);
  expect((await expectClean('archive', 0)).hash).toBe(hash);
});

it('retention deletes the last message of a queue while a pull waits for it at a fence', async () => {
  await expectClean('archive', 7104021);
});
