import { expect, test } from '@jest/globals';
import { posix } from 'node:path';
import { isTest, sources } from './sources.js';

/** A comment on line 1 that is long enough to state a purpose and an invariant. */
const HEADER = /^\/\*(?:(?!\*\/)[^]){120,}\*\//;

const files = sources.filter(
  (source) => !isTest(source) && !/^test\/|\/(testing|generated)\//.test(source.path),
);

test('every folder has a main file that starts with its purpose and invariants', () => {
  const folders = new Set(files.map(({ path }) => posix.dirname(path)));
  for (const { path, text } of files) if (HEADER.test(text)) folders.delete(posix.dirname(path));
  expect([...folders]).toEqual([]);
});

test('the entry point of every package starts with its purpose and invariants', () => {
  const entryPoints = files.filter(({ path }) => /^packages\/[^/]+\/src\/index\.ts$/.test(path));
  expect(entryPoints.filter(({ text }) => !HEADER.test(text)).map(({ path }) => path)).toEqual([]);
});
