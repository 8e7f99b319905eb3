import { beforeAll, describe, expect, test } from '@jest/globals';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type MessageTrace } from '@raftmq/client';
import { startCluster, type Cluster } from '../../harness/index.js';

/* Every replica finds and traces messages, also after a failover and after the loss of the index. */

let cluster: Cluster;
let admin: AdminClient;
const ids: string[] = [];

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
  admin = cluster.admin;
  await cluster.createTopic('orders', 'NORMAL', 4);
  const producer = await cluster.producer({ topics: ['orders'] });
  for (let i = 0; i < 60; i++) {
    const keys = [`order-${i}`, i % 2 === 0 ? 'even' : 'odd'];
    const properties = { number: String(i) };
    const { messageId } = await producer.send({ topic: 'orders', body: `m${i}`, keys, properties });
    ids.push(messageId);
  }
  await producer.close();
});

const summaryOf = ({ events, groups, message }: MessageTrace): unknown => ({
  state: message.state,
  events: events.map(({ what, group, attempt }) => `${what} ${group} ${attempt}`),
  groups,
});

describe('queries', () => {
  test('are served by every replica, by id, offset id, key, offset and time', async () => {
    for (const node of cluster.brokers()) {
      const { messages } = await cluster.adminAt(node).messages.findById(ids[7]!);
      expect(messages).toHaveLength(1);
      const [message] = messages;
      expect(message).toMatchObject({
        brokerGroup: 'broker-a',
        state: 'VISIBLE',
        topic: 'orders',
        messageId: ids[7],
        keys: ['order-7', 'odd'],
        userProperties: { number: '7' },
      });
      expect(message!.body.toString()).toBe('m7');
      const again = await cluster.adminAt(node).messages.findById(message!.offsetMessageId);
      expect(again.messages).toEqual(messages);
    }
    const even = await admin.messages.findByKey({ topic: 'orders', key: 'even', count: 12 });
    expect(even.messages.map(({ body }) => body.toString()).slice(0, 3)).toEqual([
      'm58',
      'm56',
      'm54',
    ]);
    expect(even).toMatchObject({ more: true, missingBytes: 0 });
    const newest = await admin.messages.list({
      topic: 'orders',
      start: { kind: 'newest' },
      count: 3,
    });
    expect(newest.messages.map(({ body }) => body.toString())).toEqual(['m57', 'm58', 'm59']);
    const since = newest.messages[1]!.storeTimestamp;
    const late = await admin.messages.list({
      topic: 'orders',
      start: { kind: 'time', value: since },
    });
    expect(late.messages.map(({ messageId }) => messageId)).toContain(ids[58]);
    expect(late.messages.every(({ storeTimestamp }) => storeTimestamp >= since)).toBe(true);
    await expect(admin.messages.findByKey({ topic: 'nothing', key: 'even' })).rejects.toMatchObject(
      {
        code: 'TOPIC_NOT_FOUND',
      },
    );
    await expect(admin.messages.trace('no-such-id')).rejects.toMatchObject({
      code: 'MESSAGE_NOT_FOUND',
    });
  });

  test('and traces are the same after a failover, and after the index directories were deleted', async () => {
    const consumer = await cluster.simpleConsumer({
      group: 'workers',
      subscriptions: { orders: '*' },
      awaitMs: 1_000,
    });
    let acked = '';
    const held: string[] = [];
    await waitFor(async () => {
      for (const message of await consumer.receive(16, 60_000)) {
        if (acked === '') {
          await consumer.ack(message);
          acked = message.messageId;
        } else held.push(message.messageId);
      }
      return acked !== '' && held.length > 0;
    }, 'two messages arrive');
    await consumer.close();
    const before = summaryOf((await admin.messages.trace(acked))[0]!);
    expect(before).toEqual({
      state: 'VISIBLE',
      events: ['DELIVERED workers 1', 'ACKED workers 1'],
      groups: [{ group: 'workers', status: 'CONSUMED' }],
    });
    expect(summaryOf((await admin.messages.trace(held[0]!))[0]!)).toMatchObject({
      groups: [{ group: 'workers', status: 'IN_FLIGHT' }],
    });

    await (await cluster.leader()).stop();
    await cluster.leader();
    expect(summaryOf((await admin.messages.trace(acked))[0]!)).toEqual(before);
    expect((await admin.messages.findByKey({ topic: 'orders', key: 'odd' })).messages).toHaveLength(
      30,
    );

    await Promise.all(cluster.brokers().map((node) => node.stop()));
    for (const node of cluster.brokers()) rmSync(join(node.dataDir, 'index'), { recursive: true });
    await Promise.all(cluster.brokers().map((node) => node.start()));
    await waitFor(async () => {
      const { missingBytes, messages } = await admin.messages.findByKey({
        topic: 'orders',
        key: 'odd',
      });
      // A response must never claim to be complete when it is not.
      if (missingBytes === 0) expect(messages).toHaveLength(30);
      return missingBytes === 0;
    }, 'the index is complete');
    for (const id of ids) expect((await admin.messages.findById(id)).messages).toHaveLength(1);
    expect(summaryOf((await admin.messages.trace(acked))[0]!)).toEqual(before);
  });
});
