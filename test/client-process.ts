/* Runs clients in a child process, so that they do not delay the clients that a program observes. */
import { fork, type ChildProcess } from 'node:child_process';

/** A child process that calls {@link serveParent}. It handles one request at a time. */
export class ClientProcess<Request extends object, Response> {
  readonly #child: ChildProcess;
  readonly #exited: Promise<never>;

  /** @param file the compiled program */
  constructor(file: string) {
    // Fewer garbage collections, on one thread, leave more CPU time to the brokers.
    const execArgv = [
      '--min-semi-space-size=64',
      '--max-semi-space-size=64',
      '--single-threaded-gc',
    ];
    this.#child = fork(file, { execArgv, serialization: 'advanced' });
    this.#exited = new Promise((_, reject) =>
      this.#child.once('exit', (code, signal) =>
        reject(new Error(`${file} exited with ${code ?? signal}`)),
      ),
    );
    this.#exited.catch(() => undefined);
  }

  /** @throws if the process exits before it responds */
  request(request: Request): Promise<Response> {
    const response = new Promise<Response>((resolve) => this.#child.once('message', resolve));
    this.#child.send(request);
    return Promise.race([response, this.#exited]);
  }

  /** Sends SIGKILL, so that all connections of the process close at once. */
  kill(): void {
    this.#child.kill('SIGKILL');
  }
}

/** Responds to the requests of a {@link ClientProcess}. Exits if `handle` fails or the parent exits. */
export function serveParent<Request, Response>(
  handle: (request: Request) => Promise<Response>,
): void {
  process.on('message', (request: Request) => {
    void handle(request).then((response) => process.send!(response));
  });
  process.on('disconnect', () => process.exit());
}
