import { inspect } from 'node:util';
import { parentPort } from 'node:worker_threads';
import { type WorkerResponse } from './test-worker.js';

/** The worker's side of {@link TestWorker}: responds to each request from the test. */
export function serve<Q, A>(run: (question: Q) => Promise<A>): void {
  const port = parentPort!;
  const tell = (response: WorkerResponse<A>): void => port.postMessage(response);
  port.on('message', (question: Q) => {
    run(question).then(
      (response) => tell({ ok: true, response }),
      (error: unknown) => tell({ ok: false, error: inspect(error, { depth: 4 }) }),
    );
  });
}
