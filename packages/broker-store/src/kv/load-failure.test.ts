import { expect, test } from '@jest/globals';
import { loadFailure } from './load-failure.js';

test.each([
  ["/lib64/libstdc++.so.6: version `GLIBCXX_3.4.30' not found (required by a.node)", 'npm rebuild'],
  ['libatomic.so.1: cannot open shared object file: No such file or directory', 'npm rebuild'],
  ['a.node: undefined symbol: statx', 'glibc 2.28'],
  ['a.node: failed to map segment from shared object', 'noexec'],
  ['a.node: file too short', 'Install RaftMQ again'],
])('"%s" is quoted, with the advice "%s"', (reason, advice) => {
  const { message } = loadFailure(new Error('Cannot load addon', { cause: new Error(reason) }));
  expect(message).toContain(reason);
  expect(message).toContain(advice);
});

test('a platform without a binary is named, without the list of paths', () => {
  const { message } = loadFailure(new Error("Cannot find addon '.'\nCandidates:\n- file:///a"));
  expect(message).toMatch(/addon '\.'\. It has no binary for this platform.*Alpine/);
});
