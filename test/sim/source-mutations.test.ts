import { expect, test } from '@jest/globals';
import { RAFTMQ, runNode } from '../harness/index.js';

/** CI runs these tests at the lowest CPU priority. */
const TIMEOUT_MS = 3_600_000;
const inject = (names: string, seeds: number) =>
  runNode([RAFTMQ, 'sim', '--mutation', names, '--seeds', String(seeds)], TIMEOUT_MS);

// `raftmq sim --mutation all` has the others too.
test.each(['votes-twice,vote-forgotten', 'longest-log-wins,tail-not-rewritten'])(
  'bugs that are injected into the source are found: %s',
  async (names) => {
    const { stdout, stderr } = await inject(names, 200);
    expect(stdout + stderr).toContain('2 of 2 found');
  },
);

test.each([
  ['commit-old-term', 1500],
  ['log-always-restarted', 60],
  ['filling-forgotten', 60],
  ['learners-counted', 500],
  ['members-before-noop', 500],
  ['slave-not-awaited', 200],
  ['slave-ahead-of-master', 200],
  ['promotion-in-next-term', 200],
])('%s is found within %i seeds', async (name, seedsMax) => {
  const { stdout, stderr } = await inject(name, seedsMax);
  expect(stdout + stderr).toMatch(/seed \d+ violated /);
  expect(stdout).not.toMatch(/(Reference|Type)Error/);
});

test('bugs that lose or keep damaged log entries are found', async () => {
  const names = [
    'torn-tail-trusted',
    'lost-entry-ignored',
    'incomplete-log-used',
    'damage-forgotten',
  ];
  const { stdout, stderr } = await inject(names.join(), 200);
  expect(stdout + stderr).toContain(`${names.length} of ${names.length} found`);
});

test('bugs that stall a group with slow or hanging disks are found', async () => {
  const names = [
    'timer-runs-while-saving',
    'late-votes-ignored',
    'every-term-saved',
    'slow-leader-stays',
  ];
  const { stdout, stderr } = await inject(names.join(), 2_000);
  expect(stdout + stderr).toContain(`${names.length} of ${names.length} found`);
});

test.each([
  ['stale-offsets-trusted', 'no-skip'],
  ['lost-offsets-trusted', 'no-skip'],
  ['pulls-unordered', 'fifo-per-group'],
  ['retries-inherited', 'deleted-is-gone'],
  ['consume-from-ignored', 'start-position'],
])('remoting clients expose %s as a violation of %s', async (name, invariant) => {
  const { stdout, stderr } = await inject(name, 200);
  expect(stdout + stderr).toContain(`violated ${invariant}`);
});

test('bugs that lose archived messages are found', async () => {
  const names = ['archive-not-synced', 'deleted-before-fetch', 'catalog-not-saved'];
  const { stdout, stderr } = await inject(names.join(), 50);
  expect(stdout + stderr).toContain(`${names.length} of ${names.length} found`);
});

test('every source mutation matches the bundle, in which the bundler has renamed some names', async () => {
  const { stdout, stderr } = await inject('all', 0);
  expect(stdout + stderr).toMatch(/^0 of \d+ found/m);
});
