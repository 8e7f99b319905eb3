/*
 * The published figures, from which the page is generated.
 *
 * Invariant: a miss is never removed or replaced. Every complete run is recorded, all records are published
 * together, and a later run replaces only the row of the table.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { appendJsonLine, readJsonLines } from '../../json-lines.js';
import { type Figures } from './ledger.js';
import { CLIENTS, EVENTS } from './lists.js';
import { judge, longestPauseMs, seconds, type Sample } from './verdict.js';

export const WORK = join(CHECKOUT, '.build', 'jobs', 'client-events');
const RECORDS = join(WORK, 'unpublished.jsonl');
const FILE = join(CHECKOUT, 'test', 'soak', 'client-events', 'results.json');

export interface Origin {
  /** As YYYY-MM-DD. */
  readonly date: string;
  /** The versions of RaftMQ and Node.js, and the processors. */
  readonly conditions: string;
  readonly hasWitnesses?: boolean;
  /** See {@link Sample.load}. */
  readonly load: number;
}

/** One run of one event. */
export interface Run extends Pick<Sample, 'figures'> {
  readonly event: string;
  /** From 1 if it repeats the last miss of its only client in this event, otherwise 0. */
  readonly repetition: number;
  readonly origin: Origin;
}

/** The latest run of an event with all clients and three replicas. */
interface Row extends Origin {
  /** By the name of the client. */
  readonly cells: Readonly<Record<string, Figures & { readonly release: string }>>;
}

export interface Miss extends Origin {
  readonly event: string;
  readonly client: string;
  /** One text for each missed limit. */
  readonly misses: readonly string[];
  /** The same for each repetition, or its longest pause if it missed no limit. */
  readonly repetitions: readonly { readonly text: string; readonly missed: boolean }[];
}

export interface Results {
  /** By the name of the event. */
  readonly rows: Readonly<Record<string, Row>>;
  /** Oldest first. */
  readonly misses: readonly Miss[];
}

export const readResults = (): Results => JSON.parse(readFileSync(FILE, 'utf8')) as Results;

/** Pure. */
export function withRun({ rows, misses }: Results, run: Run): Results {
  const event = EVENTS.find(({ name }) => name === run.event)!;
  const clients = CLIENTS.filter(({ name }) => name in run.figures);
  const all = [...misses];
  for (const client of clients) {
    const figures = run.figures[client.name]!;
    const cell = { event: event.name, client: client.name };
    const texts = judge(client, event, figures).misses;
    const missed = texts.length > 0;
    const i = all.findLastIndex((one) => one.event === cell.event && one.client === cell.client);
    if (run.repetition === 0 || i < 0) {
      if (missed) all.push({ ...cell, ...run.origin, misses: texts, repetitions: [] });
      continue;
    }
    const text = missed ? texts.join(', ') : seconds(longestPauseMs(figures));
    all[i] = { ...all[i]!, repetitions: [...all[i]!.repetitions, { text, missed }] };
  }
  if (clients.length < CLIENTS.length || run.origin.hasWitnesses === true)
    return { rows, misses: all };
  const cells = Object.fromEntries(
    clients.map(({ name, release }) => [name, { release, ...run.figures[name]! }]),
  );
  return { rows: { ...rows, [event.name]: { ...run.origin, cells } }, misses: all };
}

/** Keeps a run for {@link publishRecords}. */
export function record(run: Run): void {
  appendJsonLine(RECORDS, run);
}

/** Adds all recorded runs to the published figures. @returns their number */
export function publishRecords(): number {
  const runs = readJsonLines<Run>(RECORDS);
  writeFileSync(FILE, `${JSON.stringify(runs.reduce(withRun, readResults()), null, 2)}\n`);
  rmSync(RECORDS, { force: true });
  return runs.length;
}
