import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { AdminClient, Producer, type MessageInput, type MessageView } from '@raftmq/client';
import { topicTypes } from '@raftmq/protocol';
import { DevCluster } from '@raftmq/simulator';
import { consumeAll } from '../soak/consume-all.js';

/* A topic of each type, named as its type, on two broker groups. */

const ORDERED = 600;
const HOUR_MS = 3_600_000;
let cluster: DevCluster;
let admin: AdminClient;

const backup = (): string => join(cluster.directory, 'backup');
const restore = async (...words: string[]): Promise<unknown> =>
  JSON.parse(await cluster.admin('restore', 'topic', ...words, '--from', backup(), '--json'));

async function read(topic: string): Promise<MessageView[]> {
  const all: MessageView[] = [];
  await consumeAll(cluster.endpoints, 'readers', topic, (message) => all.push(message));
  return all.sort((a, b) => a.queueOffset - b.queueOffset);
}

async function storedIn(topic: string): Promise<number> {
  const queues = (await admin.topics.describe(topic)).flatMap((one) => one.queues);
  return queues.reduce((sum, { maxOffset }) => sum + maxOffset, 0);
}

beforeAll(async () => {
  cluster = await DevCluster.start({ groups: 2, replicas: 1 });
  const { endpoints } = cluster;
  admin = new AdminClient({ namesrv: cluster.ready().namesrv[0]! });
  const create = (type: (typeof topicTypes)[number]): Promise<void> =>
    admin.topics.create({ name: type, type, queues: 3, permission: 6 });
  for (const type of topicTypes) await create(type);
  const producer = new Producer({ endpoints, checker: { check: () => 'unknown' } });
  await producer.start();
  await producer.send({ topic: 'NORMAL', body: 'of an earlier topic of the name' });
  await admin.topics.delete('NORMAL');
  await create('NORMAL');
  const messages: MessageInput[] = [
    { topic: 'NORMAL', body: 'whole', tag: 'red', keys: ['a b', 'c'], properties: { size: '3' } },
    { topic: 'NORMAL', body: 'expired', ttlMs: 1 },
    { topic: 'DELAY', body: 'due', delayMs: -1_000 },
    { topic: 'DELAY', body: 'waits', delayMs: HOUR_MS, ttlMs: 1 },
    { topic: 'MIXED', body: 'plain' },
    { topic: 'MIXED', body: 'ordered', messageGroup: 'one' },
    ...[0, 2].map((priority) => ({ topic: 'PRIORITY', body: 'urgent', priority })),
    ...['one', 'two'].map((liteTopic) => ({ topic: 'LITE', body: 'lite', liteTopic })),
  ];
  for (const message of messages) await producer.send(message);
  // More than one read of the log takes.
  await Promise.all(
    Array.from({ length: ORDERED }, (_, i) =>
      producer.send({ topic: 'FIFO', body: String(i).padEnd(20_000), messageGroup: `g${i % 20}` }),
    ),
  );
  for (const end of ['commit', 'rollback', 'open'] as const) {
    const transaction = producer.beginTransaction();
    await producer.send({ topic: 'TRANSACTION', body: end }, transaction);
    if (end !== 'open') await transaction[end]();
  }
  await cluster.admin('backup', '--to', backup());
  await producer.close();
});

afterAll(async () => {
  admin.close();
  await cluster.stop();
});

test('a deleted topic comes back with its messages as they were sent', async () => {
  const facts = (one: MessageView): unknown[] => [
    one.messageId,
    one.body.toString(),
    one.tag,
    one.keys,
    one.properties,
    one.bornTimestampMs,
  ];
  const before = (await read('NORMAL')).map(facts);
  await expect(restore('NORMAL')).rejects.toThrow('--as');
  await admin.topics.delete('NORMAL');
  expect(await restore('NORMAL')).toMatchObject({ messages: 1, expired: 1 });
  expect(before).toHaveLength(1);
  expect((await read('NORMAL')).map(facts)).toEqual(before);
});

test('message groups keep their order', async () => {
  await restore('FIFO', '--as', 'ordered');
  const all = await read('ordered');
  for (let group = 0; group < 20; group++) {
    const numbers = all
      .filter((one) => one.messageGroup === `g${group}`)
      .map(({ body }) => Number(body.toString()));
    expect(numbers).toEqual(Array.from({ length: ORDERED / 20 }, (_, i) => group + 20 * i));
  }
});

test.each([
  ['DELAY', { messages: 2 }, 1],
  ['TRANSACTION', { messages: 1, undecided: 1 }, 1],
  ['MIXED', { messages: 2 }, 2],
  ['LITE', { messages: 2 }, 2],
  ['PRIORITY', { messages: 2 }, 2],
])('a topic of type %s is one again: %j, %d in its queues', async (type, facts, stored) => {
  const name = `${type}-again`;
  expect(await restore(type, '--as', name)).toMatchObject(facts);
  expect((await admin.topics.describe(name))[0]!.topic).toMatchObject({
    type,
    queues: 3,
    permission: 6,
  });
  expect(await storedIn(name)).toBe(stored);
});

test('--since leaves out what is older, and an unknown topic is told', async () => {
  expect(await restore('MIXED', '--as', 'late', '--since', '2999-01-01')).toMatchObject({
    messages: 0,
  });
  await expect(restore('nothing')).rejects.toThrow('has no topic "nothing"');
});
