/* The process of the gRPC consumer group. Like the SDKs, it acknowledges each message on its own. */
import { consumersOf, LoadRecorder, openTarget, runReads } from '@raftmq/cli';
import { serveParent } from '../../client-process.js';
import { tally, type Turn } from './turn.js';

const CONSUMERS = 4;
const POLLS_PER_CONSUMER = 16;
const SHAPE = { group: 'mixed-grpc', batch: 32, ackBatch: 1 };

async function consume(turn: Turn, count: (messages: number) => void): Promise<void> {
  const target = await openTarget({
    connection: { endpoints: turn.endpoints },
    topics: [turn.topic],
    queues: null,
    group: SHAPE.group,
    headers: 'java',
  });
  const reads = consumersOf(target, SHAPE, POLLS_PER_CONSUMER).map(
    (read): typeof read =>
      async (signal) => {
        const result = await read(signal);
        count(result.messages.length - result.refused);
        return result;
      },
  );
  const recorder = new LoadRecorder(0);
  const { signal } = new AbortController();
  await runReads(reads, { durationMs: turn.untilMs - Date.now(), count: 0, signal }, recorder);
  if (recorder.failed > 0) process.stderr.write(`gRPC consumer: ${recorder.firstFailure}\n`);
  await target.core.stop();
}

serveParent((turn: Turn) =>
  tally(turn, (count) =>
    Promise.all(Array.from({ length: CONSUMERS }, () => consume(turn, count))),
  ),
);
