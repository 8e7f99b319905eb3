/*
 * Runs all official clients at once, unmodified and with default settings, through faults and
 * operations. Each event gets a new cluster: what `raftmq init` writes for two broker groups with
 * floating addresses.
 *
 *   npm run soak -- client-events [EVENT...] [--client NAME]... [--checkout DIR] [--witness]
 *   npm run soak -- client-events --publish
 *
 * `--checkout` takes the servers from another built checkout. `--witness` gives both broker groups
 * two replicas and a witness on a third machine; the cluster then has two NameServers.
 * `--publish` runs nothing: it adds all runs of this checkout's servers since the last `--publish` to
 * the figures of docs/reference/client-events.md. The logs are in `.build/jobs/client-events`.
 *
 * Exits with code 1 if a client fails in an event: see `verdict.ts`.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { errorText, VERSION } from '@raftmq/base';
import { CHECKOUT, compiled } from '../../checkout.js';
import { say } from '../../say.js';
import { verdict } from '../programs.js';
import { type Client } from './client.js';
import { type ClusterEvent } from './event.js';
import { CLIENTS, EVENTS } from './lists.js';
import { publishRecords, record, WORK, type Origin } from './results.js';
import { decide, judge, longestPauseMs, REPETITIONS, seconds, type Sample } from './verdict.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    client: { type: 'string', multiple: true, default: [] },
    checkout: { type: 'string', default: CHECKOUT },
    witness: { type: 'boolean', default: false },
    publish: { type: 'boolean', default: false },
  },
});
const checkout = resolve(values.checkout);

/** The named members of a list in its order, or all of them. */
function select<T extends { name: string }>(all: readonly T[], names: readonly string[]): T[] {
  const known = all.map(({ name }) => name);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`"${unknown}" is unknown; use ${known.join(', ')}`);
  return all.filter(({ name }) => names.length === 0 || names.includes(name));
}

/** @throws if the event cannot be run to its end */
function play(event: ClusterEvent, clients: readonly Client[]): Sample {
  const directory = join(WORK, `${event.name}-${new Date().toISOString().replace(/\W/g, '')}`);
  mkdirSync(directory, { recursive: true });
  say(`The logs are in ${directory}`);
  const names = [event, ...clients].map(({ name }) => name);
  const args = [directory, checkout, values.witness ? 'witness' : 'replicas', ...names];
  const program = compiled('soak/client-events/play.ts');
  const { status, signal } = spawnSync(process.execPath, [program, ...args], { stdio: 'inherit' });
  if (status !== 0) throw new Error(`${event.name} ended with ${signal ?? `exit code ${status}`}`);
  return JSON.parse(readFileSync(join(directory, 'sample.json'), 'utf8')) as Sample;
}

/** Plays an event, and prints and records its figures at once, so that no later step can lose a miss. */
function measure(event: ClusterEvent, clients: readonly Client[], repetition = 0): Sample {
  const sample = play(event, clients);
  for (const client of clients) {
    const figures = sample.figures[client.name]!;
    const { acknowledged, lost, reordered, repeated, failedCalls } = figures;
    const { misses, exemptions } = judge(client, event, figures);
    say(
      `${client.name}: longest pause ${seconds(longestPauseMs(figures))}${exemptions.length > 0 ? ' (exempt)' : ''}; ` +
        `${acknowledged} sent, ${lost} lost, ${reordered} reordered, ${repeated} repeated, ${failedCalls} failed calls`,
    );
    if (misses.length > 0)
      say(`NOTE ${client.name} missed a limit in ${event.name}: ${misses.join(', ')}`);
  }
  const origin: Origin = {
    date: new Date().toISOString().slice(0, 10),
    conditions: `RaftMQ ${VERSION} on Node.js ${process.versions.node}, ${availableParallelism()} cores`,
    hasWitnesses: values.witness,
    load: sample.load,
  };
  if (checkout === CHECKOUT)
    record({ event: event.name, repetition, origin, figures: sample.figures });
  return sample;
}

function check(event: ClusterEvent, clients: readonly Client[]): void {
  const { figures } = measure(event, clients);
  const failure = decide(event, clients, figures, (client, repetition) => {
    say(`\n${event.name} with ${client.name} alone (${repetition} of ${REPETITIONS})`);
    return measure(event, [client], repetition).figures[client.name]!;
  });
  const hasMiss = clients.some((one) => judge(one, event, figures[one.name]!).misses.length > 0);
  if (hasMiss && checkout === CHECKOUT)
    say('NOTE To put the misses on the page, run: npm run soak -- client-events --publish');
  verdict(failure === undefined, failure === undefined ? event.name : `${event.name}: ${failure}`);
}

if (values.publish) {
  if (process.argv.length > 3)
    throw new Error('--publish takes all recorded runs; remove the other arguments');
  say(`Runs published: ${publishRecords()}. To update the page, run: npm run docs:generate`);
} else {
  const events = select(EVENTS, positionals);
  const clients = select(CLIENTS, values.client);
  say('building the clients');
  for (const client of clients) client.prepare();
  for (const [i, event] of events.entries()) {
    say(`\n${event.name} (${i + 1} of ${events.length})`);
    try {
      check(event, clients);
    } catch (error) {
      verdict(false, errorText(error));
    }
  }
}
