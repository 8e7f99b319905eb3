import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, isMqError, MqError } from '@raftmq/base';
import {
  AdminClient,
  type MessageView,
  Producer,
  type SendReceipt,
  SimpleConsumer,
} from '@raftmq/client';
import { type Command, type CommandContext, type OptionTable } from '../command.js';
import { addressesOf, CLIENT_OPTIONS, clientOptionsOf, securityOf } from '../connection.js';

const OPTIONS: OptionTable = {
  ...CLIENT_OPTIONS,
  topic: { value: 'NAME', doc: 'topic', default: 'TopicTest' },
  count: { value: 'N', doc: 'number of messages', default: '1000' },
  print: { doc: "print a line for each message, like RocketMQ's quickstart" },
};

const CONSUMER_OPTIONS: OptionTable = {
  ...OPTIONS,
  group: { value: 'NAME', doc: 'consumer group', default: 'quickstart' },
  timeout: { value: 'DURATION', doc: 'stop receiving after this long', default: '60s' },
};

const SENDS_IN_FLIGHT = 64;
const INVISIBLE_MS = 30_000;
const AWAIT_MS = 1_000;
const PROGRESS_EVERY_MS = 5_000;
const POLLS = 4;
const RECEIVE_BATCH = 32;
const ATTEMPTS = 20;
const RETRY_PAUSE_MS = 250;
/** A new topic takes a moment until all brokers know it. */
const TOPIC_IS_NEW = ['TOPIC_NOT_FOUND', 'HA_NOT_AVAILABLE'];
/** A consumer that has closed takes a moment until all replicas know that it left. */
const MEMBER_IS_LEAVING = ['PRECONDITION_FAILED'];
const TEMPORARY_TOPIC = { type: 'NORMAL', queues: 8, permission: 6 } as const;
const TEMPORARY_GROUP = { fifo: false, maxAttempts: 17, consumeFrom: { kind: 'first' } } as const;

/** `raftmq quickstart producer`. */
export const quickstartProducerCommand: Command = {
  positionals: [],
  options: OPTIONS,
  endsBySignal: true,
  run: async (context) => {
    const started = performance.now();
    const sent = await produce(context, context.options.text('topic'));
    context.output.data(`sent ${messages(sent)} in ${elapsed(started)}`);
    return sent === countOf(context) ? 0 : 1;
  },
};

/** `raftmq quickstart consumer`. */
export const quickstartConsumerCommand: Command = {
  positionals: [],
  options: {
    ...CONSUMER_OPTIONS,
    follow: { doc: 'receive until Ctrl-C, or until --count or --timeout if you give them' },
  },
  endsBySignal: true,
  run: async (context) => {
    const { options } = context;
    const started = performance.now();
    const received = await consume(context, options.text('topic'), options.text('group'));
    context.output.data(`received and acknowledged ${messages(received)} in ${elapsed(started)}`);
    return isUnlimited(context, 'count') || received === countOf(context) ? 0 : 1;
  },
};

/** `raftmq quickstart`: a smoke test that uses a temporary topic and consumer group. */
export const quickstartCommand: Command = {
  positionals: [],
  options: {
    ...CONSUMER_OPTIONS,
    topic: { value: 'PREFIX', doc: "start of the temporary topic's name", default: 'quickstart' },
    group: { value: 'PREFIX', doc: "start of the temporary group's name", default: 'quickstart' },
  },
  notes: [
    'This is a smoke test that you can run in production. It creates a temporary topic and consumer group, and deletes both, also after a failure or Ctrl-C.',
    'To use a topic of your own, run "raftmq quickstart producer" and "raftmq quickstart consumer".',
  ],
  endsBySignal: true,
  run: async (context) => {
    const { options, output } = context;
    // Report usage errors before anything is created.
    countOf(context);
    timeoutMsOf(context);
    const suffix = randomBytes(4).toString('hex');
    const topic = `${options.text('topic')}-${suffix}`;
    const group = `${options.text('group')}-${suffix}`;
    const admin = new AdminClient({ ...addressesOf(options), ...securityOf(options) });
    try {
      // A deletion needs every broker group. If one is down, fail while there is nothing to clean up.
      const down = (await admin.brokerGroups.list()).find(({ isDown }) => isDown);
      if (down !== undefined)
        throw new MqError(
          'PRECONDITION_FAILED',
          `broker group ${down.name} is down, so a temporary topic could not be deleted; start it, or run "raftmq quickstart producer"`,
        );
      output.note(`using the temporary topic ${topic} and consumer group ${group}`);
      let isComplete: boolean;
      let isClean: boolean;
      try {
        await admin.topics.create({ name: topic, ...TEMPORARY_TOPIC });
        await admin.consumerGroups.create({ name: group, ...TEMPORARY_GROUP });
        isComplete = await sendAndReceive(context, topic, group);
      } finally {
        isClean = await cleanUp(context, admin, topic, group);
      }
      return isComplete && isClean ? 0 : 1;
    } finally {
      admin.close();
    }
  },
};

/** @returns whether all messages were sent and acknowledged */
async function sendAndReceive(
  context: CommandContext,
  topic: string,
  group: string,
): Promise<boolean> {
  const started = performance.now();
  const sent = await produce(context, topic);
  context.output.data(`sent      ${messages(sent)} in ${elapsed(started)}`);
  if (sent < countOf(context)) return false;
  const receiving = performance.now();
  const received = await consume(context, topic, group);
  context.output.data(`received  ${messages(received)} in ${elapsed(receiving)}`);
  return received === sent;
}

/**
 * Deletes the topic and the group, or prints the command that does.
 * @returns whether both are gone
 */
async function cleanUp(
  { output }: CommandContext,
  admin: AdminClient,
  topic: string,
  group: string,
): Promise<boolean> {
  let isClean = true;
  for (const [kind, name, api] of [
    ['topic', topic, admin.topics],
    ['group', group, admin.consumerGroups],
  ] as const) {
    try {
      await retrying(MEMBER_IS_LEAVING, () => api.delete(name));
    } catch (error) {
      if (hasCode(error, ['TOPIC_NOT_FOUND', 'CONSUMER_GROUP_NOT_FOUND'])) continue;
      isClean = false;
      output.note(
        `cannot delete the temporary ${kind}: ${errorText(error)}; run: raftmq ${kind} delete ${name}`,
      );
    }
  }
  return isClean;
}

/** `--follow` removes the defaults of both limits. */
const isUnlimited = ({ options }: CommandContext, limit: 'count' | 'timeout'): boolean =>
  options.flag('follow') && !options.isFlag(limit);
const timeoutMsOf = (context: CommandContext): number =>
  isUnlimited(context, 'timeout')
    ? Infinity
    : context.options.durationMs('timeout', 1_000, 86_400_000);
const countOf = (context: CommandContext): number =>
  isUnlimited(context, 'count') ? Infinity : context.options.integer('count', 1, 1e9);
const messages = (count: number): string => `${count} message${count === 1 ? '' : 's'}`;
const elapsed = (since: number): string => `${((performance.now() - since) / 1000).toFixed(2)} s`;

/** Scripts that follow RocketMQ's quickstart search for the first words of these two lines. */
const sentLine = ({ messageId, topic, brokerName, queueOffset }: SendReceipt): string =>
  `SendResult [sendStatus=SEND_OK, msgId=${messageId}, topic=${topic}, brokerName=${brokerName}, queueOffset=${queueOffset}]`;
const receivedLine = (message: MessageView, poll: number): string =>
  `ConsumeMessageThread_${poll} Receive New Messages: [MessageExt [msgId=${message.messageId}, topic=${message.topic}, ` +
  `brokerName=${message.broker.name}, queueId=${message.queueId}, queueOffset=${message.queueOffset}, body=${JSON.stringify(message.body.toString())}]]`;

async function produce(context: CommandContext, topic: string): Promise<number> {
  const { options, output, signal } = context;
  const count = countOf(context);
  const connection = await clientOptionsOf(options);
  const producer = await startWithRetries(() => new Producer({ ...connection, topics: [topic] }));
  let next = 0;
  let sent = 0;
  let failures = 0;
  const work = async (): Promise<void> => {
    while (next < count && !signal.aborted && failures === 0) {
      const number = next++;
      try {
        const receipt = await producer.send({
          topic,
          body: `Hello RaftMQ ${number}`,
          tag: 'TagA',
          keys: [`key-${number}`],
        });
        sent++;
        if (options.flag('print')) output.data(sentLine(receipt));
      } catch (error) {
        if (failures++ === 0) output.note(`message ${number} was not sent: ${errorText(error)}`);
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(count, SENDS_IN_FLIGHT) }, work));
  await producer.close();
  return sent;
}

async function consume(context: CommandContext, topic: string, group: string): Promise<number> {
  const { options, output, signal } = context;
  const count = countOf(context);
  const endsAt = performance.now() + timeoutMsOf(context);
  const connection = await clientOptionsOf(options);
  const consumer = await startWithRetries(
    () =>
      new SimpleConsumer({
        ...connection,
        group,
        subscriptions: { [topic]: '*' },
        awaitMs: AWAIT_MS,
      }),
  );
  const prints = options.flag('print');
  if (prints) output.data('Consumer Started.');
  let acknowledged = 0;
  const progress = setInterval(() => {
    if (count < Infinity) output.note(`${acknowledged} of ${count} messages received so far`);
  }, PROGRESS_EVERY_MS);
  const isStopped = (): boolean => signal.aborted || output.isUnread === true;
  // Concurrent polls together never request more messages than are still missing.
  let requested = 0;
  let nextFailureNoteAt = 0;
  const work = async (poll: number): Promise<void> => {
    while (acknowledged + requested < count && performance.now() < endsAt && !isStopped()) {
      const batch = Math.min(RECEIVE_BATCH, count - acknowledged - requested);
      requested += batch;
      try {
        const received = await consumer.receive(batch, INVISIBLE_MS);
        if (prints) for (const message of received) output.data(receivedLine(message, poll));
        const outcomes = await consumer.ackAll(received);
        acknowledged += outcomes.filter((outcome) => outcome === null).length;
      } catch (error) {
        if (performance.now() >= nextFailureNoteAt) {
          nextFailureNoteAt = performance.now() + PROGRESS_EVERY_MS;
          output.note(`receive failed: ${errorText(error)}`);
        }
        await sleep(RETRY_PAUSE_MS);
      }
      requested -= batch;
    }
  };
  await Promise.all(Array.from({ length: POLLS }, (_, index) => work(index + 1)));
  clearInterval(progress);
  await consumer.close();
  if (acknowledged < count && count < Infinity && !isStopped())
    output.note(
      `timed out after ${acknowledged} of ${count} messages; raise --timeout to wait longer`,
    );
  return acknowledged;
}

/** Starts a client, and retries with a new one while the topic is not known to all brokers. */
function startWithRetries<T extends { start(): Promise<void> }>(create: () => T): Promise<T> {
  return retrying(TOPIC_IS_NEW, async () => {
    const client = create();
    await client.start();
    return client;
  });
}

const hasCode = (error: unknown, codes: readonly string[]): boolean =>
  isMqError(error) && codes.includes(error.code);

/** Repeats `work` for a few seconds while it fails with one of these error codes. */
async function retrying<T>(codes: readonly string[], work: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await work();
    } catch (error) {
      if (!hasCode(error, codes) || attempt >= ATTEMPTS) throw error;
    }
    await sleep(RETRY_PAUSE_MS);
  }
}
