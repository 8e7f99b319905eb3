/* Generates the results on the benchmarks page, and their runs on the page of the method. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { chart } from './chart.js';
import { readResults, type Cell, type Results, type RowResult } from './results.js';
import { ROW_NAMES, ROWS, type RowName } from './rows.js';
import { SYSTEMS, type SystemName } from './systems.js';

const COLUMNS = Object.keys(SYSTEMS) as SystemName[];

type Measured = RowResult & { readonly name: RowName };

const number = (value: number): string => value.toLocaleString('en-US');
const codeList = (names: readonly string[]): string => names.map((one) => `\`${one}\``).join(', ');

function cellText(cell: Cell): string {
  const line = (value: number | undefined, before: string, after: string): string[] =>
    value === undefined ? [] : [before + number(value) + after];
  return [
    ...line(cell.messagesPerSecond, '', '/s'),
    ...line(cell.p50Ms, 'p50 ', ' ms'),
    ...line(cell.p99Ms, 'p99 ', ' ms'),
    ...line(cell.cpuUs, '', ` µs, ${number(cell.memoryMb ?? 0)} MB`),
    ...line(cell.diskBytes, '', ' B'),
    ...line(cell.medianPauseSeconds, 'median ', ' s'),
    ...line(cell.longestPauseSeconds, 'longest ', ' s'),
    ...(cell.ratio === undefined ? [] : [`RaftMQ: ${cell.ratio.toFixed(2)} ×`]),
    ...line(cell.failedMessages, '', ' failed'),
  ].join('<br>');
}

function table(rows: readonly Measured[]): string {
  return [
    ['Load', ...COLUMNS.map((system) => SYSTEMS[system].title)],
    ['---', ...COLUMNS.map(() => '--:')],
    ...rows.map(({ name, cells }) => [
      `${ROWS[name].title}<br>\`${name}\``,
      ...COLUMNS.map((system) => {
        if (cells[system] !== undefined) return cellText(cells[system]);
        return system in ROWS[name].clients ? 'not measured' : '';
      }),
    ]),
  ]
    .map((cells) => `| ${cells.join(' | ')} |`)
    .join('\n');
}

/** One item for each set of rows with the same date and conditions. */
function origins(rows: readonly Measured[]): string[] {
  const originOf = ({ date, conditions }: Measured): string => `${date}; ${conditions}`;
  return [...new Set(rows.map(originOf))].map((origin) => {
    const alike = rows.filter((row) => originOf(row) === origin);
    const versions = COLUMNS.flatMap((system) =>
      alike
        .flatMap(({ cells }) => cells[system]?.version ?? [])
        .map((version) => `${SYSTEMS[system].title} ${version}`),
    );
    const peers = [...new Set(versions)].join(', ') || 'no peers';
    return `- ${codeList(alike.map(({ name }) => name))}: ${origin}; ${peers}.`;
  });
}

function warnings({ name, cells }: Measured): string[] {
  const faster = COLUMNS.flatMap((system) => {
    const speedup = cells[system]?.speedup;
    return speedup === undefined ? [] : `${SYSTEMS[system].title} ${speedup} ×`;
  });
  if (faster.length === 0) return [];
  return [`- In \`${name}\`, later rounds were faster than earlier ones: ${faster.join(', ')}.`];
}

const isLower =
  (figure: Exclude<keyof Cell, 'version'>) =>
  (peer: Cell, ours: Cell): boolean =>
    (peer[figure] ?? Infinity) < (ours[figure] ?? 0);

const PEER_IS_BETTER = {
  throughput: ({ ratio = 1 }: Cell) => ratio < 1,
  'median latency': isLower('p50Ms'),
  'p99 latency': isLower('p99Ms'),
  'disk space': isLower('diskBytes'),
  'median pause': isLower('medianPauseSeconds'),
  'longest pause': isLower('longestPauseSeconds'),
  'CPU time': isLower('cpuUs'),
  memory: isLower('memoryMb'),
};

function losses({ name, cells }: Measured): string[] {
  const lost = Object.entries(PEER_IS_BETTER).flatMap(([figure, isBetter]) => {
    const peers = COLUMNS.filter((system) => isBetter(cells[system] ?? {}, cells.raftmq ?? {}));
    const titles = peers.map((system) => SYSTEMS[system].title).join(', ');
    return peers.length === 0 ? [] : `${figure} (${titles})`;
  });
  return lost.length === 0 ? [] : [`- **${ROWS[name].title}:** ${lost.join('; ')}.`];
}

function measured(results: Results): Measured[] {
  return ROW_NAMES.flatMap((name) => (results[name] ? { name, ...results[name] } : []));
}

/** The table, and the rows that RaftMQ loses, in Markdown. */
export function report(results: Results): string {
  const rows = measured(results);
  return [
    table(rows),
    '### Where RaftMQ loses',
    'This list has every figure of the table in which another broker is better, by any margin.',
    rows.flatMap(losses).join('\n') || 'There is none.',
  ].join('\n\n');
}

/** The origin of each row, its warnings, and the rows without a result, in Markdown. */
export function runs(results: Results): string {
  const rows = measured(results);
  const absent = ROW_NAMES.filter((name) => !(name in results));
  return [
    ...origins(rows),
    ...rows.flatMap(warnings),
    ...(absent.length === 0 ? [] : [`- Not measured: ${codeList(absent)}.`]),
  ].join('\n');
}

type GeneratedFile = [path: string, generate: () => string];

/** A page with a generated part between its markers. */
function pageWith(path: string, textOf: (results: Results) => string): GeneratedFile {
  const generate = (): string =>
    readFileSync(join(CHECKOUT, path), 'utf8').replace(
      /(?<=<!-- peers -->).*(?=<!-- \/peers -->)/s,
      `\n\n${textOf(readResults())}\n\n`,
    );
  return [path, generate];
}

/** The files that show the saved results, each with a function that returns its content. */
export const BENCHMARK_FILES: readonly GeneratedFile[] = [
  pageWith('docs/concepts/benchmarks.md', report),
  pageWith('docs/reference/benchmark-method.md', runs),
  ['docs/images/benchmark.svg', () => chart(readResults(), 'en')],
  ['docs/images/benchmark-zh.svg', () => chart(readResults(), 'zh')],
];
