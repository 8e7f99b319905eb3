import { errorText, isMqError } from '@raftmq/base';
import { Producer, SimpleConsumer } from '@raftmq/client';
import { type Command, type CommandContext, type OptionTable } from '../command.js';
import { CLIENT_OPTIONS, tlsOf } from '../connection.js';

const OPTIONS: OptionTable = {
  ...CLIENT_OPTIONS,
  topic: { value: 'NAME', doc: 'topic', default: 'TopicTest' },
  count: { value: 'N', doc: 'number of messages', default: '1000' },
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
/** A new topic takes a moment until all brokers know it. */
const START_ATTEMPTS = 20;
const START_PAUSE_MS = 250;

/** `raftmq quickstart producer`. */
export const quickstartProducerCommand: Command = {
  positionals: [],
  options: OPTIONS,
  endsBySignal: true,
  run: async (context) => {
    const started = performance.now();
    const sent = await produce(context);
    context.output.data(`sent ${sent} messages in ${elapsed(started)}`);
    return sent === countOf(context) ? 0 : 1;
  },
};

/** `raftmq quickstart consumer`. */
export const quickstartConsumerCommand: Command = {
  positionals: [],
  options: CONSUMER_OPTIONS,
  endsBySignal: true,
  run: async (context) => {
    const started = performance.now();
    const received = await consume(context);
    context.output.data(`received and acknowledged ${received} messages in ${elapsed(started)}`);
    return received >= countOf(context) ? 0 : 1;
  },
};

/** `raftmq quickstart`: both, one after the other. */
export const quickstartCommand: Command = {
  positionals: [],
  options: CONSUMER_OPTIONS,
  endsBySignal: true,
  run: async (context) => {
    const { output } = context;
    const count = countOf(context);
    const started = performance.now();
    const sent = await produce(context);
    output.data(`sent      ${sent} messages in ${elapsed(started)}`);
    const receiving = performance.now();
    const received = await consume(context);
    output.data(`received  ${received} messages in ${elapsed(receiving)}`);
    return sent === count && received >= count ? 0 : 1;
  },
};

const countOf = (context: CommandContext): number => context.options.integer('count', 1, 1e9);
const elapsed = (since: number): string => `${((performance.now() - since) / 1000).toFixed(2)} s`;

async function produce({ options, output, signal }: CommandContext): Promise<number> {
  const topic = options.text('topic');
  const count = options.integer('count', 1, 1e9);
  const producer = await startWithRetries(
    () =>
      new Producer({ endpoints: options.text('endpoints'), tls: tlsOf(options), topics: [topic] }),
    (client) => client.start(),
  );
  let next = 0;
  let sent = 0;
  let failures = 0;
  const work = async (): Promise<void> => {
    while (next < count && !signal.aborted && failures === 0) {
      const number = next++;
      try {
        await producer.send({
          topic,
          body: `Hello RaftMQ ${number}`,
          tag: 'TagA',
          keys: [`key-${number}`],
        });
        sent++;
      } catch (error) {
        failures++;
        output.note(`message ${number} was not sent: ${errorText(error)}`);
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(count, SENDS_IN_FLIGHT) }, work));
  await producer.close();
  return sent;
}

async function consume({ options, output, signal }: CommandContext): Promise<number> {
  const topic = options.text('topic');
  const count = options.integer('count', 1, 1e9);
  const endsAt = performance.now() + options.durationMs('timeout', 1_000, 86_400_000);
  const consumer = await startWithRetries(
    () =>
      new SimpleConsumer({
        endpoints: options.text('endpoints'),
        tls: tlsOf(options),
        group: options.text('group'),
        subscriptions: { [topic]: '*' },
        awaitMs: AWAIT_MS,
      }),
    (client) => client.start(),
  );
  let acknowledged = 0;
  const progress = setInterval(
    () => output.note(`${acknowledged} of ${count} messages received so far`),
    PROGRESS_EVERY_MS,
  );
  const work = async (): Promise<void> => {
    while (acknowledged < count && performance.now() < endsAt && !signal.aborted) {
      try {
        const messages = await consumer.receive(
          Math.min(RECEIVE_BATCH, count - acknowledged),
          INVISIBLE_MS,
        );
        const outcomes = await consumer.ackAll(messages);
        acknowledged += outcomes.filter((outcome) => outcome === null).length;
      } catch (error) {
        // The last poll may end with the consumer.
        if (acknowledged < count) output.note(`receive failed: ${errorText(error)}`);
      }
    }
    await consumer.close();
  };
  await Promise.all(Array.from({ length: Math.min(POLLS, count) }, work));
  clearInterval(progress);
  if (acknowledged < count && !signal.aborted) {
    const group = options.text('group');
    output.note(
      `timed out waiting for more messages; \`raftmq consumer progress ${group}\` shows what is left`,
    );
  }
  return acknowledged;
}

/** Starts a client, and retries with a new one while the topic is not known to all brokers. */
async function startWithRetries<T>(make: () => T, start: (client: T) => Promise<void>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    const client = make();
    try {
      await start(client);
      return client;
    } catch (error) {
      const soon =
        isMqError(error) && (error.code === 'TOPIC_NOT_FOUND' || error.code === 'HA_NOT_AVAILABLE');
      if (!soon || attempt >= START_ATTEMPTS) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, START_PAUSE_MS));
  }
}
