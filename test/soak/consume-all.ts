import { SimpleConsumer, type MessageView } from '@raftmq/client';

const POLLS = 16;
const EMPTY_POLLS_MAX = 4;

/** Receives and acknowledges until the topic is drained, or about `countMax` messages arrived. */
export async function consumeAll(
  endpoints: string,
  group: string,
  topic: string,
  take: (message: MessageView) => unknown,
  countMax = Infinity,
): Promise<void> {
  const consumer = new SimpleConsumer({
    endpoints,
    group,
    subscriptions: { [topic]: '*' },
    awaitMs: 200,
  });
  await consumer.start();
  let count = 0;
  const poll = async (): Promise<void> => {
    for (let empty = 0; empty < EMPTY_POLLS_MAX && count < countMax;) {
      const messages = await consumer.receive(32, 600_000);
      empty = messages.length === 0 ? empty + 1 : 0;
      count += messages.length;
      for (const message of messages) take(message);
      for (const refusal of await consumer.ackAll(messages)) if (refusal !== null) throw refusal;
    }
  };
  try {
    await Promise.all(Array.from({ length: POLLS }, poll));
  } finally {
    await consumer.close();
  }
}
