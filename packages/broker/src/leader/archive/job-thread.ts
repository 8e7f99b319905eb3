import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import {
  MqError,
  nodeDisk,
  type CancelTimer,
  type Clock,
  type ErrorCode,
  type Logger,
} from '@raftmq/base';
import { writeArchiveFile, type ArchiveFileInfo, type ArchiveJob } from '@raftmq/broker-store';
import { selectRecords } from './select-records.js';

/** What the worker responds to a job. A cloned error would lose its code and its damaged input. */
export type JobOutcome =
  | { readonly file: ArchiveFileInfo }
  | {
      readonly message: string;
      readonly name?: string;
      readonly code?: unknown;
      readonly input?: unknown;
    };

interface JobThreadOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Default: `archive-worker.js` beside this module or its bundle. */
  readonly program?: string;
}

const IDLE_MS = 20_000;
const JOB_TIMEOUT_MS = 30 * 60_000;

/** Runs archive jobs, one at a time, on a worker thread that exists only while there are jobs. */
export class JobThread {
  readonly #options: JobThreadOptions;
  #worker: Worker | null = null;
  #settle: (outcome: JobOutcome) => void = () => undefined;
  #cancelTimer: CancelTimer = () => undefined;
  #hasWarned = false;
  #isClosed = false;

  constructor(options: JobThreadOptions) {
    this.#options = options;
  }

  /** Implements `RunArchiveJob`. If the thread crashes, the job fails and the next starts a new one. */
  readonly run = async (job: ArchiveJob): Promise<ArchiveFileInfo> => {
    const { logger, program = join(__dirname, 'archive-worker.js') } = this.#options;
    if (this.#isClosed) throw new MqError('HA_NOT_AVAILABLE', 'this replica is stopping');
    // The broker runs from its TypeScript sources, or from the bundle of an application.
    if (this.#worker === null && !existsSync(program)) {
      if (!this.#hasWarned)
        logger.warn(
          { program },
          'archive worker not found; writing archive files on the main thread',
        );
      this.#hasWarned = true;
      return writeArchiveFile(nodeDisk, job, selectRecords);
    }
    const worker = (this.#worker ??= this.#start(program));
    this.#endIn(JOB_TIMEOUT_MS);
    const outcome = await new Promise<JobOutcome>((resolve) => {
      this.#settle = resolve;
      worker.postMessage(job);
    });
    this.#endIn(IDLE_MS);
    if ('file' in outcome) return outcome.file;
    await removeOutput(job).catch(() => undefined);
    const error = outcome.name === 'MqError' ? new MqError(outcome.code as ErrorCode) : new Error();
    throw Object.assign(error, outcome);
  };

  /** Ends the thread. A running job fails. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancelTimer();
    await this.#end();
  }

  #start(program: string): Worker {
    const worker = new Worker(program);
    let reason = 'no error';
    worker.on('message', (outcome: JobOutcome) => this.#settle(outcome));
    worker.on('error', (error) => (reason = error.message));
    worker.on('exit', (exitCode) => {
      if (this.#worker !== worker) return;
      this.#worker = null;
      this.#settle({ message: `the archive worker exited with code ${exitCode} (${reason})` });
    });
    return worker;
  }

  #endIn(delayMs: number): void {
    this.#cancelTimer();
    if (this.#worker !== null)
      this.#cancelTimer = this.#options.clock.setTimer(delayMs, () => void this.#end());
  }

  async #end(): Promise<void> {
    const [worker, settle] = [this.#worker, this.#settle];
    this.#worker = null;
    await worker?.removeAllListeners('message').terminate();
    settle({ message: 'the archive worker was stopped before it finished its job' });
  }
}

/** A thread that has ended could not delete its partial files. */
async function removeOutput({ directory, name }: ArchiveJob): Promise<void> {
  for (const file of await nodeDisk.list(directory))
    if (file.startsWith(`${name}.`)) await nodeDisk.unlink(`${directory}/${file}`);
}
