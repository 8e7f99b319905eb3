import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type MessageInput, type MessageView } from '@raftmq/client';
import { topicTypes } from '@raftmq/protocol';
import { consumeAll } from '../../soak/consume-all.js';
import { RAFTMQ, raftmqInProcess, startCluster, type Cluster } from '../../harness/index.js';
import { type TestRemotingClient } from '../../harness/remoting-client.js';

/* A topic of each type, named as its type, on two broker groups. */

const ORDERED = 600;
const LZ4 = 0x101;
const HOUR_MS = 3_600_000;
let cluster: Cluster;
let admin: AdminClient;
let remoting: TestRemotingClient;

const backup = (): string => join(cluster.directory, 'backup');
const restore = async (...words: string[]): Promise<unknown> =>
  JSON.parse(await cluster.run('restore', 'topic', ...words, '--from', backup(), '--json'));

async function read(topic: string): Promise<MessageView[]> {
  const all: MessageView[] = [];
  await consumeAll(cluster.endpoints, 'readers', topic, (message) => all.push(message));
  return all.sort((a, b) => a.queueOffset - b.queueOffset);
}

async function storedIn(topic: string): Promise<number> {
  const queues = (await admin.topics.describe(topic)).flatMap((one) => one.queues);
  return queues.reduce((sum, { maxOffset }) => sum + maxOffset, 0);
}

/** Messages in chosen queues, and a topic with a pending retry, a due retry and a dead letter. */
async function sendOverRemoting(): Promise<void> {
  remoting = cluster.remoting();
  for (let i = 0; i < 12; i++)
    await remoting.send('chosen', `${i}`, {}, { e: i % 2, f: i < 2 ? LZ4 : 0, h: i });
  await remoting.send('chosen', 'waits', { TIMER_DELAY_MS: HOUR_MS }, { e: 1 });
  await remoting.send('overdue', 'overdue', { TIMER_DELAY_MS: 8_000 }, { e: 2 });
  await remoting.send('purged', 'purged');
  await admin.topics.purge('purged');
  await remoting.send('purged', 'kept');
  await remoting.send('failing', 'fails');
  const offset = (await remoting.pull('failing'))[0]!.physicalOffset;
  for (const [group, delayLevel] of [
    ['waiting', 18],
    ['dead', -1],
  ] as const)
    await remoting.ok('CONSUMER_SEND_MSG_BACK', { group, offset, delayLevel });
  for (const body of ['consumed', 'due'])
    await remoting.send('%RETRY%due', body, { RETRY_TOPIC: 'failing' });
  const retries = { consumerGroup: 'due', topic: '%RETRY%due', queueId: 0, commitOffset: 1 };
  await remoting.ok('UPDATE_CONSUMER_OFFSET', retries);
}

beforeAll(async () => {
  cluster = await startCluster({ groups: 2, settings: { autoCreateTopic: true } });
  admin = cluster.admin;
  const create = (type: (typeof topicTypes)[number]): Promise<void> =>
    cluster.createTopic(type, type, 3);
  for (const type of topicTypes) await create(type);
  const producer = await cluster.producer({ checker: { check: () => 'unknown' } });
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
  for (const [body, queues] of [
    ['before', 1],
    ['after', 4],
  ] as const) {
    await admin.topics.createOrUpdate({ name: 'grown', type: 'FIFO', queues, permission: 6 });
    for (let i = 0; i < 20; i++)
      await producer.send({ topic: 'grown', body, messageGroup: `g${i}` });
  }
  await admin.topics.createOrUpdate(
    { name: 'local', type: 'NORMAL', queues: 1, permission: 6 },
    { brokerGroup: 'broker-a' },
  );
  await sendOverRemoting();
  await cluster.run('backup', '--to', backup());
  await producer.close();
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
])('a topic of type %s keeps its type: %j, %d in its queues', async (type, facts, stored) => {
  const name = `${type}-again`;
  expect(await restore(type, '--as', name, '--allow-incomplete')).toMatchObject(facts);
  expect((await admin.topics.describe(name))[0]!.topic).toMatchObject({
    type,
    queues: 3,
    permission: 6,
  });
  expect(await storedIn(name)).toBe(stored);
});

test('--since skips older messages, and an unknown topic is an error', async () => {
  expect(await restore('MIXED', '--as', 'late', '--since', '2999-01-01')).toMatchObject({
    messages: 0,
  });
  await expect(restore('nothing')).rejects.toThrow('has no topic "nothing"');
});

test('messages keep their queue, order, compression and flag', async () => {
  await restore('chosen', '--as', 'chosen-again');
  const facts = async (topic: string, queueId: number): Promise<unknown[]> =>
    (await remoting.pull(topic, { queueId, sysFlag: 4 })).map((one) => [
      ...[one.messageId, one.body, one.sysFlag, one.flag, one.bornTimestampMs, one.properties],
    ]);
  for (const queueId of [0, 1])
    expect(await facts('chosen-again', queueId)).toEqual(await facts('chosen', queueId));
});

test('a delayed message that became due after the backup arrives in its queue', async () => {
  const [original] = await waitFor(
    async () => (await storedIn('overdue')) > 0 && remoting.pull('overdue', { queueId: 2 }),
    'it is due',
  );
  expect(await restore('overdue', '--as', 'arrived')).toMatchObject({
    verification: { compared: 1 },
  });
  const [copy] = await remoting.pull('arrived', { queueId: 2 });
  expect(copy!.properties).toEqual(original!.properties);
});

test('a dead-letter topic can be restored', async () => {
  await admin.topics.delete('%DLQ%dead');
  expect(await restore('%DLQ%dead')).toMatchObject({ messages: 1, deadLetters: {} });
  expect(await cluster.run('dlq', 'list', 'dead')).toContain('failing');
});

test('message groups keep their order across a change of the number of queues', async () => {
  await restore('grown', '--as', 'grown-again');
  const all = await read('grown-again');
  for (let group = 0; group < 20; group++) {
    const own = all.filter((one) => one.messageGroup === `g${group}`);
    expect(own.map(({ body }) => body.toString())).toEqual(['before', 'after']);
    expect(own[0]!.queueId).toBe(own[1]!.queueId);
  }
});

test('messages that were purged before the backup stay purged', async () => {
  expect(await restore('purged', '--as', 'purged-again')).toMatchObject({ messages: 1 });
});

test.each([
  ['TRANSACTION', [/1 open transaction/]],
  ['failing', [/1 pending retr.* waiting/, /1 pending retr.* due/, /1 dead letter.* dead/]],
])('what is not restored of %s is named, with exit code 1', async (topic, patterns) => {
  const words = ['restore', 'topic', topic, '--as', `${topic}-named`, '--from', backup()];
  const { code, stderr } = await raftmqInProcess([...words, '--endpoints', cluster.endpoints]);
  expect(code).toBe(1);
  for (const pattern of patterns) expect(stderr).toMatch(pattern);
  expect(await storedIn(`${topic}-named`)).toBe(1);
});

test('a broker group that the backup lacks is named, if it had queues of the topic', async () => {
  const partial = join(cluster.directory, 'partial');
  cpSync(join(backup(), 'broker-a'), join(partial, 'broker-a'), { recursive: true });
  const from = ['--from', partial, '--endpoints', cluster.endpoints];
  const restorePart = (topic: string) =>
    raftmqInProcess(['restore', 'topic', topic, '--as', `${topic}-part`, ...from]);
  expect(await restorePart('MIXED')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('not restored: the messages of broker group broker-b'),
  });
  expect(await restorePart('local')).toMatchObject({ code: 0 });
});

test('an interrupted restore continues without duplicates', async () => {
  const words = ['restore', 'topic', 'FIFO', '--as', 'resumed', '--from', backup()];
  const child = spawn(process.execPath, [RAFTMQ, ...words, '--endpoints', cluster.endpoints]);
  const closed = once(child, 'close');
  while (child.exitCode === null && (await storedIn('resumed')) === 0);
  child.kill('SIGKILL');
  await closed;
  expect(await restore('FIFO', '--as', 'resumed')).toMatchObject({ messages: ORDERED });
  expect(await storedIn('resumed')).toBe(ORDERED);
});

test('a repeated restore does not schedule a delayed message twice', async () => {
  const pending = async (): Promise<number> => {
    const { table } = (await remoting.json('GET_BROKER_RUNTIME_INFO')) as {
      table: Record<string, string>;
    };
    return Number(table['timerCongestNum']);
  };
  const before = await pending();
  for (let i = 0; i < 2; i++) await restore('chosen', '--as', 'twice');
  expect([await storedIn('twice'), await pending()]).toEqual([12, before + 1]);
});
