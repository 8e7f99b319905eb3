/*
 * Finds work that stalls a broker. For each row, it reports each broker's longest turn of the event
 * loop in CPU time (the leader first), the longest wait of another client's sends, and elections.
 *
 *   npm run bench -- stalls [--rows A,B] [--base COMMIT|CHECKOUT] [--max-turn-ms N] [--profile DIR]
 *
 * `--base` also runs each row on another build. `--profile` writes a CPU profile of each broker.
 * Exits with code 1 if a row of this build fails, causes an election or exceeds `--max-turn-ms`.
 * To add rows, write a file like sends.ts and list it in `ROWS`.
 */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { errorText } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { buildCommit, launcherOf } from '../../baseline.js';
import { compiled } from '../../checkout.js';
import { RAFTMQ, startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { numberOf, selected } from '../turns.js';
import { type Row, type Rows } from './row.js';
import { SEND_ROWS } from './sends.js';

const ROWS: Rows = { ...SEND_ROWS };

const OTHER_TOPIC = 'other-client';
const SEND_INTERVAL_MS = 5;
/** Followers apply and index after the response. */
const AFTERWARD_MS = 1_000;

const { values } = parseArgs({
  options: {
    rows: { type: 'string', default: '' },
    base: { type: 'string' },
    'max-turn-ms': { type: 'string', default: 'Infinity' },
    profile: { type: 'string' },
  },
});

interface Result {
  readonly turnsMs: readonly number[];
  readonly waitMs: number;
  readonly elections: number;
  readonly failure: string | null;
}

/** Starts or ends the measurement of turn-preload.ts. */
async function longestTurnMs(node: ClusterNode, directory: string): Promise<number> {
  const file = join(directory, String(node.pid));
  rmSync(file, { force: true });
  node.signal('SIGURG');
  await waitFor(() => existsSync(file), `${node.name} reports its longest turn`);
  return Number(readFileSync(file, 'utf8'));
}

async function measure(row: Row, cluster: Cluster, directory: string): Promise<Result> {
  await cluster.createTopic(OTHER_TOPIC);
  const leader = await cluster.leader();
  const brokers = [...new Set([leader, ...cluster.brokers()])];
  const turns = () => Promise.all(brokers.map((node) => longestTurnMs(node, directory)));
  const terms = () => Promise.all(brokers.map((node) => node.metric('raftmq_raft_term')));
  const work = await row.prepare(cluster, leader);
  const other = cluster.remoting(leader);
  for (let i = 0; i < 20; i++) await other.send(OTHER_TOPIC, 'warm-up');
  const termsBefore = await terms();
  await turns();

  let failure: string | null = null;
  const fail = (error: unknown): void => void (failure ??= errorText(error));
  let endMs = Infinity;
  void work()
    .catch(fail)
    .then(() => (endMs = performance.now() + AFTERWARD_MS));
  let waitMs = 0;
  while (performance.now() < endMs) {
    const sentAtMs = performance.now();
    await other.send(OTHER_TOPIC, 'small').catch(fail);
    waitMs = Math.max(waitMs, performance.now() - sentAtMs);
    await sleep(SEND_INTERVAL_MS);
  }
  const turnsMs = await turns();
  const elections = Math.max(...(await terms()).map((term, i) => term - termsBefore[i]!));
  return { turnsMs, waitMs, elections, failure };
}

function printLine(name: string, build: string, ...cells: readonly (string | number)[]): void {
  const figures = cells.map((cell) => ` ${String(cell).padStart(20)}`).join('');
  process.stdout.write(`${name.padEnd(26)}${build.padEnd(6)}${figures}\n`);
}

async function run(name: string, build: string, launcher: string): Promise<Result> {
  const row = ROWS[name]!;
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-turns-'));
  const profiles = values.profile === undefined ? '' : resolve(values.profile, name, build);
  if (profiles !== '') mkdirSync(profiles, { recursive: true });
  const variables = {
    NODE_OPTIONS: `--require ${JSON.stringify(compiled('bench/stalls/turn-preload.ts'))}`,
    RAFTMQ_TEST_TURNS: directory,
    RAFTMQ_TEST_PROFILES: profiles,
  };
  const options = { replicas: 3, ...row.cluster, processes: true, launcher, variables };
  const cluster = await startCluster(options);
  try {
    const result = await measure(row, cluster, directory);
    const { turnsMs, waitMs, elections, failure } = result;
    const turns = turnsMs.map(Math.round).join(' / ');
    printLine(name, build, turns, Math.round(waitMs), elections, failure ?? 'ok');
    return result;
  } finally {
    await cluster.stop();
    rmSync(directory, { recursive: true });
  }
}

async function main(): Promise<void> {
  const names = selected('--rows', values.rows, ROWS);
  const maxTurnMs = numberOf('--max-turn-ms', values['max-turn-ms'], 1);
  let { base } = values;
  if (base !== undefined && !existsSync(launcherOf(base))) base = buildCommit(base);
  printLine('row', 'build', 'turns (CPU ms)', 'other client (ms)', 'elections', 'result');
  for (const name of names) {
    const { turnsMs, waitMs, elections, failure } = await run(name, 'this', RAFTMQ);
    const turnMs = Math.max(...turnsMs);
    if (failure !== null || elections > 0 || turnMs > maxTurnMs) process.exitCode = 1;
    if (base === undefined) continue;
    const old = await run(name, 'base', launcherOf(base));
    const ratios = [turnMs / Math.max(...old.turnsMs), waitMs / old.waitMs];
    printLine(name, 'ratio', ...ratios.map((ratio) => ratio.toFixed(2)));
  }
}

void main();
