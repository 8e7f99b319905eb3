/* Lite and priority topics over both protocols, in a cluster with two broker groups. */
import { beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type SimpleConsumer } from '@raftmq/client';
import { encodeSendPart, fifoBrokerGroup, messagesIn, propertyName } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { messagingClient, PROTOCOLS } from '../../harness/messaging.js';
import { sendFields } from '../../harness/remoting-client.js';

const { LITE_TOPIC, PRIORITY } = propertyName;
const NAMES = ['a', 'b', 'c', 'd', 'e', 'f'];

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ groups: 2 });
  expect(new Set(NAMES.map((name) => fifoBrokerGroup(name, cluster.groups))).size).toBe(2);
});

async function liteConsumer(topic: string, names = NAMES, at = cluster): Promise<SimpleConsumer> {
  const options = { group: topic, subscriptions: { [topic]: '*' }, awaitMs: 0 };
  const consumer = await at.simpleConsumer({ ...options, liteTopics: true });
  await consumer.lite.subscribe(names);
  return consumer;
}

/** Receives and acknowledges. The result is sorted by the first letter only. */
async function consume(consumer: SimpleConsumer, count: number): Promise<string[]> {
  const bodies: string[] = [];
  await waitFor(async () => {
    for (const message of await consumer.receive(32, 600_000)) {
      bodies.push(message.body.toString());
      await consumer.ack(message);
    }
    return bodies.length >= count;
  });
  return bodies.sort((a, b) => a[0]!.localeCompare(b[0]!));
}

/**
 * Sends a remoting batch to the first broker group. Each value is a message's property and body.
 * @returns the log position of each message
 */
async function sendBatch(topic: string, name: string, values: string[]): Promise<number[]> {
  const parts = values.map((value) =>
    encodeSendPart({ flag: 0, body: Buffer.from(value), properties: new Map([[name, value]]) }),
  );
  const { fields } = await cluster
    .remoting()
    .ok('SEND_BATCH_MESSAGE', sendFields(topic), Buffer.concat(parts));
  return fields['msgId']!.split(',').map((id) => parseInt(id.slice(-16), 16));
}

async function putGroup(groupName: string, attributes: object, at = cluster): Promise<void> {
  const body = Buffer.from(JSON.stringify({ groupName, attributes }));
  for (const node of at.brokers())
    await at.remoting(node).ok('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, body);
}

async function storedAt(offset: number, group?: string) {
  const broker = cluster.remoting(cluster.node(0, group));
  return messagesIn(await broker.ok('VIEW_MESSAGE_BY_ID', { offset }))[0]!;
}

describe('as in RocketMQ 5.5.1', () => {
  test('a remoting message goes to queue min(priority, queues - 1)', async () => {
    await cluster.createTopic('single', 'PRIORITY', 3);
    const queueOf = async (priority: string) =>
      (await cluster.remoting().send('single', 'x', { [PRIORITY]: priority })).fields['queueId'];
    expect(await Promise.all(['0', '1', '9'].map(queueOf))).toEqual(['0', '1', '2']);
    await expect(queueOf('high')).rejects.toThrow('32-bit integer');
  });

  test.each(PROTOCOLS)('a lite topic is in order with two broker groups: %s', async (protocol) => {
    const topic = `order-${protocol}`;
    await cluster.createTopic(topic, 'LITE');
    const client = messagingClient(cluster, protocol);
    const message = (liteTopic: string, n: number) => ({ liteTopic, body: liteTopic + n });
    for (const name of NAMES) for (const n of [0, 1, 2]) await client.send(topic, message(name, n));
    for (const n of [3, 4])
      await client.sendBatch(
        topic,
        NAMES.map((name) => message(name, n)),
      );
    const sent = NAMES.flatMap((name) => [0, 1, 2, 3, 4].map((n) => name + n));
    expect(await consume(await liteConsumer(topic), sent.length)).toEqual(sent);
  });

  test.each(PROTOCOLS)(
    'an ordinary consumer gets all lite topics, by tag: %s',
    async (protocol) => {
      const topic = `parent-${protocol}`;
      await cluster.createTopic(topic, 'LITE');
      const client = messagingClient(cluster, protocol);
      for (const tag of ['x', 'y'])
        await client.sendBatch(
          topic,
          NAMES.map((liteTopic) => ({ liteTopic, tag, body: liteTopic + tag })),
        );
      const received = await client.consume(topic, NAMES.length, { tags: 'y' });
      expect(received.sort()).toEqual(NAMES.map((name) => `${name}y`));
    },
  );

  test('lite.sub.model=Exclusive tells the previous subscriber to unsubscribe', async () => {
    await cluster.createTopic('exclusive', 'LITE');
    await putGroup('exclusive', { '+lite.sub.model': 'Exclusive' });
    const previous = await liteConsumer('exclusive');
    await liteConsumer('exclusive', NAMES.slice(1));
    await waitFor(() => previous.lite.names.size === 1);
    expect([...previous.lite.names]).toEqual(['a']);
  });

  test.each([
    [100, '11111111'],
    [50, '10111011'],
    [0, '01010101'],
  ])(
    'priority.factor=%i is the percentage of receives in priority order',
    async (factor, order) => {
      const topic = `factor-${factor}`;
      const single = await startCluster({});
      await single.createTopic(topic, 'PRIORITY', 2);
      await putGroup(topic, { '+priority.factor': String(factor) }, single);
      const batch = Array.from({ length: 16 }, (_, i) => ({ priority: i % 2, body: `${i % 2}` }));
      await messagingClient(single, 'gRPC').sendBatch(topic, batch);
      const consumer = await single.simpleConsumer({
        group: topic,
        subscriptions: { [topic]: '*' },
      });
      let received = '';
      for (const _ of order) received += (await consumer.receive(1, 600_000))[0]!.body.toString();
      expect(received).toBe(order);
    },
  );
});

describe('unlike in RocketMQ 5.5.1', () => {
  test('each message of a batch has its own priority', async () => {
    await cluster.createTopic('batch', 'PRIORITY', 3);
    const positions = await sendBatch('batch', PRIORITY, ['1', '0', '2', '1']);
    const stored = await Promise.all(positions.map((position) => storedAt(position)));
    expect(stored.map(({ queueId }) => queueId)).toEqual([1, 0, 2, 1]);
  });

  test('a delayed message keeps its priority', async () => {
    await cluster.createTopic('delayed', 'PRIORITY', 3);
    const broker = cluster.remoting();
    await broker.send('delayed', 'x', { [PRIORITY]: 7, TIMER_DELAY_MS: 20 });
    expect(await broker.pull('delayed', { queueId: 2 })).toMatchObject([{ priority: 7 }]);
  });

  test('each message of a batch reaches the owner of its lite topic', async () => {
    await cluster.createTopic('split', 'LITE', 2);
    const positions = await sendBatch('split', LITE_TOPIC, NAMES);
    const stored = await Promise.all(
      NAMES.map((name, i) => storedAt(positions[i]!, fifoBrokerGroup(name, cluster.groups))),
    );
    expect(stored.map(({ liteTopic }) => liteTopic)).toEqual(NAMES);
    expect(new Set(stored.map(({ messageId }) => messageId)).size).toBe(NAMES.length);
  });
});

test('a remoting send that would reach no lite topic is refused', async () => {
  await cluster.createTopic('lite', 'LITE');
  await cluster.createTopic('normal');
  const broker = cluster.remoting();
  const lite = { [LITE_TOPIC]: 'a' };
  await expect(broker.send('lite', 'x')).rejects.toThrow('name a lite topic');
  await expect(broker.send('lite', 'x', { ...lite, DELAY: 1 })).rejects.toThrow('a delayed or');
  await expect(broker.send('normal', 'x', lite)).rejects.toThrow('takes NORMAL');
});

test('a remoting batch fails if a later message exceeds the limit on lite topics', async () => {
  const small = await startCluster({ nameserver: true, settings: { maxLiteTopics: 1 } });
  await small.createTopic('full', 'LITE');
  const client = messagingClient(small, 'remoting');
  const batch = ['a', 'b'].map((body) => ({ body, liteTopic: body }));
  await client.send('full', batch[0]!);
  await expect(client.sendBatch('full', batch)).rejects.toThrow('maxLiteTopics');
});

test('the lite topics of a decommissioned broker group get a new owner, in order', async () => {
  const shrinking = await startCluster({ groups: 2 });
  await shrinking.createTopic('chats', 'LITE');
  const producer = await shrinking.producer();
  const consumer = await liteConsumer('chats', NAMES, shrinking);
  const send = async (n: number) => {
    for (const liteTopic of NAMES)
      await producer.send({ topic: 'chats', body: liteTopic + n, liteTopic });
  };
  await send(0);
  const held: Awaited<ReturnType<SimpleConsumer['receive']>>[number][] = [];
  await waitFor(async () => held.push(...(await consumer.receive(32, 600_000))) === NAMES.length);
  const flags = ['--linger', '0', '--abandon', 'old-routes', '--yes'];
  const leaving = shrinking.run('cluster', 'decommission', 'broker-b', ...flags);
  const moved = NAMES.find((name) => fifoBrokerGroup(name, shrinking.groups) === 'broker-b')!;
  const sent: string[] = [];
  await waitFor(async () => {
    const body = moved + sent.length;
    await producer.send({ topic: 'chats', body, liteTopic: moved });
    sent.push(body);
    const { liteTopics } = await shrinking.admin.liteTopics.list({ topic: 'chats' });
    return liteTopics.some(
      (one) => one.name === moved && one.brokerGroup === 'broker-a' && one.messages > 0,
    );
  });
  for (const _ of shrinking.groups) expect(await consumer.receive(32, 600_000)).toEqual([]);
  for (const message of held) await consumer.ack(message);
  expect(await consume(consumer, sent.length)).toEqual(sent);
  await leaving;
  await send(1);
  expect(await consume(consumer, NAMES.length)).toEqual(NAMES.map((name) => `${name}1`));
});
