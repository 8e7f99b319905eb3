/* Turns every message of a topic into a dead letter, resends it, and consumes it again. */
import { expect } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { RejectedMessage } from '@raftmq/client';
import { deadLetterTopic, retryTopic } from '@raftmq/protocol';
import { seenByGrpc, seenByRemoting, type Seen, type Side } from './side.js';

/** The reserved properties with which the broker names the original of a retry. */
const ORIGIN_PROPERTIES = ['RETRY_TOPIC', 'REAL_QID', 'ORIGIN_MESSAGE_ID'];

const DELAY_PROPERTIES = ['DELAY', 'TIMER_DELAY_SEC', 'TIMER_DELAY_MS', 'TIMER_DELIVER_MS'];

/** How a consumer of each protocol gives up on all messages of a topic. */
const reject = {
  async remoting(side: Side, topic: string, group: string): Promise<void> {
    for (const { brokerGroup, queues } of await side.admin.topics.describe(topic))
      for (const { queueId, maxOffset } of queues) {
        const client = side.remoting.get(brokerGroup)!;
        for (const { physicalOffset } of await side.pull(brokerGroup, topic, queueId, 0, maxOffset))
          await client.ok('CONSUMER_SEND_MSG_BACK', {
            group,
            offset: physicalOffset,
            delayLevel: -1,
          });
        const commit = { consumerGroup: group, topic, queueId, commitOffset: maxOffset };
        await client.ok('UPDATE_CONSUMER_OFFSET', commit);
      }
  },
  async grpc(side: Side, topic: string, group: string): Promise<void> {
    const count = await side.stored(topic);
    const consumer = await side.cluster.pushConsumer({
      group,
      subscriptions: { [topic]: '*' },
      listener: () => Promise.reject(new RejectedMessage('rejected')),
    });
    await waitFor(
      async () => (await side.stored(deadLetterTopic(group))) === count,
      `all of ${topic} is in the dead-letter queue`,
    ).finally(() => consumer.close());
  },
};

export async function expectEqualResend(
  side: Side,
  topic: string,
  failsOver: keyof typeof reject,
): Promise<void> {
  // The group shares the namespace of the topic.
  const group = `${topic}-${failsOver}`;
  const originals = await side.read(topic);
  await side.admin.consumerGroups.createOrUpdate({ name: group, fifo: false, maxAttempts: 16 });
  await reject[failsOver](side, topic, group);
  const letters = [];
  for await (const letter of side.admin.deadLetters.list({ consumerGroup: group }))
    letters.push(letter);
  const pulled: Seen[] = [];
  for (const brokerGroup of side.remoting.keys()) {
    const own = letters.filter((letter) => letter.brokerGroup === brokerGroup);
    const offsets = own.map(({ queueOffset }) => queueOffset);
    const outcomes = await side.admin.deadLetters.resend({
      consumerGroup: group,
      brokerGroup,
      offsets,
    });
    expect(outcomes.filter(({ sent }) => !sent)).toEqual([]);
    const resent = await side.pull(brokerGroup, retryTopic(group), 0, 0, own.length, group);
    expect(resent.map(({ messageId }) => messageId)).toEqual(own.map(({ messageId }) => messageId));
    pulled.push(...resent.map(seenByRemoting));
  }
  expect(byId(pulled.map(withoutOrigin))).toEqual(
    byId(
      originals
        .flatMap(({ remoting }) => remoting)
        .map(withoutOrigin)
        .map(withoutDelay),
    ),
  );
  expect(byId(await receive(side, topic, group, letters.length))).toEqual(
    byId(originals.flatMap(({ grpc }) => grpc)),
  );
  expect(await side.stored(topic)).toBe(letters.length);
}

async function receive(side: Side, topic: string, group: string, count: number): Promise<Seen[]> {
  const subscriptions = { [topic]: '*' };
  const consumer = await side.cluster.simpleConsumer({ group, subscriptions, awaitMs: 100 });
  const received: Seen[] = [];
  await waitFor(async () => {
    received.push(...(await consumer.receive(32, 600_000)).map(seenByGrpc));
    return received.length >= count;
  }, `${group} receives ${count} resent messages`).finally(() => consumer.close());
  return received;
}

function withoutOrigin(seen: Seen): Seen {
  const properties = new Map(seen['properties'] as ReadonlyMap<string, string>);
  for (const name of ORIGIN_PROPERTIES) properties.delete(name);
  return { ...seen, properties };
}

/** A dead letter keeps only the time until which it has waited, so that a copy does not wait again. */
function withoutDelay(seen: Seen): Seen {
  const properties = new Map(seen['properties'] as ReadonlyMap<string, string>);
  const dueMs = properties.get('TIMER_OUT_MS') ?? properties.get('TIMER_DELIVER_MS');
  for (const name of DELAY_PROPERTIES) properties.delete(name);
  if (dueMs !== undefined) properties.set('TIMER_OUT_MS', dueMs);
  return { ...seen, properties };
}

function byId(all: readonly Seen[]): readonly Seen[] {
  return all.toSorted((a, b) => a.messageId.localeCompare(b.messageId));
}
