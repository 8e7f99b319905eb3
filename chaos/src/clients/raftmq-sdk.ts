import { isMqError } from '@raftmq/base';
import { Producer, PushConsumer, SimpleConsumer, type MessageView } from '@raftmq/client';
import { type Job } from './job.js';
import { AWAIT_MS, BATCH_MESSAGES, INVISIBLE_MS, type Incoming, type Sdk } from './sdk.js';

const incoming = (view: MessageView): Incoming => ({
  body: view.body,
  // Replicas that have host names are shown as `group@id`.
  queue: `${view.broker.name.split('@')[0]}/${view.queueId}`,
  offset: view.queueOffset,
  attempt: view.deliveryAttempt,
});

/** Starts a client, and closes the client if the start fails. */
export async function started<T extends { start(): Promise<void>; close(): Promise<void> }>(
  client: T,
): Promise<T> {
  try {
    await client.start();
    return client;
  } catch (error) {
    await client.close();
    throw error;
  }
}

export function raftmqSdk({ endpoints, login }: Job): Sdk {
  return {
    async sender(topics, check) {
      const producer = await started(
        new Producer({
          ...login,
          endpoints,
          topics,
          checker: { check: ({ body }) => check(body) },
        }),
      );
      return {
        send: async (message) => (await producer.send(message)).queueOffset,
        async prepare(message) {
          const transaction = producer.beginTransaction();
          await producer.send(message, transaction);
          return transaction;
        },
      };
    },
    async receiver(topic, group) {
      const consumer = await started(
        new SimpleConsumer({
          ...login,
          endpoints,
          group,
          subscriptions: { [topic]: '*' },
          awaitMs: AWAIT_MS,
        }),
      );
      return {
        async receive() {
          const views = await consumer.receive(BATCH_MESSAGES, INVISIBLE_MS);
          return views.map((view) => ({ ...incoming(view), ack: () => consumer.ack(view) }));
        },
        close: () => consumer.close(),
      };
    },
    async listen(topic, group, take) {
      const listener = (view: MessageView): void => take(incoming(view));
      const consumer = await started(
        new PushConsumer({ ...login, endpoints, group, subscriptions: { [topic]: '*' }, listener }),
      );
      return () => consumer.close();
    },
    isRefusal: (error) => isMqError(error) && error.code !== 'REQUEST_TIMEOUT',
  };
}
