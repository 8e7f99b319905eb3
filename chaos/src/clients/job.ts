import { errorText, isMqError, type Prng } from '@raftmq/base';
import { type Outcome, type Span, type Workload } from '../history/events.js';
import { type HistoryWriter } from '../history/files.js';
import { nowMs, within } from '../util/time.js';
import { type ClientName, type Login, type Sdk } from './sdk.js';

/** Much longer than any timeout of the client libraries. */
export const CALL_MS_MAX = 60_000;
/** The pause after a failed call. */
export const PAUSE_MS = 100;
export const DELAY_MS_MAX = 5_000;

/** The variable that holds a client process's job. A job has a password, so it is not an argument. */
export const JOB_VARIABLE = 'CHAOS_JOB';

/** The parameters of a client process. */
export interface Job {
  /** The `audit` client performs the final read. */
  readonly client: ClientName | 'audit';
  readonly library: ClientName;
  /** Set for the clients of the standby cluster. */
  readonly site?: 'standby' | undefined;
  readonly endpoints: string;
  readonly login: Login;
  /** For the remoting client: the NameServer addresses, and the directory of its jars. */
  readonly nameServers?: string | undefined;
  readonly remotingJars?: string | undefined;
  /** Whether the remoting client keeps its default intervals and timeouts. */
  readonly hasRemotingDefaults?: boolean;
  /** The prefix of topic and consumer group names. */
  readonly prefix: string;
  readonly workloads: readonly Workload[];
  /** Sends per second, over all workloads except `bulk`. */
  readonly rate: number;
  readonly bulkBytesPerSecond: number;
  /** Whether broker errors distinguish "not stored" from "outcome unknown". */
  readonly hasDefiniteErrors: boolean;
  readonly seed: number;
  readonly timeoutMs: number;
  readonly historyDirectory: string;
  readonly logDirectory: string;
}

/** The name of a client process, in file names and message ids. */
export const processNameOf = ({ client, site }: Job): string =>
  site === undefined ? client : `${client}-${site}`;

/** The test runner's commands. A client process repeats a command when it has carried it out. */
export type ClientCommand = 'stop-sending' | 'stop-consuming';

/** A job with the resources of its process. */
export interface JobContext extends Job {
  readonly sdk: Sdk;
  readonly history: HistoryWriter;
  readonly random: Prng;
}

/** The name of a workload's topic, and of its consumer group. */
export const nameOf = (prefix: string, workload: Workload): string => `${prefix}-${workload}`;
export const auditGroupOf = (prefix: string, workload: Workload): string =>
  `${prefix}-${workload}-audit`;

/** Makes a call, and returns its timing and outcome. Never rejects. */
export async function timed<T>(
  call: () => Promise<T>,
  isRefusal: (error: unknown) => boolean = () => false,
): Promise<[Span & { outcome: Outcome; error?: string; code?: string }, T | undefined]> {
  const fromMs = nowMs();
  try {
    const response = await within(CALL_MS_MAX, call());
    return [{ fromMs, toMs: nowMs(), outcome: 'ok' }, response];
  } catch (error) {
    const outcome = isRefusal(error) ? 'refused' : 'unknown';
    const cause = {
      error: errorText(error).slice(0, 200),
      ...(isMqError(error) && { code: error.code }),
    };
    return [{ fromMs, toMs: nowMs(), outcome, ...cause }, undefined];
  }
}
