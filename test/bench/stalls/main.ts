/*
 * Finds work that stalls a node. For each row, it reports each node's longest turn of the event
 * loop in CPU time, the median and the longest wait of another client's sends, and elections.
 *
 *   npm run bench -- stalls [--rows PREFIX,...] [--tables none|NAME,...]
 *                           [--base COMMIT|CHECKOUT] [--rounds N] [--profile DIR]
 *
 * `--base` also runs each row on another build, in turns. `--profile` writes CPU profiles.
 * Exits with code 1 if a row of this build fails, causes an election, or has a turn above the budget
 * in three of three tries. Each try starts new clusters, so that it finds nothing cached by the last.
 * See docs/internals/event-loop.md.
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { buildCommit, launcherOf } from '../../baseline.js';
import { RAFTMQ } from '../../harness/index.js';
import { median } from '../../percentile.js';
import { say } from '../../say.js';
import { medianRatio, numberOf, selected, takeTurns } from '../turns.js';
import { MeasuredCluster } from './measured-cluster.js';
import { ROWS } from './rows.js';
import { TABLES } from './tables.js';
import { decide, outcomeOf, TRIES, type Outcome, type Result } from './tries.js';

const { values } = parseArgs({
  options: {
    rows: { type: 'string', default: '' },
    tables: { type: 'string', default: '' },
    base: { type: 'string' },
    rounds: { type: 'string', default: '1' },
    profile: { type: 'string' },
  },
});
const tables = values.tables === 'none' ? [] : selected('--tables', values.tables, TABLES);
const rounds = numberOf('--rounds', values.rounds, 1);

/** The default segment size. With the small segments of tests, every large send starts a new file. */
const SHARED_CLUSTER = { settings: { segmentSizeBytes: undefined } };

interface Build {
  readonly name: string;
  readonly launcher: string;
  /** The cluster that rows share, once one has needed it. */
  shared?: MeasuredCluster;
}

interface Tried {
  readonly name: string;
  readonly tries: Outcome[];
}

const FIGURES: readonly ((result: Result) => number)[] = [
  ({ turnsMs }) => Math.max(...turnsMs),
  ({ waitsMs }) => median(waitsMs),
  ({ waitsMs }) => Math.max(...waitsMs),
];

function printLine(row: string, build: string, figures: readonly string[], verdict = ''): void {
  const cells = figures.map((figure, i) => figure.padStart(i === 0 ? 22 : 19)).join('');
  process.stdout.write(`${row.padEnd(52)}${build.padEnd(6)}${cells}  ${verdict}\n`);
}

function describe(name: string, result: Result): string {
  const outcome = outcomeOf([result], ROWS[name]!.elections);
  if (outcome !== 'error') return outcome;
  return `FAILED: ${result.failure ?? `${result.elections} elections`}`;
}

async function run(name: string, build: Build, tryNumber: number): Promise<Result> {
  const row = ROWS[name]!;
  const options = { ...(row.cluster ?? SHARED_CLUSTER), launcher: build.launcher };
  const start = () => MeasuredCluster.start(options, values.profile !== undefined);
  const cluster = row.cluster === undefined ? (build.shared ??= await start()) : await start();
  try {
    if (cluster === build.shared) await cluster.fill(tables);
    const result = await cluster.run(row);
    if (values.profile !== undefined)
      await cluster.saveProfiles(resolve(values.profile, name, `${build.name}-${tryNumber}`));
    const waits = FIGURES.slice(1).map((of) => of(result).toFixed(1));
    const turns = result.turnsMs.map(Math.round).join(' / ');
    printLine(name, build.name, [turns, ...waits], describe(name, result));
    return result;
  } finally {
    if (cluster !== build.shared) await cluster.stop();
  }
}

function selectedRows(): string[] {
  const all = Object.keys(ROWS);
  const prefixes = values.rows.split(',');
  const unknown = prefixes.find((prefix) => !all.some((name) => name.startsWith(prefix)));
  if (unknown !== undefined)
    throw new Error(`no row starts with "${unknown}"; the rows are ${all.join(', ')}`);
  return all.filter((name) => prefixes.some((prefix) => name.startsWith(prefix)));
}

/** Runs each row once more, on new clusters, and adds the outcome to its tries. */
async function tryRows(rows: readonly Tried[], tryNumber: number): Promise<void> {
  const builds: Build[] = [{ name: 'this', launcher: RAFTMQ }];
  if (values.base !== undefined && tryNumber === 1) {
    const checkout = existsSync(launcherOf(values.base)) ? values.base : buildCommit(values.base);
    builds.push({ name: 'base', launcher: launcherOf(checkout) });
  }
  try {
    for (const { name, tries } of rows) {
      const [own = [], base] = await takeTurns(builds, rounds, (one) => run(name, one, tryNumber));
      tries.push(outcomeOf(own, ROWS[name]!.elections));
      if (base === undefined) continue;
      const ratios = FIGURES.map((of) => medianRatio(own.map(of), base.map(of)).toFixed(2));
      printLine(name, 'ratio', ratios);
    }
  } finally {
    for (const { shared } of builds) await shared?.stop();
  }
}

async function main(): Promise<void> {
  const rows = selectedRows().map((name): Tried => ({ name, tries: [] }));
  const rowsTo = (decision: ReturnType<typeof decide>): Tried[] =>
    rows.filter(({ tries }) => decide(tries) === decision);
  printLine('row', 'build', ['turns (CPU ms)', 'median wait (ms)', 'longest wait (ms)'], 'result');
  for (let tryNumber = 1; rowsTo('try').length > 0; tryNumber++) {
    if (tryNumber > 1) say(`try ${tryNumber} of ${TRIES}, for the rows with a long turn`);
    await tryRows(rowsTo('try'), tryNumber);
  }
  for (const { name, tries } of rows.filter((row) => row.tries[0] !== 'ok'))
    say(`${decide(tries) === 'pass' ? 'passed' : 'FAILED'} ${name}: ${tries.join(', ')}`);
  say(`${rowsTo('pass').length} rows passed, ${rowsTo('fail').length} failed`);
  if (rowsTo('fail').length > 0) process.exitCode = 1;
}

void main();
