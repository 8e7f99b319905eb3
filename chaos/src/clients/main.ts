import { once } from 'node:events';
import { inspect } from 'node:util';
import { createPrng } from '@raftmq/base';
import { HistoryWriter } from '../history/files.js';
import { apacheSdk } from './apache-sdk.js';
import { audit, consume, useOffset } from './consuming.js';
import { type Job, type JobContext } from './job.js';
import { ProducerLoop } from './producing.js';
import { raftmqSdk } from './raftmq-sdk.js';

/* A client process. A message from its parent ends the sending, and is answered; it ends when its parent lets go. */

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
  // Only our own library is on trial.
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
