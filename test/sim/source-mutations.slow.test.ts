import { expect, test } from '@jest/globals';
import { raftmq } from '../harness/index.js';

// `raftmq sim --mutation all` has the others too.
test.each(['votes-twice,vote-forgotten', 'longest-log-wins,tail-not-rewritten'])(
  'bugs that are injected into the source are found: %s',
  async (names) => {
    const { stdout, stderr } = await raftmq(['sim', '--mutation', names, '--seeds', '200']);
    expect(stdout + stderr).toContain('2 of 2 found');
  },
);

test.each([
  ['commit-old-term', 1500],
  ['log-always-restarted', 60],
  ['learners-counted', 500],
  ['members-before-noop', 500],
  ['slave-not-awaited', 200],
  ['slave-ahead-of-master', 200],
  ['promotion-in-next-term', 200],
])('%s is found within %i seeds', async (name, seedsMax) => {
  const { stdout, stderr } = await raftmq(['sim', '--mutation', name, '--seeds', String(seedsMax)]);
  expect(stdout + stderr).toMatch(/seed \d+ violated /);
  expect(stdout).not.toMatch(/(Reference|Type)Error/);
});

test.each([
  ['stale-offsets-trusted', 'no-skip'],
  ['pulls-unordered', 'fifo-per-group'],
  ['retries-inherited', 'deleted-is-gone'],
  ['consume-from-ignored', 'start-position'],
])('remoting clients expose %s as a violation of %s', async (name, invariant) => {
  const { stdout, stderr } = await raftmq(['sim', '--mutation', name, '--seeds', '200']);
  expect(stdout + stderr).toContain(`violated ${invariant}`);
});

test('every source mutation matches the bundle, in which the bundler has renamed some names', async () => {
  const { stdout, stderr } = await raftmq(['sim', '--mutation', 'all', '--seeds', '0']);
  expect(stdout + stderr).toMatch(/^0 of \d+ found/m);
});
