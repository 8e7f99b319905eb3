/*
 * The entry point of a client process, which runs the workloads with one client library and records
 * every call in its own history file.
 *
 * The test runner starts it through `ClientProcess`. IPC messages stop the producers and the
 * consumers. The process exits when its parent disconnects.
 */
import { inspect } from 'node:util';
import { createPrng } from '@raftmq/base';
import { HistoryWriter } from '../history/files.js';
import { apacheSdk } from './apache-sdk.js';
import { audit, auditDeadLetters, consume, useOffset } from './consuming.js';
import {
  JOB_VARIABLE,
  processNameOf,
  type ClientCommand,
  type Job,
  type JobContext,
} from './job.js';
import { ProducerLoop } from './producing.js';
import { raftmqSdk } from './raftmq-sdk.js';
import { remotingSdk } from './remoting-sdk.js';

const logError = (error: unknown): void => void process.stderr.write(`${inspect(error)}\n`);

const SDKS = { raftmq: raftmqSdk, apache: apacheSdk, remoting: remotingSdk } as const;

async function main(job: Job): Promise<unknown> {
  const { client, site, workloads } = job;
  const work: JobContext = {
    ...job,
    sdk: SDKS[job.library](job),
    history: new HistoryWriter(job.historyDirectory, processNameOf(job), site),
    random: createPrng(job.seed).fork(client),
  };
  if (client === 'audit')
    return Promise.all([
      ...workloads.map((workload) => audit(work, workload)),
      ...(workloads.includes('dead') ? [auditDeadLetters(work)] : []),
    ]);
  // An uncaught error inside the official Node.js SDK does not count as a failure.
  if (client === 'apache') process.on('uncaughtException', logError);

  const stopped = { sending: false, consuming: false };
  // The official SDK has no calls for offsets, and the standby has offsets of its own.
  const offsetCalls =
    client === 'raftmq' && site === undefined && workloads.includes('offsets')
      ? (['commit-offset', 'read-offset', 'read-offset'] as const)
      : [];
  const producing = ProducerLoop.start(work);
  const consuming = Promise.all([
    ...workloads.map((workload) => consume(work, workload, stopped)),
    ...offsetCalls.map((op) => useOffset(work, op, stopped)),
  ]);
  const carryOut = async (command: ClientCommand): Promise<void> => {
    stopped[command === 'stop-sending' ? 'sending' : 'consuming'] = true;
    await (command === 'stop-sending' ? (await producing).stop() : consuming);
    work.history.flush();
    process.send!(command);
  };
  process.on('message', (command: ClientCommand) => void carryOut(command));
  return Promise.all([producing, consuming]);
}

process.on('disconnect', () => process.exit(0));
main(JSON.parse(process.env[JOB_VARIABLE]!) as Job).catch((error: unknown) => {
  logError(error);
  process.exit(1);
});
