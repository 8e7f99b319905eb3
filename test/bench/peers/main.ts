/*
 * Compares RaftMQ with RocketMQ, Kafka, NATS and RabbitMQ, and prints a table. For each row, the
 * systems start with empty disks, run at the same time, warm up, and take turns.
 * docs/concepts/benchmarks.md describes the method.
 *
 *   npm run bench -- peers [--rows NAME,…] [--peers NAME,…] [--warm-up-seconds 30] [--rounds 9]
 *                          [--turn-seconds 1] [--write]
 *
 * Needs Linux with `unshare` and `ip`, Java 17, Maven, Go, micromamba, 16 GiB of memory and 30 GB
 * of disk. `--write` replaces the table on that page with the table of this run.
 */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { say } from '../../say.js';
import { numberOf, selected, takeTurns } from '../turns.js';
import { install, installGrpc, installNats } from './install.js';
import { respondIsolated, startIsolated, workIsolated } from './isolated.js';
import { putInto, rounded, table, warnings, type RowResult } from './report.js';
import { prepareTurns, type Turn } from './row-turns.js';
import { ROWS, type Row, type RowName } from './rows.js';
import { SYSTEMS, type SystemName } from './systems.js';

const { values } = parseArgs({
  options: {
    rows: { type: 'string', default: '' },
    peers: { type: 'string', default: '' },
    'warm-up-seconds': { type: 'string', default: '30' },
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
  if (rows.some(({ clients }) => clients.raftmq === 'Grpc')) installGrpc();
}

async function measure(name: RowName): Promise<RowResult> {
  const row: Row = ROWS[name];
  const systems = systemsOf(row);
  const sides = [];
  // Sequentially: a system that starts on a busy machine can elect leaders again and again.
  for (const system of systems) {
    say(`${name}: starting ${SYSTEMS[system].title}`);
    const child = await startIsolated<{ durationMs: number }, Turn>(
      '--isolated',
      `${name},${system}`,
    );
    sides.push({ ...child, system });
  }
  const durationMs = Math.round(1_000 * turnSeconds * (row.turnScale ?? 1));
  const warmUpRounds = Math.ceil((1_000 * warmUpSeconds) / durationMs);
  const all = await takeTurns(sides, warmUpRounds + rounds, (side) => side.request({ durationMs }));
  for (const side of sides) await side.stop();
  for (const [i, system] of systems.entries()) {
    const rates = all[i]!.map(({ messagesPerSecond }) => rounded(messagesPerSecond));
    const warmUp = rates.splice(0, warmUpRounds);
    say(`${name}, ${system}, messages per second: (${warmUp.join(' ')}) ${rates.join(' ')}`);
  }
  return { row, turns: new Map(systems.map((one, i) => [one, all[i]!.slice(warmUpRounds)])) };
}

async function compare(): Promise<void> {
  installAll();
  const results: RowResult[] = [];
  for (const name of rowNames) results.push(await measure(name));
  const day = new Date().toISOString().slice(0, 10);
  const text = [
    table(results),
    `${rounds} rounds on ${day}, after ${warmUpSeconds} s of warm-up per system and row: ` +
      `${availableParallelism()} cores for servers and client together.`,
    ...results.flatMap(warnings),
  ].join('\n\n');
  say(text);
  if (results.some(({ turns }) => [...turns.values()].flat().some(({ ok }) => ok === 0))) {
    say('FAILED: no message succeeded in a measured turn');
    process.exitCode = 1;
  } else if (values.write === true) putInto('docs/concepts/benchmarks.md', 'peers', text);
}

async function serve(name: RowName, system: SystemName): Promise<never> {
  const row: Row = ROWS[name];
  // Turns of less than a second only check that a row runs, which a smaller backlog does faster.
  const share = Math.min(1, turnSeconds);
  const reads = row.reads && { ...row.reads, backlog: Math.ceil(share * row.reads.backlog) };
  const turn = await prepareTurns(system, { ...row, ...(reads && { reads }) });
  return respondIsolated(({ durationMs }: { durationMs: number }) => turn(durationMs));
}

const isolated = values.isolated?.split(',') as [RowName, SystemName] | undefined;
if (isolated === undefined) void compare();
else workIsolated(() => serve(...isolated));
