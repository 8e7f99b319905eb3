/* test/jobs/mutations.test.ts runs all mutations. */
import { expect, test } from '@jest/globals';
import { RAFTMQ, runNode } from '../harness/index.js';

const TIMEOUT_MS = 600_000;
const inject = (names: string, seeds: number) =>
  runNode([RAFTMQ, 'sim', '--mutation', names, '--seeds', String(seeds)], TIMEOUT_MS);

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

test('every source mutation matches the bundle, in which the bundler has renamed some names', async () => {
  const { stdout, stderr } = await inject('all', 0);
  expect(stdout + stderr).toMatch(/^0 of \d+ found/m);
});
