import { errorText, type Prng } from '@raftmq/base';
import { type Outcome, type Span, type Workload } from '../history/events.js';
import { type HistoryWriter } from '../history/files.js';
import { nowMs, within } from '../util/time.js';
import { type ClientName, type Sdk } from './sdk.js';

/** Far beyond all timeouts of the libraries. */
export const CALL_MS_MAX = 60_000;
/** After a call that failed. */
export const PAUSE_MS = 100;
export const DELAY_MS_MAX = 5_000;

/** What a client process is told at its start. */
export interface Job {
  /** `audit` reads everything in the end. */
  readonly client: ClientName | 'audit';
  readonly library: ClientName;
  readonly endpoints: string;
  /** Of the names of topics and consumer groups. */
  readonly prefix: string;
  readonly workloads: readonly Workload[];
  /** Sends a second, of all workloads together. */
  readonly rate: number;
  /** Whether the brokers' errors tell a message that was not stored from one that may be. */
  readonly hasDefiniteErrors: boolean;
  readonly seed: number;
  readonly timeoutMs: number;
  readonly historyDirectory: string;
}

/** A job while it is done. */
export interface JobContext extends Job {
  readonly sdk: Sdk;
  readonly history: HistoryWriter;
  readonly random: Prng;
}

/** Of the topic of a workload, and of its consumer group. */
export const nameOf = (prefix: string, workload: Workload): string => `${prefix}-${workload}`;
export const auditGroupOf = (prefix: string, workload: Workload): string =>
  `${prefix}-${workload}-audit`;

/** Makes a call, and says how it went. Never rejects. */
export async function timed<T>(
  call: () => Promise<T>,
  isRefusal: (error: unknown) => boolean = () => false,
): Promise<[Span & { outcome: Outcome; error?: string }, T | undefined]> {
  const fromMs = nowMs();
  try {
    const response = await within(CALL_MS_MAX, call());
    return [{ fromMs, toMs: nowMs(), outcome: 'ok' }, response];
  } catch (error) {
    const outcome = isRefusal(error) ? 'refused' : 'unknown';
    return [{ fromMs, toMs: nowMs(), outcome, error: errorText(error).slice(0, 200) }, undefined];
  }
}
