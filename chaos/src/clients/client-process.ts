import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { type HistoryWriter } from '../history/files.js';
import { nowMs } from '../util/time.js';
import { JOB_VARIABLE, processNameOf, type ClientCommand, type Job } from './job.js';

/** The test runner's handle on a client process. */
export class ClientProcess {
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;

  constructor(job: Job, history: HistoryWriter) {
    const logFile = join(job.logDirectory, `client-${processNameOf(job)}.log`);
    const log = openSync(logFile, 'a');
    const caFile = job.login.tls?.rootCertificatesFile;
    // Detached, so that Ctrl-C reaches only the test runner.
    this.#child = fork(join(__dirname, 'chaos-client.js'), {
      env: {
        ...process.env,
        [JOB_VARIABLE]: JSON.stringify(job),
        // The official SDK has no option for a CA.
        ...(caFile === undefined ? {} : { GRPC_DEFAULT_SSL_ROOTS_FILE_PATH: caFile }),
      },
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
          text: `client ${job.client} exited unexpectedly; see ${logFile}`,
        });
    });
  }

  /** Resolves when the producers or consumers have stopped, and their calls are in the history. */
  async command(command: ClientCommand): Promise<void> {
    this.#child.send(command, () => undefined);
    await Promise.race([once(this.#child, 'message'), this.#ended]);
  }

  async close(): Promise<void> {
    if (this.#child.connected) this.#child.disconnect();
    await this.#ended;
  }
}
