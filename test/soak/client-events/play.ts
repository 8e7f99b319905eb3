/*
 * Runs one event on a new cluster, in its own namespaces. `main.ts` has built the clients.
 *
 *   play.js DIRECTORY CHECKOUT replicas|witness EVENT CLIENT...
 *
 * Writes the logs to DIRECTORY, and then a `Sample` to its file `sample.json`.
 */
import { writeFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { launcherOf } from '../../baseline.js';
import { say } from '../../say.js';
import { runOnSwitch } from '../network/machines.js';
import { PAUSE_MS_MAX } from './event.js';
import { CLIENTS, EVENTS } from './lists.js';
import { Stage } from './stage.js';
import { type Sample } from './verdict.js';

/** The period begins this long before the event, which also affects the delayed messages of that time. */
const LEAD_IN_MS = 7_000;
const START_TIMEOUT_MS = 180_000;
/** After this time, the sends end although some clients have not recovered. */
const RECOVERY_TIMEOUT_MS = 45_000;
/** A message that is not received in this time after the last send is lost. */
const LOSS_TIMEOUT_MS = 150_000;

const [directory = '', checkout = '', topology, eventName, ...clientNames] = process.argv.slice(2);
const event = EVENTS.find(({ name }) => name === eventName)!;
const clients = CLIENTS.filter(({ name }) => clientNames.includes(name));

const progress = (text: string): void => say(`[${new Date().toISOString().slice(11, 19)}] ${text}`);

async function main(): Promise<void> {
  progress('starting the cluster and the clients');
  const stage = new Stage(launcherOf(checkout), directory, topology === 'witness');
  await stage.open(clients);
  const notStarted = await stage.settle(START_TIMEOUT_MS);
  if (notStarted.length > 0) throw new Error(`these clients do not work: ${notStarted.join(', ')}`);

  const fromMs = Date.now();
  await pause(LEAD_IN_MS);
  progress(event.name);
  const spans = await event.run(stage);
  progress('waiting for the cluster and the clients');
  await stage.repair();
  const late = await stage.settle(RECOVERY_TIMEOUT_MS);
  if (late.length > 0) progress(`not recovered: ${late.join(', ')}`);
  if (spans !== undefined) await stage.locate(fromMs);
  const period = { ...spans, fromMs, toMs: Date.now(), pauseMsMax: PAUSE_MS_MAX[event.kind] };
  const load = Number(loadavg()[0]!.toFixed(1));

  progress('waiting for the last messages');
  await stage.finish(fromMs, LOSS_TIMEOUT_MS);
  const figures = Object.fromEntries(
    stage.applications.map(({ client, ledger }) => [
      client.name,
      ledger.figures(period, Date.now()),
    ]),
  );
  writeFileSync(join(directory, 'sample.json'), JSON.stringify({ load, figures } satisfies Sample));
}

runOnSwitch(() => undefined, main);
