/*
 * Runs all official clients at once, unmodified and with default settings, through faults and
 * operations. The cluster is what `raftmq init` writes for two broker groups with floating addresses.
 *
 *   npm run soak -- client-events [EVENT...] [--client NAME]... [--checkout DIR] [--witness | --save]
 *
 * `--checkout` takes the servers from another built checkout. `--witness` gives both broker groups
 * two replicas and a witness on a third machine; the cluster then has two NameServers.
 * `--save` records the figures of these
 * events for docs/reference/client-events.md. The logs are in `.build/client-events`.
 *
 * Exits with code 1 if a client misses a limit in an event: see `verdict.ts`.
 */
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism, loadavg } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { launcherOf } from '../../baseline.js';
import { CHECKOUT } from '../../checkout.js';
import { say } from '../../say.js';
import { runOnSwitch } from '../network/machines.js';
import { verdict } from '../programs.js';
import { PAUSE_MS_MAX, type ClusterEvent } from './event.js';
import { type Figures, type Period } from './ledger.js';
import { CLIENTS, EVENTS } from './lists.js';
import { saveResults, type EventResult } from './results.js';
import { Stage } from './stage.js';
import { judge, longestPauseMs, seconds } from './verdict.js';

const LOGS = join(CHECKOUT, '.build', 'client-events');
/** A period begins this long before its event, which also affects the delayed messages of that time. */
const LEAD_IN_MS = 7_000;
const START_TIMEOUT_MS = 180_000;
/** After this time, the next event starts although some clients have not recovered. */
const RECOVERY_TIMEOUT_MS = 45_000;
/** A message that is not received in this time after the last event is lost. */
const LOSS_TIMEOUT_MS = 150_000;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    client: { type: 'string', multiple: true, default: [] },
    checkout: { type: 'string', default: CHECKOUT },
    witness: { type: 'boolean', default: false },
    save: { type: 'boolean', default: false },
  },
});

/** The named members of a list in its order, or all of them. */
function select<T extends { name: string }>(all: readonly T[], names: readonly string[]): T[] {
  const known = all.map(({ name }) => name);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`"${unknown}" is unknown; use ${known.join(', ')}`);
  return all.filter(({ name }) => names.length === 0 || names.includes(name));
}

const events = select(EVENTS, positionals);
const clients = select(CLIENTS, values.client);
if (values.save && clients.length < CLIENTS.length)
  throw new Error('--save records whole events; remove --client');
if (values.save && values.witness)
  throw new Error('--save records the figures of three replicas; remove --witness');

const startedAtMs = Date.now();
const progress = (text: string): void => say(`[${new Date().toISOString().slice(11, 19)}] ${text}`);

function conditions(): string {
  const file = readFileSync(join(values.checkout, 'package.json'), 'utf8');
  const { version } = JSON.parse(file) as { version: string };
  return `RaftMQ ${version} on Node.js ${process.versions.node}, ${availableParallelism()} cores`;
}

/** Runs an event, repairs the cluster, and waits for the clients. */
async function play(stage: Stage, event: ClusterEvent, fromMs: number): Promise<Period> {
  await pause(LEAD_IN_MS);
  const spans = await event.run(stage);
  progress('  waiting for the cluster and the clients');
  await stage.repair();
  const late = await stage.settle(RECOVERY_TIMEOUT_MS);
  if (late.length > 0) progress(`  not recovered: ${late.join(', ')}`);
  if (spans !== undefined) await stage.locate(fromMs);
  return { ...spans, fromMs, toMs: Date.now(), pauseMsMax: PAUSE_MS_MAX[event.kind] };
}

function report(stage: Stage, event: ClusterEvent, period: Period): EventResult['cells'] {
  say(`\n${event.name}`);
  const cells: Record<string, Figures & { release: string }> = {};
  for (const { client, ledger } of stage.applications) {
    const figures = ledger.figures(period, Date.now());
    const { misses, exemptions } = judge(client, event, figures);
    const { acknowledged, lost, reordered, repeated, failedCalls } = figures;
    verdict(
      misses.length === 0,
      `${client.name}: longest pause ${seconds(longestPauseMs(figures))}${exemptions.length > 0 ? ' (exempt)' : ''}; ` +
        `${acknowledged} sent, ${lost} lost, ${reordered} reordered, ${repeated} repeated, ${failedCalls} failed calls`,
    );
    if (misses.length > 0) say(`         ${misses.join(', ')}`);
    cells[client.name] = { release: client.release, ...figures };
  }
  return cells;
}

async function main(): Promise<void> {
  rmSync(LOGS, { recursive: true, force: true });
  mkdirSync(LOGS, { recursive: true });
  progress('starting the cluster');
  const stage = new Stage(launcherOf(values.checkout), LOGS, values.witness);
  await stage.open(clients);
  progress('waiting until all clients send and receive');
  const late = await stage.settle(START_TIMEOUT_MS);
  if (late.length > 0) throw new Error(`these clients do not work: ${late.join(', ')}`);

  const played: { event: ClusterEvent; period: Period; load: number }[] = [];
  for (const event of events) {
    progress(`${event.name} (${played.length + 1} of ${events.length})`);
    const period = await play(stage, event, played.at(-1)?.period.toMs ?? Date.now());
    played.push({ event, period, load: Number(loadavg()[0]!.toFixed(1)) });
    const pauses = stage.applications.map(
      ({ client, ledger }) =>
        `${client.name} ${seconds(longestPauseMs(ledger.figures(period, Date.now())))}`,
    );
    progress(`  load ${played.at(-1)!.load}; longest pauses so far: ${pauses.join(', ')}`);
  }
  progress('waiting for the last messages');
  await stage.finish(played[0]!.period.fromMs, LOSS_TIMEOUT_MS);

  const origin = { date: new Date().toISOString().slice(0, 10), conditions: conditions() };
  const results = Object.fromEntries(
    played.map(({ event, period, load }) => [
      event.name,
      { ...origin, load, cells: report(stage, event, period) },
    ]),
  );
  say(`\nThe run took ${((Date.now() - startedAtMs) / 60_000).toFixed(1)} minutes.`);
  if (!values.save) return;
  saveResults(results);
  say('To update the page, run: npm run docs:generate');
}

runOnSwitch(() => clients.forEach((client) => client.prepare()), main);
