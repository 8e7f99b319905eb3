import { expect, test } from '@jest/globals';
import { isForTests, sources } from './sources.js';

const product = sources.filter(
  (source) =>
    !['', 'simulator'].includes(source.owner) &&
    !isForTests(source) &&
    !source.path.startsWith('packages/base/src/os/'),
);

test.each([
  ['tests the platform', /process\.platform|\{[^}]*\bplatform\b[^}]*\} from 'node:os'/],
  ['reads /proc', /['`]\/proc\//],
  ['sends a signal other than SIGKILL', /\.kill\([^)]*'SIG(?!KILL)/],
  ['renames without nodeDisk or replaceFileSync', /\{[^}]*\brename(Sync)?\b[^}]*\} from 'node:fs/],
])('only packages/base/src/os %s', (_, pattern) => {
  expect(product.filter(({ text }) => pattern.test(text)).map(({ path }) => path)).toEqual([]);
});

test('a server on a configured port listens through packages/base/src/os', () => {
  const isUnchecked = ({ text }: { text: string }): boolean =>
    /\.listen\((\{ host|port)/.test(text) && !text.includes('requireUnusedPort(');
  expect(product.filter(isUnchecked).map(({ path }) => path)).toEqual([]);
});
