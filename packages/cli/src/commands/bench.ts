import { setMaxListeners } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { errorText } from '@raftmq/base';
import { consumeLimits, type ReceivedMessage } from '@raftmq/protocol';
import {
  ACK_OPTIONS,
  LOAD_OPTIONS,
  readAckBatch,
  readLoadEnd,
  readSendOptions,
  readTargetOptions,
  SEND_OPTIONS,
  topicOptions,
} from '../bench/load-options.js';
import {
  consumersOf,
  pullersOf,
  receiversOf,
  runReads,
  runSends,
  writeBacklog,
  type Read,
} from '../bench/loads.js';
import { Progress } from '../bench/progress.js';
import { RECEIVE_BATCH_MAX, type BenchReceiver, type ReceiveShape } from '../bench/receiver.js';
import { LoadRecorder, printResult } from '../bench/recorder.js';
import { STAMP_BYTES } from '../bench/send-template.js';
import { BenchSender } from '../bench/sender.js';
import { openTarget, type BenchTarget, type TargetOptions } from '../bench/target.js';
import { type Command, type CommandContext, type OptionTable } from '../command.js';
import { type Output } from '../output.js';

/** Opens a target with the options of the command, or with other topics. */
type Open = (group: string, changes?: Partial<TargetOptions>) => Promise<BenchTarget>;

/** Returns a benchmark command that stops its clients when it ends. */
function benchCommand(
  spec: Pick<Command, 'options' | 'notes'>,
  run: (context: CommandContext, open: Open) => Promise<number>,
): Command {
  return {
    ...spec,
    positionals: [],
    endsBySignal: true,
    measures: true,
    run: async (context) => {
      const targets: BenchTarget[] = [];
      try {
        return await run(context, async (group, changes) => {
          const target = await openTarget({
            ...(await readTargetOptions(context, group)),
            ...changes,
          });
          targets.push(target);
          return target;
        });
      } finally {
        await Promise.all(targets.map(({ core }) => core.stop()));
      }
    },
  };
}

/** The flags that select the topics and the consumer group, which have the same default name. */
function readerOptions(defaultName: string): OptionTable {
  return {
    ...topicOptions(defaultName),
    group: { value: 'NAME', doc: 'consumer group', default: defaultName },
  };
}

function noteNotStarted(output: Output, requests: number): void {
  if (requests === 0) return;
  output.note(`${requests} requests were due but not started: raise --concurrency or lower --rate`);
}

/** `raftmq bench produce`. */
export const benchProduceCommand = benchCommand(
  {
    options: { ...topicOptions('bench'), ...SEND_OPTIONS, ...LOAD_OPTIONS },
    notes: [
      'By default, it sends as the official SDKs do: one message per request, with a tag, a key and a property.',
      'Latency is measured from the scheduled send time to the response. With --rate, the schedule is fixed, so a slow server raises the latency instead of lowering the load.',
      'Failed requests are counted but not retried.',
    ],
  },
  async (context, open) => {
    const { options, output } = context;
    const load = { ...readSendOptions(options, 1), ...readLoadEnd(context) };
    const sender = new BenchSender(await open(''), load);
    const recorder = new LoadRecorder(load.sizeBytes);
    const progress = new Progress(options, output, recorder);
    const notStarted = await runSends(sender, load, recorder);
    const elapsedMs = await progress.stop();
    noteNotStarted(output, notStarted);
    return printResult(output, recorder, elapsedMs, options.flag('json'));
  },
);

const POLLS_DOC = 'polls in flight; every topic gets at least one';

/** `raftmq bench consume`. */
export const benchConsumeCommand = benchCommand(
  {
    options: {
      ...readerOptions('bench'),
      concurrency: { value: 'N', doc: POLLS_DOC, default: '8' },
      batch: { value: 'N', doc: `messages per poll, 1 .. ${RECEIVE_BATCH_MAX}`, default: '32' },
      ...ACK_OPTIONS,
      ...LOAD_OPTIONS,
    },
    notes: [
      'Latency covers the receive and its acknowledgments. Empty polls are not counted. Byte rates count message bodies only.',
    ],
  },
  (context, open) => {
    const { options } = context;
    const concurrency = options.integer('concurrency', 1, 1_000);
    const batch = options.integer('batch', 1, RECEIVE_BATCH_MAX);
    const ackBatch = readAckBatch(options);
    return measureReads(context, open, (target, group) =>
      consumersOf(target, { group, batch, ackBatch }, concurrency),
    );
  },
);

/** `raftmq bench pull`. */
export const benchPullCommand = benchCommand(
  {
    options: {
      ...readerOptions('bench'),
      batch: {
        value: 'N',
        doc: `messages per pull, 1 .. ${consumeLimits.pullBatchSizeMax}`,
        default: '32',
      },
      ...LOAD_OPTIONS,
    },
  },
  (context, open) => {
    const batch = context.options.integer('batch', 1, consumeLimits.pullBatchSizeMax);
    return measureReads(context, open, (target, group) => pullersOf(target, group, batch));
  },
);

/** A reader that waits for messages during a larger part of its run gets a warning. */
const IDLE_FRACTION_MAX = 0.05;

async function measureReads(
  context: CommandContext,
  open: Open,
  readsOf: (target: BenchTarget, group: string) => readonly Read[],
): Promise<number> {
  const { options, output } = context;
  const end = readLoadEnd(context);
  const group = options.text('group');
  const reads = readsOf(await open(group), group);
  const recorder = new LoadRecorder(0);
  const progress = new Progress(options, output, recorder);
  const idleMs = await runReads(reads, end, recorder);
  const elapsedMs = await progress.stop();
  if (recorder.ok === 0 && recorder.failed === 0) {
    output.note(
      'no messages arrived: check --topic and --group, or run raftmq bench produce first',
    );
  } else if (recorder.ok > 0 && idleMs > IDLE_FRACTION_MAX * elapsedMs) {
    output.note(
      `no messages arrived in the last ${(idleMs / 1000).toFixed(1)} s, which lowers the rate; ` +
        `to stop at the last message, use --count ${recorder.ok}`,
    );
  }
  return printResult(output, recorder, elapsedMs, options.flag('json'));
}

/** The flags of benchmarks that both send and consume. */
function twoWayOptions(defaultName: string): OptionTable {
  return {
    ...readerOptions(defaultName),
    consumers: { value: 'N', doc: POLLS_DOC, default: '4' },
    ...ACK_OPTIONS,
    ...SEND_OPTIONS,
    ...LOAD_OPTIONS,
  };
}

function readConsumers({ options }: CommandContext): { shape: ReceiveShape; polls: number } {
  const group = options.text('group');
  return {
    shape: { group, batch: RECEIVE_BATCH_MAX, ackBatch: readAckBatch(options) },
    polls: options.integer('consumers', 1, 1_000),
  };
}

/** How long to wait for the last messages after the last send. */
const TAIL_MS = 10_000;
const TAIL_POLL_MS = 20;

/** `raftmq bench pipe`. */
export const benchPipeCommand = benchCommand(
  {
    options: twoWayOptions('bench-pipe'),
    notes: ['Messages left by other runs are acknowledged but not counted.'],
  },
  runPipe,
);

async function runPipe(context: CommandContext, open: Open): Promise<number> {
  const { options, output, signal } = context;
  const load = { ...readSendOptions(options, STAMP_BYTES), ...readLoadEnd(context) };
  const { shape, polls } = readConsumers(context);
  const sender = new BenchSender(await open(''), load);
  const receivers = receiversOf(await open(shape.group), shape, polls);
  const recorder = new LoadRecorder(load.sizeBytes);
  const over = new AbortController();
  // Every poll in flight adds a listener.
  setMaxListeners(receivers.length + 1, over.signal);
  const seen = (message: ReceivedMessage, nowMs: number): void => {
    const { body } = message;
    if (body.length < STAMP_BYTES || sender.runId.compare(body, 0, 8) !== 0) return;
    recorder.succeeded(1, nowMs - body.readDoubleBE(8));
  };
  const consume = async (receiver: BenchReceiver): Promise<void> => {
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
  const consuming = Promise.all(receivers.map(consume));
  let accepted = 0;
  const progress = new Progress(options, output, recorder);
  const notStarted = await runSends(sender, load, {
    succeeded: (messages) => void (accepted += messages),
    failedWith: (messages, reason) => recorder.failedWith(messages, reason),
  });
  const tailEndsAt = performance.now() + TAIL_MS;
  while (recorder.ok < accepted && performance.now() < tailEndsAt && !signal.aborted) {
    await pause(TAIL_POLL_MS);
  }
  const elapsedMs = await progress.stop();
  over.abort();
  await consuming;
  if (recorder.ok < accepted) {
    recorder.failedWith(accepted - recorder.ok, 'sent but not received in time');
  }
  noteNotStarted(output, notStarted);
  return printResult(output, recorder, elapsedMs, options.flag('json'));
}

const BACKLOG_NOTE_MS = 1_000;

/** `raftmq bench backlog`. */
export const benchBacklogCommand = benchCommand(
  {
    options: {
      ...twoWayOptions('bench-backlog'),
      count: { value: 'N', doc: 'messages in the backlog', default: '100000' },
      percent: {
        value: 'PERCENT',
        doc: "the backlog's percentage of the messages that are written with it, 1 .. 100",
        default: '100',
      },
      rate: {
        value: 'R',
        doc: 'messages per second sent while the backlog is read; 0 = as fast as possible',
        default: '1000',
      },
      alone: { doc: 'send nothing while the backlog is read' },
      duration: { value: 'DURATION', doc: 'how long to read at most', default: '30s' },
    },
    notes: [
      'It writes the backlog first, which is not measured. Then it consumes the backlog while it sends to the topic NAME-other.',
      'With --percent 1, it writes 99 messages to NAME-other for each message of the backlog, so it needs 100 times the disk space.',
      'The result describes the consumer. The lines that start with "sends:", or the JSON field "sends", describe the senders.',
    ],
  },
  runBacklog,
);

async function runBacklog(context: CommandContext, open: Open): Promise<number> {
  const { options, output } = context;
  const count = options.integer('count', 1, 1e12);
  const load = { ...readSendOptions(options, 1), ...readLoadEnd(context) };
  const backlogPercent = options.integer('percent', 1, 100);
  const { shape, polls } = readConsumers(context);
  const backlog = new BenchSender(await open(''), load);
  const topics = [`${options.text('topic')}-other`];
  const other = new BenchSender(await open('', { topics }), load);
  const totalMb = Math.ceil((count * load.sizeBytes * 100) / backlogPercent / 1e6);
  output.note(`writing a backlog of ${count} messages; all bodies together have ${totalMb} MB`);
  let written = 0;
  const timer = setInterval(() => output.note(`${written} of ${count} written`), BACKLOG_NOTE_MS);
  await writeBacklog(backlog, other, { ...load, backlogPercent }, (n) => (written = n)).finally(
    () => clearInterval(timer),
  );

  const reads = consumersOf(await open(shape.group), shape, polls);
  const recorder = new LoadRecorder(0);
  const sends = options.flag('alone') ? undefined : new LoadRecorder(load.sizeBytes);
  const progress = new Progress(options, output, recorder);
  const over = new AbortController();
  const sending = sends && runSends(other, { ...load, count: 0, signal: over.signal }, sends);
  await runReads(reads, { ...load, count: written }, recorder);
  over.abort();
  const [elapsedMs] = await Promise.all([progress.stop(), sending]);
  if (recorder.ok < written)
    output.note(`${written - recorder.ok} messages were not read; raise --duration to read all`);
  return printResult(output, recorder, elapsedMs, options.flag('json'), sends);
}
