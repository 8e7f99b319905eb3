/*
 * The entry point of a client process, which runs the workloads with one client library and records
 * every call in its own history file.
 *
 * The test runner starts it through `ClientProcess`. An IPC message stops the producers and is
 * confirmed when all sends are recorded. The process exits when its parent disconnects.
 */
import { once } from 'node:events';
import { inspect } from 'node:util';
import { createPrng } from '@raftmq/base';
import { HistoryWriter } from '../history/files.js';
import { apacheSdk } from './apache-sdk.js';
import { audit, consume, useOffset } from './consuming.js';
import { type Job, type JobContext } from './job.js';
import { ProducerLoop } from './producing.js';
import { raftmqSdk } from './raftmq-sdk.js';

const logError = (error: unknown): void => void process.stderr.write(`${inspect(error)}\n`);

async function main(job: Job): Promise<unknown> {
  const { client, endpoints, workloads } = job;
  const work: JobContext = {
    ...job,
    sdk: job.library === 'apache' ? apacheSdk(endpoints) : raftmqSdk(endpoints),
    history: new HistoryWriter(job.historyDirectory, client),
    random: createPrng(job.seed).fork(client),
  };
  if (client === 'audit') return Promise.all(workloads.map((workload) => audit(work, workload)));
  // Only a crash of `@raftmq/client` counts as a failure.
  if (client === 'apache') process.on('uncaughtException', logError);

  let isOver = false;
  const produce = async (): Promise<void> => {
    const [producing] = await Promise.all([ProducerLoop.start(work), once(process, 'message')]);
    isOver = true;
    await producing.stop();
    work.history.flush();
    process.send!('stopped');
  };
  // The official SDK has no calls for offsets.
  const offsetCalls =
    client === 'raftmq' && workloads.includes('offsets')
      ? (['commit-offset', 'read-offset', 'read-offset'] as const)
      : [];
  return Promise.all([
    produce(),
    ...workloads.map((workload) => consume(work, workload, () => isOver)),
    ...offsetCalls.map((op) => useOffset(work, op)),
  ]);
}

process.on('disconnect', () => process.exit(0));
main(JSON.parse(process.argv[2]!) as Job).catch((error: unknown) => {
  logError(error);
  process.exit(1);
});
