import { expect, test } from '@jest/globals';
import { loadBinding } from './load-binding.js';

const TOO_NEW = "/lib64/libstdc++.so.6: version `GLIBCXX_3.4.30' not found (required by a.node)";

const failing = (reason: string) => (): string => {
  throw new Error('Cannot load addon', { cause: new Error(reason) });
};
const adapted = (): string => 'adapted';

test('a system that loads the original binary does not get the adapted one', () => {
  expect(loadBinding(() => 'original', adapted)).toBe('original');
});

test.each([TOO_NEW, 'libatomic.so.1: cannot open shared object file: No such file or directory'])(
  'after "%s", the adapted binary is loaded',
  (reason) => expect(loadBinding(failing(reason), adapted)).toBe('adapted'),
);

test.each([
  ['a.node: undefined symbol: statx', 'glibc 2.28'],
  ['a.node: failed to map segment from shared object', 'noexec'],
  ['a.node: file too short', 'Install RaftMQ again'],
])('"%s" is quoted for either binary, with the advice "%s"', (reason, advice) => {
  for (const part of [reason, advice]) {
    expect(() => loadBinding(failing(reason), adapted)).toThrow(part);
    expect(() => loadBinding(failing(TOO_NEW), failing(reason))).toThrow(part);
  }
});

test('a system that is too old for both binaries is told what it needs', () => {
  const tooOld = failing("/lib64/libc.so.6: version `GLIBC_2.28' not found");
  expect(() => loadBinding(tooOld, tooOld)).toThrow('use the container image');
});

test('a platform without a binary is named, without the list of paths', () => {
  const missing = failing("Cannot find addon '.'\nCandidates:\n- file:///a");
  expect(() => loadBinding(missing, adapted)).toThrow(
    /addon '\.'\. It has no binary for this platform.*Alpine/,
  );
});
