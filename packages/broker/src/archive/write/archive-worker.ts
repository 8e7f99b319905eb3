/* The entry point of the thread that job-thread.ts starts. It has a bundle of its own. */

import { parentPort, workerData } from 'node:worker_threads';
import { nodeDisk } from '@raftmq/base';
import { writeArchiveFile, type ArchiveJob } from '@raftmq/broker-store';
import { type JobOutcome } from './job-thread.js';
import { selectRecords } from './select-records.js';

const respond = (outcome: JobOutcome): void => parentPort!.postMessage(outcome);

writeArchiveFile(nodeDisk, workerData as ArchiveJob, selectRecords).then(
  (file) => respond({ file }),
  ({ name, message, code, input }: Error & { code?: unknown; input?: unknown }) =>
    respond({ name, message, code, input }),
);
