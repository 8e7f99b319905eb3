import { expect, test } from '@jest/globals';
import { raftmq } from '@raftmq/simulator';

// `raftmq sim --mutation all` has the others too.
test.each(['votes-twice,vote-forgotten', 'longest-log-wins,tail-not-rewritten'])(
  'bugs that are injected into the source are found: %s',
  async (names) => {
    const { stdout, stderr } = await raftmq(['sim', '--mutation', names, '--seeds', '200']);
    expect(stdout + stderr).toContain('2 of 2 found');
  },
);

/** Each search begins at the seed that finds the bug today. */
test.each([
  ['stale-offsets-trusted', 'no-skip', 11],
  ['pulls-unordered', 'fifo-per-group', 135],
  ['retries-inherited', 'deleted-is-gone', 3],
  ['consume-from-ignored', 'start-position', 0],
])('remoting clients expose %s as a violation of %s', async (name, invariant, from) => {
  const { stdout, stderr } = await raftmq([
    'sim',
    '--mutation',
    name,
    '--from',
    String(from),
    '--seeds',
    '200',
  ]);
  expect(stdout + stderr).toContain(`violated ${invariant}`);
});

test('every source mutation still matches the code', async () => {
  const { stdout, stderr } = await raftmq(['sim', '--mutation', 'all', '--seeds', '0']);
  expect(stdout + stderr).toMatch(/^0 of \d+ found/m);
});
