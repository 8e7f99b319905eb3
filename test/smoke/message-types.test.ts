/* Each message type from producer to consumer, in every topology and over both protocols. */
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type TopicType } from '@raftmq/protocol';
import { describeEachSetup } from '../harness/topologies.js';

const BODIES = ['a', 'b', 'c', 'd'];
const HOUR_MS = 3_600_000;

describeEachSetup({}, (setup) => {
  let topics = 0;
  /** Creates a topic, and a consumer group with the same name. */
  async function createTopic(type: TopicType) {
    const topic = `${setup.protocol}-${topics++}`;
    await setup.cluster.createTopic(topic, type, 2);
    const group = { name: topic, fifo: type === 'FIFO', maxAttempts: 3 };
    await setup.cluster.admin.consumerGroups.create(group);
    return { topic, client: setup.client() };
  }

  test('normal messages are delivered once to each consumer group', async () => {
    const { topic, client } = await createTopic('NORMAL');
    for (const body of BODIES) await client.send(topic, { body });
    expect((await client.consume(topic, 4)).sort()).toEqual(BODIES);
    expect(await client.consume(topic, 0)).toEqual([]);
    expect((await client.consume(topic, 4, { group: `${topic}-other` })).sort()).toEqual(BODIES);
  });

  test('the messages of a batch are filtered by their own tags', async () => {
    const { topic, client } = await createTopic('NORMAL');
    const batch = BODIES.map((body) => ({ body, tag: body }));
    await client.sendBatch(topic, batch);
    expect(await client.consume(topic, 2, { tags: 'b || d' })).toEqual(['b', 'd']);
  });

  test('FIFO messages keep the order of their message group', async () => {
    const { topic, client } = await createTopic('FIFO');
    const bodies = ['x1', 'y1', 'x2', 'y2', 'x3'];
    for (const body of bodies) await client.send(topic, { body, messageGroup: body[0]! });
    const received = await client.consume(topic, bodies.length);
    const byGroup = received.sort((a, b) => a[0]!.localeCompare(b[0]!));
    expect(byGroup).toEqual(['x1', 'x2', 'x3', 'y1', 'y2']);
  });

  test('a delayed message is delivered only when it is due', async () => {
    const { topic, client } = await createTopic('DELAY');
    await client.send(topic, { body: 'later', deliveryTimestampMs: Date.now() + HOUR_MS });
    await client.send(topic, { body: 'soon', deliveryTimestampMs: Date.now() + 100 });
    expect(await client.consume(topic, 1)).toEqual(['soon']);
  });

  test('a transactional message is delivered only after its commit', async () => {
    const { topic, client } = await createTopic('TRANSACTION');
    const rolledBack = await client.prepare(topic, { body: 'rolled back' });
    const committed = await client.prepare(topic, { body: 'committed' });
    expect(await client.consume(topic, 0)).toEqual([]);
    await rolledBack.rollback();
    await committed.commit();
    expect(await client.consume(topic, 1)).toEqual(['committed']);
  });

  test('messages of all priorities are delivered', async () => {
    const { topic, client } = await createTopic('PRIORITY');
    for (const priority of [0, 1]) await client.send(topic, { body: `${priority}`, priority });
    expect((await client.consume(topic, 2)).sort()).toEqual(['0', '1']);
  });

  test('a lite message is delivered to the subscriber of its lite topic', async () => {
    const { topic, client } = await createTopic('LITE');
    const options = { group: topic, subscriptions: { [topic]: '*' }, awaitMs: 0 };
    const consumer = await setup.cluster.simpleConsumer({ ...options, liteTopics: true });
    await consumer.lite.subscribe(['b']);
    for (const body of ['a', 'b']) await client.send(topic, { body, liteTopic: body });
    const received = await waitFor(async () => {
      const messages = await consumer.receive(32, 600_000);
      return messages.length > 0 && messages;
    });
    expect(received.map(({ body }) => body.toString())).toEqual(['b']);
  });
});
