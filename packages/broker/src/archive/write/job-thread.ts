import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { MqError, nodeDisk, type ErrorCode, type Logger, type SchedulingClock } from '@raftmq/base';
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
  readonly clock: SchedulingClock;
  readonly logger: Logger;
  /** Default: `archive-worker.js` beside this module or its bundle. */
  readonly program?: string;
}

const JOB_TIMEOUT_MS = 30 * 60_000;

/**
 * Runs archive jobs, one at a time. Each has a worker thread of its own, whose end frees all its memory:
 * the memory watermark can neither collect the garbage of that thread, nor slow it down.
 */
export class JobThread {
  readonly #options: JobThreadOptions;
  #worker: Worker | null = null;
  #hasWarned = false;
  #isClosed = false;

  constructor(options: JobThreadOptions) {
    this.#options = options;
  }

  /** Implements `RunArchiveJob`. If the thread crashes, only the job fails. */
  readonly run = async (job: ArchiveJob): Promise<ArchiveFileInfo> => {
    const { logger, program = join(__dirname, 'archive-worker.js') } = this.#options;
    if (this.#isClosed) throw new MqError('HA_NOT_AVAILABLE', 'this replica is stopping');
    // The broker runs from its TypeScript sources, or from the bundle of an application.
    if (!existsSync(program)) {
      if (!this.#hasWarned)
        logger.warn(
          { program },
          'archive worker not found; writing archive files on the main thread',
        );
      this.#hasWarned = true;
      return writeArchiveFile(nodeDisk, job, selectRecords);
    }
    const outcome = await this.#runInWorker(program, job);
    if ('file' in outcome) return outcome.file;
    await removeOutput(job).catch(() => undefined);
    const error = outcome.name === 'MqError' ? new MqError(outcome.code as ErrorCode) : new Error();
    throw Object.assign(error, outcome);
  };

  /** Ends the thread. A running job fails. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#worker?.terminate();
  }

  /** Resolves when the thread has ended. */
  #runInWorker(program: string, job: ArchiveJob): Promise<JobOutcome> {
    const worker = (this.#worker = new Worker(program, { workerData: job }));
    const end = (): void => void worker.terminate();
    const cancelTimer = this.#options.clock.setTimer(JOB_TIMEOUT_MS, end);
    let outcome: JobOutcome = {
      message: 'the archive worker was stopped before it finished its job',
    };
    worker.on('message', (response: JobOutcome) => {
      outcome = response;
      end();
    });
    worker.on('error', ({ message }) => {
      outcome = { message: `the archive worker crashed (${message})` };
    });
    return new Promise((resolve) => {
      worker.on('exit', () => {
        cancelTimer();
        this.#worker = null;
        resolve(outcome);
      });
    });
  }
}

/** A thread that has ended could not delete its partial files. */
async function removeOutput({ directory, name }: ArchiveJob): Promise<void> {
  for (const file of await nodeDisk.list(directory))
    if (file.startsWith(`${name}.`)) await nodeDisk.unlink(`${directory}/${file}`);
}
