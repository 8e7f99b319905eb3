/*
 * Compares RaftMQ with RocketMQ, Kafka, NATS and RabbitMQ, and prints a table. For each row, the
 * systems start with empty disks, run at the same time, warm up, and take turns.
 * docs/reference/benchmark-method.md describes the method.
 *
 *   npm run bench -- peers [--rows NAME,…] [--peers NAME,…] [--warm-up-seconds 120] [--rounds 9]
 *                          [--turn-seconds 1] [--write]
 *
 * Needs Linux with `unshare` and `ip`, Java 17, Maven, Go, micromamba, 16 GiB of memory and 130 GB
 * of disk. `--write` saves each finished row in results.json, and regenerates that page and the
 * charts. After a failure, the other systems and rows continue, and the exit code is 1.
 */
import { writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { errorText } from '@raftmq/base';
import { CHECKOUT } from '../../checkout.js';
import { say } from '../../say.js';
import { flowClassPath } from '../../soak/network/flow.js';
import { runTool } from '../../tools.js';
import { numberOf, selected, takeTurns } from '../turns.js';
import { usesV5Sdk } from './clients.js';
import { measureDiskUse } from './disk-use.js';
import { install, installGrpc, installNats } from './install.js';
import { respondIsolated, startIsolated, workIsolated, type Isolated } from './isolated.js';
import { measureLostHost } from './lost-host.js';
import { BENCHMARK_FILES, report, runs } from './report.js';
import {
  cellOf,
  readResults,
  RESULTS_FILE,
  withRow,
  writeResults,
  type Cell,
  type Cells,
  type Results,
  type RowResult,
  type Sample,
} from './results.js';
import { prepareTurns, type Turn } from './row-turns.js';
import { ROWS, type Row, type RowName } from './rows.js';
import { SYSTEMS, type System, type SystemName } from './systems.js';

const { values } = parseArgs({
  options: {
    rows: { type: 'string', default: '' },
    peers: { type: 'string', default: '' },
    'warm-up-seconds': { type: 'string', default: '120' },
    rounds: { type: 'string', default: '9' },
    'turn-seconds': { type: 'string', default: '1' },
    write: { type: 'boolean' },
    // Internal: `ROW,SYSTEM`, set when the program restarts itself in new namespaces.
    isolated: { type: 'string' },
  },
});
const rowNames = selected('--rows', values.rows, ROWS);
const peers = new Set(['raftmq', ...selected('--peers', values.peers, SYSTEMS)] as const);
const warmUpSeconds = numberOf('--warm-up-seconds', values['warm-up-seconds'], 0);
const rounds = numberOf('--rounds', values.rounds, 1);
const turnSeconds = numberOf('--turn-seconds', values['turn-seconds'], 0.1);

const INSTALLERS: Record<SystemName, () => void> = {
  raftmq: () => undefined,
  rocketmq: () => install('Remoting'),
  kafka: () => install('Kafka'),
  nats: installNats,
  rabbitmq: () => install('Rabbit'),
};

const systemsOf = (row: Row): SystemName[] => [...peers].filter((name) => name in row.clients);

function installAll(): void {
  say('installing what is missing');
  const rows = rowNames.map((name): Row => ROWS[name]);
  for (const system of new Set(rows.flatMap(systemsOf))) INSTALLERS[system]();
  if (rows.some(({ clients }) => clients.raftmq !== 'bench')) install('Remoting');
  if (rows.some(({ clients }) => usesV5Sdk(clients.raftmq))) installGrpc();
  if (rows.some(({ losesHost }) => losesHost)) flowClassPath();
}

type Measurement = Pick<RowResult, 'cells' | 'conditions'>;

const failedRows = new Set<RowName>();

function fail(name: RowName, what: string, error: unknown): undefined {
  failedRows.add(name);
  say(`FAILED: ${name}, ${what}: ${errorText(error)}`);
}

/** Starts a system. After its first failure, which is reported, it responds with undefined. */
async function start<Response>(
  name: RowName,
  system: SystemName,
): Promise<Isolated<object, Response | undefined>> {
  say(`${name}: starting ${SYSTEMS[system].title}`);
  let child: Isolated<object, Response> | undefined;
  const giveUp = (error: unknown): undefined => (child = fail(name, system, error));
  child = await startIsolated<object, Response>('--isolated', `${name},${system}`).catch(giveUp);
  return {
    request: async (question) => child?.request(question).catch(giveUp),
    stop: async () => child?.stop(),
  };
}

function withVersion(system: SystemName, cell: Cell): Cell {
  const { version }: System = SYSTEMS[system];
  return version === undefined ? cell : { version, ...cell };
}

async function measureSpeed(name: RowName): Promise<Measurement> {
  const row: Row = ROWS[name];
  const systems = systemsOf(row);
  const sides = [];
  // Sequentially: a system that starts on a busy machine can elect leaders again and again.
  for (const system of systems) sides.push(await start<Turn>(name, system));
  const durationMs = Math.round(1_000 * turnSeconds * (row.turnScale ?? 1));
  const warmUpRounds = Math.ceil((1_000 * warmUpSeconds) / durationMs);
  const all = await takeTurns(sides, warmUpRounds + rounds, (side) => side.request({ durationMs }));
  for (const side of sides) await side.stop();
  const cells: Cells = {};
  let ours: Turn[] | undefined;
  for (const [i, system] of systems.entries()) {
    const turns = all[i]!.filter((turn) => turn !== undefined);
    const rates = turns.map(({ messagesPerSecond }) => Math.round(messagesPerSecond));
    const warmUp = rates.splice(0, warmUpRounds);
    say(`${name}, ${system}, messages per second: (${warmUp.join(' ')}) ${rates.join(' ')}`);
    const measured = turns.slice(warmUpRounds).filter(({ ok }) => ok > 0);
    if (measured.length < rounds) {
      fail(name, system, `messages succeeded in ${measured.length} of ${rounds} rounds`);
      continue;
    }
    if (system === 'raftmq') ours = measured;
    cells[system] = withVersion(system, cellOf(row, measured, ours ?? measured));
  }
  const turnLength = turnSeconds === 1 ? '' : ` of ${turnSeconds} times the usual length`;
  const machine = `${availableParallelism()} cores, Node.js ${process.versions.node}`;
  const conditions = `${rounds} rounds${turnLength} after ${warmUpSeconds} s of warm-up, ${machine}`;
  return { cells, conditions };
}

/** Measures a row that has no turns, with one system at a time. */
async function measureOnce(name: RowName): Promise<Measurement> {
  const cells: Cells = {};
  const conditions = new Set<string>();
  for (const system of systemsOf(ROWS[name])) {
    const side = await start<Sample>(name, system);
    const sample = await side.request({});
    await side.stop();
    if (sample === undefined) continue;
    say(`${name}, ${system}: ${JSON.stringify(sample.cell)}`);
    cells[system] = withVersion(system, sample.cell);
    conditions.add(sample.conditions);
  }
  return { cells, conditions: [...conditions].join('; ') };
}

function currentCommit(): string {
  const git = (...args: string[]): string => runTool('git', args).trim();
  const changes = git('status', '--porcelain', 'packages', 'test/bench', `:!${RESULTS_FILE}`);
  return git('rev-parse', '--short=8', 'HEAD') + (changes === '' ? '' : ' with local changes');
}

function save(name: RowName, result: RowResult): void {
  try {
    writeResults(withRow(readResults(), name, result));
    for (const [path, generate] of BENCHMARK_FILES) writeFileSync(join(CHECKOUT, path), generate());
  } catch (error) {
    fail(name, '--write', error);
  }
}

async function compare(): Promise<void> {
  const commit = currentCommit();
  installAll();
  const results: Results = {};
  for (const name of rowNames) {
    const startMs = performance.now();
    const hasTurns = 'sends' in ROWS[name] || 'reads' in ROWS[name];
    const measurement = await (hasTurns ? measureSpeed : measureOnce)(name);
    results[name] = { date: new Date().toISOString().slice(0, 10), commit, ...measurement };
    if (values.write === true) save(name, results[name]);
    say(`${name}: took ${Math.round((performance.now() - startMs) / 1_000)} s`);
  }
  say(`${report(results)}\n\n${runs(results)}`);
  if (failedRows.size === 0) return;
  say(`\nFAILED: to repeat the incomplete rows, use --rows ${[...failedRows].join()}`);
  process.exitCode = 1;
}

async function serve(name: RowName, system: SystemName): Promise<never> {
  const row: Row = ROWS[name];
  // Turns of less than a second only check that a row runs, which fewer messages do faster.
  const share = Math.min(1, turnSeconds);
  if (row.disk !== undefined) return respondIsolated(() => measureDiskUse(system, row, share));
  if (row.losesHost === true) return respondIsolated(() => measureLostHost(system));
  const reads = row.reads && { ...row.reads, backlog: Math.ceil(share * row.reads.backlog) };
  const turn = await prepareTurns(system, { ...row, ...(reads && { reads }) });
  return respondIsolated(({ durationMs }: { durationMs: number }) => turn(durationMs));
}

const isolated = values.isolated?.split(',') as [RowName, SystemName] | undefined;
if (isolated === undefined) void compare();
else workIsolated(() => serve(...isolated));
