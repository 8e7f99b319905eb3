import { expect, test } from '@jest/globals';
import { existsSync, readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import { tierOf } from './tiers.js';

/* The files and test titles that the pages in docs/internals link to exist. */

const RULES = 43;
const WITNESS_RULES = ['W1', 'W2', 'W3', 'W4', 'W5', 'W6', 'W7'];
const docs = join(__dirname, '..', '..', 'docs', 'internals');
const rows = readFileSync(join(docs, 'raft-rules.md'), 'utf8')
  .split('\n')
  .filter((line) => /^\| [RW]\d/.test(line))
  .map((line) => line.split(' | ').map((cell) => cell.replace(/^\||\|$/g, '').trim()));

const links = (text: string): { name: string; path: string }[] =>
  [...text.matchAll(/\[([^\]]+)\]\(([^)]+)\)/g)].map(([, name, path]) => ({
    name: name!,
    path: join(docs, path!),
  }));

function isMissing({ name, path }: { name: string; path: string }): boolean {
  if (!existsSync(path)) return true;
  return (
    !path.replaceAll(sep, '/').endsWith(`/${name}`) && !readFileSync(path, 'utf8').includes(name)
  );
}

test('every rule is on the page once', () => {
  const names = Array.from({ length: RULES }, (_, i) => `R${String(i + 1).padStart(2, '0')}`);
  expect(rows.map(([name]) => name).sort()).toEqual(names.concat(WITNESS_RULES));
});

test('the files and tests that the page names exist', () => {
  const wrong = rows.flatMap((cells) => {
    const built = cells.length === 4;
    const kept = links(cells[2]!);
    const tests = links(cells[3] ?? '');
    if (built && (kept.length === 0 || tests.length === 0)) return [`${cells[0]}: no file or test`];
    return [...kept, ...tests]
      .filter(isMissing)
      .map(({ name, path }) => `${cells[0]}: ${name} in ${path}`);
  });
  expect(wrong).toEqual([]);
});

test('the page on testing gives the tier that runs each test', () => {
  const page = readFileSync(join(docs, 'verification.md'), 'utf8');
  const listed = [...page.matchAll(/\]\(\.\.\/\.\.\/(\S+)\) \| (\w+) \|$/gm)];
  expect(listed).not.toEqual([]);
  expect(listed.map(([, path, tier]) => [path, tier])).toEqual(
    listed.map(([, path]) => [path, tierOf(path!)]),
  );
});

test('the tests that the page on bad input names exist', () => {
  expect(links(readFileSync(join(docs, 'bad-input.md'), 'utf8')).filter(isMissing)).toEqual([]);
});
