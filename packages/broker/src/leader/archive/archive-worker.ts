/* The entry point of the thread that job-thread.ts starts. It has a bundle of its own. */

import { parentPort } from 'node:worker_threads';
import { DeadBuffers, nodeDisk, v8Heap } from '@raftmq/base';
import { writeArchiveFile, type ArchiveJob } from '@raftmq/broker-store';
import { type JobOutcome } from './job-thread.js';
import { selectRecords } from './select-records.js';

const CHECK_INTERVAL_MS = 20;
const STEP_BYTES_MIN = 12 * 1024 * 1024;

const heap = v8Heap();
const respond = (outcome: JobOutcome): void => parentPort!.postMessage(outcome);

parentPort!.on('message', (job: ArchiveJob) => {
  const buffers = new DeadBuffers(
    heap,
    Math.max(STEP_BYTES_MIN, 2 * (job.bufferBytes ?? Infinity)),
  );
  const timer = setInterval(() => buffers.check(), CHECK_INTERVAL_MS);
  writeArchiveFile(nodeDisk, job, selectRecords)
    .finally(() => {
      clearInterval(timer);
      // An idle thread would keep its garbage.
      heap.collect();
    })
    .then(
      (file) => respond({ file }),
      ({ name, message, code, input }: Error & { code?: unknown; input?: unknown }) =>
        respond({ name, message, code, input }),
    );
});
