import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { type HistoryWriter } from '../history/files.js';
import { nowMs } from '../util/time.js';
import { type Job } from './job.js';

/** A process that does a job, as the run sees it. */
export class ClientProcess {
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;

  constructor(job: Job, logDirectory: string, history: HistoryWriter) {
    const logFile = join(logDirectory, `client-${job.client}.log`);
    const log = openSync(logFile, 'a');
    // Detached, so that Ctrl-C reaches the run alone.
    this.#child = fork(join(__dirname, 'chaos-client.js'), [JSON.stringify(job)], {
      stdio: ['ignore', log, log, 'ipc'],
      detached: true,
    });
    closeSync(log);
    this.#ended = once(this.#child, 'exit').then(([code]) => {
      if (code !== 0)
        history.add({
          op: 'trouble',
          atMs: nowMs(),
          rule: 'crashed',
          text: `client ${job.client} ended: see ${logFile}`,
        });
    });
  }

  /** Resolves when all its sends are in its history. Its consumers go on. */
  async stopSending(): Promise<void> {
    this.#child.send('stop', () => undefined);
    await Promise.race([once(this.#child, 'message'), this.#ended]);
  }

  async close(): Promise<void> {
    if (this.#child.connected) this.#child.disconnect();
    await this.#ended;
  }
}
