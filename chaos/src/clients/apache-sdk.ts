import { createRequire } from 'node:module';
import type * as Apache from 'rocketmq-client-nodejs';
import { within } from '../util/time.js';
import { type Job } from './job.js';
import {
  AWAIT_MS,
  BATCH_MESSAGES,
  INVISIBLE_MS,
  type Incoming,
  type Outgoing,
  type Sdk,
} from './sdk.js';

const RESOLUTIONS = { unknown: 0, commit: 1, rollback: 2 };
const START_MS_MAX = 30_000;

/** Finds the official SDK from the working directory or from this program; null if missing. */
export function apacheSdkPath(): string | null {
  try {
    return createRequire(__filename).resolve('rocketmq-client-nodejs', {
      paths: [process.cwd(), __dirname],
    });
  } catch {
    return null;
  }
}

const incoming = (view: Apache.MessageView): Incoming => ({
  body: view.body,
  // Only Apache RocketMQ's receipt handles name the queue. Their fifth field is 0 unless the
  // delivery is a retry.
  queue: /^(?:\d+ ){4}0 (\S+ \d+) /.exec(view.receiptHandle)?.[1] ?? null,
  offset: view.offset ?? 0,
  attempt: view.deliveryAttempt ?? 1,
});

const outgoing = ({ deliverAt, ...message }: Outgoing): Apache.MessageOptions =>
  deliverAt === undefined ? message : { ...message, deliveryTimestamp: deliverAt };

async function started<T extends { startup(): Promise<void>; shutdown(): Promise<void> }>(
  client: T,
): Promise<T> {
  try {
    await within(START_MS_MAX, client.startup());
    return client;
  } catch (error) {
    client.shutdown().catch(() => undefined);
    throw error;
  }
}

export function apacheSdk({ endpoints, login: { credentials, tls } }: Job): Sdk {
  const sdk = createRequire(__filename)(apacheSdkPath()!) as typeof Apache;
  const addresses = endpoints.split(';');
  const logger = { info() {}, warn() {}, error() {} };
  let turn = 0;
  // The SDK accepts one initial address, and learns the others from the route.
  const common = (): Apache.BaseClientOptions => ({
    endpoints: addresses[turn++ % addresses.length]!,
    namespace: '',
    logger,
    sslEnabled: Boolean(tls),
    ...(credentials && {
      sessionCredentials: { accessKey: credentials.accessKey, accessSecret: credentials.secretKey },
    }),
  });
  return {
    async sender(topics, check) {
      const checker = { check: async ({ body }: Apache.MessageView) => RESOLUTIONS[check(body)] };
      const producer = await started(
        new sdk.Producer({ ...common(), topics: [...topics], checker }),
      );
      return {
        send: async (message) => (await producer.send(outgoing(message))).offset,
        async prepare(message) {
          const transaction = producer.beginTransaction();
          await producer.send(outgoing(message), transaction);
          return transaction;
        },
      };
    },
    async receiver(topic, consumerGroup) {
      const subscriptions = new Map([[topic, '*']]);
      const consumer = await started(
        new sdk.SimpleConsumer({
          ...common(),
          consumerGroup,
          subscriptions,
          awaitDuration: AWAIT_MS,
        }),
      );
      return {
        async receive() {
          const views = await consumer.receive(BATCH_MESSAGES, INVISIBLE_MS);
          return views.map((view) => ({ ...incoming(view), ack: () => consumer.ack(view) }));
        },
        close: () => consumer.shutdown(),
      };
    },
    async listen(topic, consumerGroup, take) {
      const messageListener = {
        async consume(view: Apache.MessageView) {
          take(incoming(view));
          return sdk.ConsumeResult.SUCCESS;
        },
      };
      const subscriptions = new Map([[topic, '*']]);
      const consumer = await started(
        new sdk.PushConsumer({ ...common(), consumerGroup, subscriptions, messageListener }),
      );
      return () => consumer.shutdown();
    },
    // The SDK reports only the result of its last attempt, so no error is definite.
    isRefusal: () => false,
  };
}
