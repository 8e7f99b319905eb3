/* The pages on guarantees agree with the definition of the guarantee matrix. */
import { expect, test } from '@jest/globals';
import {
  ALL_CELLS,
  DIMENSIONS,
  LOCAL_CELLS,
  pairwiseCells,
  refusalOf,
  REFUSALS,
  selects,
  type Cell,
} from '../integration/guarantees/cells.js';
import { CHECKS, checksOf } from '../integration/guarantees/checks.js';
import { readPage } from './pages.js';

const PAGES = ['docs/concepts/guarantees.md', 'docs/zh/concepts/guarantees.md'];
const IN_CI = pairwiseCells();

const idsIn = (text: string): string[] => text.match(/\bG\d+\b/g) ?? [];

/** The numbers of cells that are checked and that are refused. */
function resultOf(id: string): number[] {
  const cells = ALL_CELLS.filter((cell) =>
    checksOf(cell).some(({ guarantee }) => guarantee === id),
  );
  const checked = cells.filter((cell) => refusalOf(cell, id) === undefined).length;
  return [checked, cells.length - checked];
}

test.each(PAGES)('each guarantee of %s has its cells of the matrix, or a test file', (page) => {
  const text = readPage('docs/internals/verification.md');
  const rows = [...text.matchAll(/^\| (G\d.*?) \| .* \| (\d+) \| (\d+) \|$/gm)];
  const shown = rows.flatMap(([, ids, ...counts]) =>
    idsIn(ids!).map((id) => [id, counts.map(Number)] as const),
  );
  const defined = CHECKS.map(({ guarantee }) => [guarantee, resultOf(guarantee)] as const);
  expect(Object.fromEntries(shown)).toEqual(Object.fromEntries(defined));

  const tested = [
    ...shown.map(([id]) => id),
    ...idsIn(`${text.match(/\[G\d.*?\]\(\S+\.test\.ts\)/g)?.join()}`),
  ];
  expect(new Set(tested)).toEqual(new Set(readPage(page).match(/(?<=\*\*)G\d+/g)));
});

test('CI runs every possible pair of values in a cell whose sends are accepted', () => {
  const values = Object.entries(DIMENSIONS).flatMap(([dimension, all]) =>
    all.map((value) => ({ [dimension]: [value] })),
  );
  const pairs = values.flatMap((a) => values.map((b) => ({ ...a, ...b })));
  const pairsIn = (cells: readonly Cell[]) =>
    pairs.filter((pair) => cells.some((cell) => selects(pair, cell)));
  expect(pairsIn(IN_CI.filter((cell) => refusalOf(cell) === undefined))).toEqual(
    pairsIn(LOCAL_CELLS),
  );
});

test('CI runs every check and sees every refusal', () => {
  const outcomes = IN_CI.flatMap((cell) =>
    checksOf(cell).map(({ guarantee, title }) => refusalOf(cell, guarantee) ?? title),
  );
  const all = [...CHECKS.map(({ title }) => title), ...REFUSALS.map(({ error }) => error)];
  expect(new Set(outcomes)).toEqual(new Set(all));
});
