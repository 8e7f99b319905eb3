/* The recorded figures, from which the page is generated. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../../checkout.js';
import { type Figures } from './ledger.js';

const FILE = join(CHECKOUT, 'test', 'soak', 'client-events', 'results.json');

/** One run of one event. */
export interface EventResult {
  /** As YYYY-MM-DD. */
  readonly date: string;
  /** The versions of RaftMQ and Node.js, and the processors. */
  readonly conditions: string;
  /** The machine's load average over the last minute of the event. */
  readonly load: number;
  /** By the name of the client. */
  readonly cells: Readonly<Record<string, Figures & { readonly release: string }>>;
}

/** By the name of the event. */
export type Results = Readonly<Record<string, EventResult>>;

export const readResults = (): Results => JSON.parse(readFileSync(FILE, 'utf8')) as Results;

/** Replaces the recorded results of these events, and keeps those of the others. */
export function saveResults(results: Results): void {
  writeFileSync(FILE, `${JSON.stringify({ ...readResults(), ...results }, null, 2)}\n`);
}
