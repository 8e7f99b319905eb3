/* Every kind of stored state has a decision for each operation that copies or removes state. */
import { describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isForTests, ofPackage, root } from './sources.js';

const OPERATIONS = ['Mirror', 'Backup', 'Export', 'Decommission'];
const DECISION = /^(carries|names|waits|omits|own)(: |$)/;
/** How the code makes or finds a key: `kind/${name}`, a constant, or a search by kind. */
const KINDS_IN_CODE = [
  /(?:key = |key: |return |=> )`([a-z][a-z-]+)\/\$\{/g,
  /key = '([a-z][a-z-]+)\//g,
  /_KIND = '([a-z][a-z-]+)'/g,
  /\.(?:records|watchKind)\('([a-z][a-z-]+)'/g,
];

const matchesOf = (text: string, pattern: RegExp): string[] =>
  Array.from(text.matchAll(pattern), ([, kind]) => kind!);

/** The cells of each table row of a page. */
function rowsOf(page: string): string[][] {
  return readFileSync(join(root, 'docs', 'internals', 'formats', page), 'utf8')
    .split(/\r?\n/)
    .filter((line) => line.startsWith('| '))
    .map((line) => line.slice(2, -2).split(' | '));
}

describe('the kinds of stored state', () => {
  const rows = rowsOf('copies.md');
  const decisions = rows.filter(([kinds]) => kinds!.startsWith('`'));
  const decided = decisions.flatMap(([kinds]) => matchesOf(kinds!, /`([a-z-]+)`/g));
  const specified = rowsOf('commands.md').flatMap(([keys]) => matchesOf(keys!, /`([a-z-]+)\//g));

  test('are specified, if the code has a key of that kind', () => {
    const inCode = ofPackage('broker')
      .filter((source) => !isForTests(source))
      .flatMap(({ text }) => KINDS_IN_CODE.flatMap((pattern) => matchesOf(text, pattern)));
    expect(inCode).toEqual(expect.arrayContaining(['lane', 'shared', 'subscriptions', 'timer']));
    expect(inCode.filter((kind) => !specified.includes(kind))).toEqual([]);
  });

  test('each have one row of decisions', () => {
    expect([...decided].sort()).toEqual([...new Set(specified)].sort());
  });

  test('have a decision for every operation', () => {
    expect(rows).toContainEqual(['Kinds', 'State', ...OPERATIONS]);
    for (const [, , ...cells] of decisions)
      expect(cells).toEqual(OPERATIONS.map(() => expect.stringMatching(DECISION)));
  });
});
