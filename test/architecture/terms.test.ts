import { expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { root } from './sources.js';
import { findPrivateTerms } from './terms.js';

const FOLDERS = [
  'packages',
  'chaos',
  'test',
  'proto',
  'deploy',
  'scripts',
  '.ci',
  '.github',
  'docs',
  'examples',
];
const ROOT_PAGES = readdirSync(root).filter((name) => name.endsWith('.md'));
/** Build output, golden data, and lock files that list the names of other projects. */
const GENERATED =
  /^(node_modules|dist|bundle|target|typedoc|format-\d.*|__pycache__|\.venv|order-service|go\.sum|Cargo\.lock|package-lock\.json|.*\.png)$/;
/** Files whose purpose is to name the terms, and the interface that RocketMQ defines. */
const EXEMPT = /^test\/architecture\/terms(\.test)?\.ts$|^proto\/apache\//;

function filesIn(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true })
    .filter(({ name }) => !GENERATED.test(name))
    .flatMap((entry) => {
      const path = posix.join(folder, entry.name);
      return entry.isDirectory() ? filesIn(path) : [path];
    });
}

function textOf(path: string): string {
  const text = readFileSync(join(root, path), 'utf8');
  // The changelog quotes former names.
  return path === 'CHANGELOG.md' ? text.replace(/`[^`\n]*`/g, '') : text;
}

function privateTermsIn(files: readonly string[]): string[] {
  expect(files).not.toEqual([]);
  return files.flatMap((path) =>
    [
      ...findPrivateTerms(path).map((finding) => finding.replace(/^1/, ' file name')),
      ...findPrivateTerms(textOf(path)),
    ].map((finding) => `${path}:${finding}`),
  );
}

test.each(FOLDERS)(
  'file names, identifiers, texts and comments in %s use standard terms',
  (folder) => {
    expect(privateTermsIn(filesIn(folder).filter((path) => !EXEMPT.test(path)))).toEqual([]);
  },
);

test('the README and the other pages in the root use standard terms', () => {
  expect(privateTermsIn(ROOT_PAGES)).toEqual([]);
});

test.each([
  ['class FrontDoor {}', 'door'],
  ['const UNDER_WAY_MAX = 1;', 'under way'],
  ['src/once-only.ts', 'once only'],
  ["logger.warn('the event loop stood still');", 'stood still'],
  ["option('--patience <ms>')", 'patience'],
])('a private term is found in: %s', (text, term) => {
  expect(findPrivateTerms(text)).toEqual([expect.stringContaining(`"${term}"`)]);
});

test('fixed names, and words that only contain a term, are accepted', () => {
  expect(findPrivateTerms('AnswerFrame JAVA_HOME outstanding indoors')).toEqual([]);
});
