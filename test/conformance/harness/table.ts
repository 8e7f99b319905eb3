import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Results } from './round.js';
import { scenarios } from './scenarios.js';
import { type Sdk } from './sdk.js';

const PAGE = join(__dirname, '..', '..', '..', 'docs', 'reference', 'compatibility.md');
const NOT_RUN = 'not run here';
const RUN_ON = 'run on';
/** The rest of the page is written by hand. */
const TABLE = /^\| feature \|.*\n(\|.*\n)+/m;

/** What the table says about one SDK: the cell of each scenario, by its id. */
export type Column = ReadonlyMap<string, string>;

/** The column for the results of a run. */
export function columnOf(sdk: Sdk, calm: Results, killed: Results): Column {
  const word = (results: Results, id: string): string =>
    (results.get(id) ?? ['']).length === 0 ? 'yes' : 'no';
  return new Map(
    scenarios.map(({ id }) => [
      id,
      sdk.scenarios.includes(id) ? `${word(calm, id)}, ${word(killed, id)}` : '-',
    ]),
  );
}

/** The committed column of an SDK; null when the table has none. */
export function readColumn(sdk: Sdk): Column | null {
  const table = readTable();
  const at = table[0]?.indexOf(sdk.column) ?? -1;
  if (at < 0) return null;
  return new Map(
    scenarios.map(({ id, title }) => [id, table.find(([row]) => row === title)?.[at] ?? NOT_RUN]),
  );
}

/** Puts the column of an SDK into the page; the other columns stay as they are. */
export function writeColumn(sdk: Sdk, column: Column): void {
  const old = readTable();
  // A column is identified by its language, so that a new SDK version replaces the old one.
  const isOwn = (name: string): boolean => name.split(' ')[0] === sdk.column.split(' ')[0];
  const columns = (old[0] ?? []).slice(1).map((name) => (isOwn(name) ? sdk.column : name));
  if (!columns.includes(sdk.column)) columns.push(sdk.column);
  const cell = (row: string, name: string): string => {
    const at = old[0]?.indexOf(name) ?? -1;
    return (at < 0 ? undefined : old.find(([first]) => first === row)?.[at]) ?? NOT_RUN;
  };
  const today = new Date().toISOString().slice(0, 10);
  const rows = [
    ['feature', ...columns],
    ['---', ...columns.map(() => '---')],
    ...scenarios.map(({ id, title }) => [
      title,
      ...columns.map((name) => (name === sdk.column ? column.get(id)! : cell(title, name))),
    ]),
    [RUN_ON, ...columns.map((name) => (name === sdk.column ? today : cell(RUN_ON, name)))],
  ];
  const text = rows.map((row) => `| ${row.join(' | ')} |\n`).join('');
  writeFileSync(
    PAGE,
    readFileSync(PAGE, 'utf8').replace(TABLE, () => text),
  );
}

function readTable(): string[][] {
  const [text] = TABLE.exec(readFileSync(PAGE, 'utf8'))!;
  return text
    .trimEnd()
    .split('\n')
    .map((line) => line.slice(2, -2).split(' | '));
}
