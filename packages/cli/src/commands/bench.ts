import { setMaxListeners } from 'node:events';
import { errorText } from '@raftmq/base';
import { MessageIdGenerator } from '@raftmq/client/internal';
import { consumeLimits, type ReceivedMessage } from '@raftmq/protocol';
import {
  LOAD_OPTIONS,
  readLoadOptions,
  READ_OPTIONS,
  SEND_OPTIONS,
  type LoadOptions,
} from '../bench/load-options.js';
import { runLoad } from '../bench/pacer.js';
import { Progress } from '../bench/progress.js';
import { pullsOf } from '../bench/puller.js';
import { BenchReceiver, RECEIVE_BATCH_MAX } from '../bench/receiver.js';
import { LoadRecorder, printResult } from '../bench/recorder.js';
import { SendTemplate, STAMP_BYTES } from '../bench/send-template.js';
import { BenchSender } from '../bench/sender.js';
import { openTarget, type BenchTarget } from '../bench/target.js';
import { type Command, type CommandContext } from '../command.js';

const ID_PREFIX_LENGTH = 26;

/** The fixed part of the message ids of one run. */
function idPrefix(): string {
  return new MessageIdGenerator().next().slice(0, ID_PREFIX_LENGTH);
}

/** `raftmq bench produce`. */
export const benchProduceCommand: Command = {
  positionals: [],
  options: {
    topic: { value: 'NAME', doc: 'topic; created if it does not exist', default: 'bench' },
    ...SEND_OPTIONS,
    ...LOAD_OPTIONS,
  },
  notes: [
    'Latency is measured from the scheduled send time to the response. With --rate, the schedule is fixed, so a slow server raises the latency instead of lowering the load.',
    'Failed requests are counted but not retried.',
  ],
  endsBySignal: true,
  measures: true,
  run: async ({ options, output, signal }) => {
    const load = readLoadOptions(options, 1);
    const target = await openTarget(options, output, options.text('topic'), '');
    const recorder = new LoadRecorder(load.sizeBytes);
    const template = new SendTemplate(target.topic, load.batch, load.sizeBytes, idPrefix());
    const sender = new BenchSender(target, template);
    const progress = new Progress(options, output, recorder);
    const notStarted = await runLoad(
      {
        concurrency: load.concurrency,
        requestsPerSecond: load.rate / load.batch,
        durationMs: load.durationMs,
        signal,
      },
      async (intendedMs) => {
        try {
          await sender.send(performance.now());
          recorder.succeeded(load.batch, performance.now() - intendedMs);
        } catch (error) {
          recorder.failedWith(load.batch, errorText(error));
        }
      },
    );
    const elapsedMs = await progress.stop();
    await target.core.stop();
    if (notStarted > 0) {
      output.note(
        `${notStarted} requests were due but not started: raise --concurrency or lower --rate`,
      );
    }
    return printResult(output, recorder, elapsedMs, options.flag('json'));
  },
};

const POLL_MS = 1_000;

/** `raftmq bench consume`. */
export const benchConsumeCommand: Command = {
  positionals: [],
  options: {
    ...READ_OPTIONS,
    concurrency: { value: 'N', doc: 'polls in flight', default: '8' },
    batch: { value: 'N', doc: `messages per poll, 1 .. ${RECEIVE_BATCH_MAX}`, default: '32' },
    ...LOAD_OPTIONS,
  },
  notes: [
    'Latency covers the receive and its acknowledgment. Empty polls are not counted. Byte rates count message bodies only.',
  ],
  endsBySignal: true,
  measures: true,
  run: (context) => {
    const concurrency = context.options.integer('concurrency', 1, 1_000);
    const batch = context.options.integer('batch', 1, RECEIVE_BATCH_MAX);
    return runReads(context, (target, group) => {
      const receiver = new BenchReceiver(target, group, batch, POLL_MS);
      return new Array<Read>(concurrency).fill(async (signal) => {
        const received = await receiver.receive(signal);
        const { messages } = received;
        return { messages, refused: messages.length - (await receiver.ack(received)) };
      });
    });
  },
};

/** `raftmq bench pull`. */
export const benchPullCommand: Command = {
  positionals: [],
  options: {
    ...READ_OPTIONS,
    batch: {
      value: 'N',
      doc: `messages per pull, 1 .. ${consumeLimits.pullBatchSizeMax}`,
      default: '512',
    },
    ...LOAD_OPTIONS,
  },
  endsBySignal: true,
  measures: true,
  run: (context) => {
    const batch = context.options.integer('batch', 1, consumeLimits.pullBatchSizeMax);
    return runReads(context, (target, group) =>
      pullsOf(target, group, batch, POLL_MS).map((pull) => async (signal) => ({
        messages: await pull(signal),
        refused: 0,
      })),
    );
  },
};

/** Reads a batch. `refused` counts the messages whose acknowledgment was rejected. */
type Read = (
  signal: AbortSignal,
) => Promise<{ messages: readonly ReceivedMessage[]; refused: number }>;

/** Runs all read functions concurrently, each in a loop. */
async function runReads(
  { options, output, signal }: CommandContext,
  readsOf: (target: BenchTarget, group: string) => readonly Read[],
): Promise<number> {
  options.choice('protocol', ['grpc']);
  const durationMs = options.durationMs('duration', 100, 24 * 3_600_000);
  const count = options.integer('count', 0, 1e12);
  const group = options.text('group');
  const target = await openTarget(options, output, options.text('topic'), group);
  const reads = readsOf(target, group);
  const recorder = new LoadRecorder(0);
  const over = new AbortController();
  // Every poll in flight adds a listener.
  setMaxListeners(reads.length + 1, over.signal);
  const end = (): void => over.abort();
  signal.addEventListener('abort', end, { once: true });
  const timer = setTimeout(end, durationMs);
  const progress = new Progress(options, output, recorder);
  let bodyBytes = 0;
  const work = async (read: Read): Promise<void> => {
    while (!over.signal.aborted) {
      const beginMs = performance.now();
      try {
        const { messages, refused } = await read(over.signal);
        if (messages.length === 0) continue;
        recorder.succeeded(messages.length - refused, performance.now() - beginMs);
        for (const message of messages) bodyBytes += message.body.length;
        if (refused > 0) recorder.failedWith(refused, 'not acknowledged');
        if (count > 0 && recorder.ok >= count) end();
      } catch (error) {
        if (!over.signal.aborted) recorder.failedWith(1, errorText(error));
      }
    }
  };
  await Promise.all(reads.map(work));
  clearTimeout(timer);
  signal.removeEventListener('abort', end);
  const elapsedMs = await progress.stop();
  await target.core.stop();
  recorder.sizeBytes = recorder.ok === 0 ? 0 : bodyBytes / recorder.ok;
  return printResult(output, recorder, elapsedMs, options.flag('json'));
}

/** How long to wait for the last messages after the last send. */
const TAIL_MS = 10_000;
const TAIL_POLL_MS = 20;

/** `raftmq bench pipe`. */
export const benchPipeCommand: Command = {
  positionals: [],
  options: {
    topic: { value: 'NAME', doc: 'topic; created if it does not exist', default: 'bench-pipe' },
    group: { value: 'NAME', doc: 'consumer group', default: 'bench-pipe' },
    consumers: { value: 'N', doc: 'polls in flight', default: '4' },
    ...SEND_OPTIONS,
    ...LOAD_OPTIONS,
  },
  notes: ['Messages left by other runs are acknowledged but not counted.'],
  endsBySignal: true,
  measures: true,
  run: (context) => runPipe(context, readLoadOptions(context.options, STAMP_BYTES)),
};

async function runPipe(context: CommandContext, load: LoadOptions): Promise<number> {
  const { options, output, signal } = context;
  const group = options.text('group');
  const consumers = options.integer('consumers', 1, 1_000);
  const topic = options.text('topic');
  const sending = await openTarget(options, output, topic, '');
  const receiving = await openTarget(options, output, topic, group);
  const recorder = new LoadRecorder(load.sizeBytes);
  const template = new SendTemplate(topic, load.batch, load.sizeBytes, idPrefix());
  const receiver = new BenchReceiver(receiving, group, RECEIVE_BATCH_MAX, POLL_MS);
  const over = new AbortController();
  const seen = (message: ReceivedMessage, nowMs: number): void => {
    const { body } = message;
    if (body.length < STAMP_BYTES || template.runId.compare(body, 0, 8) !== 0) return;
    recorder.succeeded(1, nowMs - body.readDoubleBE(8));
  };
  const consume = async (): Promise<void> => {
    while (!over.signal.aborted) {
      try {
        const received = await receiver.receive(over.signal);
        const nowMs = performance.now();
        for (const message of received.messages) seen(message, nowMs);
        await receiver.ack(received);
      } catch (error) {
        if (!over.signal.aborted) output.note(`receive failed: ${errorText(error)}`);
      }
    }
  };
  const consuming = Promise.all(Array.from({ length: consumers }, consume));
  const sender = new BenchSender(sending, template);
  let accepted = 0;
  const progress = new Progress(options, output, recorder);
  await runLoad(
    {
      concurrency: load.concurrency,
      requestsPerSecond: load.rate / load.batch,
      durationMs: load.durationMs,
      signal,
    },
    async (intendedMs) => {
      try {
        await sender.send(intendedMs);
        accepted += load.batch;
      } catch (error) {
        recorder.failedWith(load.batch, errorText(error));
      }
    },
  );
  const tailEndsAt = performance.now() + TAIL_MS;
  while (recorder.ok < accepted && performance.now() < tailEndsAt && !signal.aborted) {
    await new Promise((resolve) => setTimeout(resolve, TAIL_POLL_MS));
  }
  const elapsedMs = await progress.stop();
  over.abort();
  await consuming;
  await Promise.all([sending.core.stop(), receiving.core.stop()]);
  if (recorder.ok < accepted) {
    recorder.failedWith(accepted - recorder.ok, 'sent but not received in time');
  }
  return printResult(output, recorder, elapsedMs, options.flag('json'));
}
