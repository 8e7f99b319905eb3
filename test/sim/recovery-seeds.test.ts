import { expect, it } from '@jest/globals';
import { expectClean } from './runs.js';

it('seed 67: the log that continues ends with entries of a deposed leader', async () => {
  await expectClean('recovery', 67);
});

it('seed 113: a learner has committed entries that the only voter lost in a power loss', async () => {
  await expectClean('recovery', 113);
});

it('seed 70000155: the excluded members return and elect a leader while a recovery is half stored', async () => {
  await expectClean('recovery', 70000155);
});

it('the first seeds reach each verdict that needs an operator, and crash at each write of a recovery', async () => {
  const seen = new Set<string>();
  for (let seed = 0; seed < 20; seed++)
    for (const name of Object.keys((await expectClean('recovery', seed)).coverage)) seen.add(name);
  const crashes = ['raft/peers', 'commitlog/', 'raft/boot'].flatMap((file) => [
    `crash at write ${file}`,
    `crash at sync ${file}`,
  ]);
  const wanted = [
    'disconnected',
    'wait',
    'recover',
    'lossy',
    'lossless',
    'not applied',
    ...crashes,
  ];
  expect(wanted.filter((name) => !seen.has(name))).toEqual([]);
});

it('a seed is deterministic', async () => {
  expect(await expectClean('recovery', 2)).toEqual(await expectClean('recovery', 2));
});

it.each([
  [80000733, 'a recovery follows one that only its crashed replica knows of'],
  [80000709, 'the entry at which a follower has diverged arrives in parts'],
  [80000240, 'a replica is stopped while it stores a recovery'],
  [92000155, 'several replicas without a state pass the leadership to each other'],
  [90000357, 'a replica has a snapshot, but not yet the log through it'],
])('seed %i: %s', async (seed) => {
  await expectClean('recovery', seed);
});
