import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import {
  AdminClient,
  Producer,
  SimpleConsumer,
  type MessageView,
  type TransactionResolution,
} from '@raftmq/client';
import { raftmq } from '@raftmq/simulator';
import { LocalGroup } from '../local-group.js';

const LONG_MS = 600_000;
const FLAGS = { transactionCheckIntervalMs: '2000', transactionCheckMax: '1000' };
const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

const folder = (): string => {
  const created = mkdtempSync(join(tmpdir(), 'raftmq-backup-'));
  closing.push(() => rmSync(created, { recursive: true, force: true }));
  return created;
};

async function command(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await raftmq(words);
  if (code !== 0) throw new Error(`raftmq ${words.join(' ')} failed: ${stderr}`);
  return stdout;
}

/** @param response the producer's response to transaction checks */
async function producerOf(
  endpoints: string,
  topics: readonly string[],
  response: TransactionResolution,
): Promise<Producer> {
  const checker = { check: () => response };
  const producer = new Producer({ endpoints, topics, checker });
  await producer.start();
  closing.push(() => producer.close());
  return producer;
}

async function consumerOf(
  endpoints: string,
  group: string,
  topic: string,
): Promise<SimpleConsumer> {
  const subscriptions = { [topic]: '*' };
  const consumer = new SimpleConsumer({ endpoints, group, subscriptions, awaitMs: 500 });
  await consumer.start();
  closing.push(() => consumer.close());
  return consumer;
}

async function take(consumer: SimpleConsumer, count: number): Promise<MessageView[]> {
  const taken: MessageView[] = [];
  await waitFor(async () => {
    taken.push(...(await consumer.receive(count - taken.length, LONG_MS)));
    return taken.length === count;
  }, `${count} messages come`);
  return taken;
}

const bodies = (messages: readonly MessageView[]): string[] =>
  messages.map(({ body }) => body.toString()).sort();

test('a group that begins with a backup goes on where the other one was', async () => {
  const backup = folder();
  const old = await LocalGroup.start(FLAGS);
  closing.push(() => old.close());
  const { endpoints } = old;
  await old.leader();
  const admin = new AdminClient({ endpoints });
  for (const [name, type] of [
    ['orders', 'NORMAL'],
    ['later', 'DELAY'],
    ['payments', 'TRANSACTION'],
    ['load', 'NORMAL'],
  ] as const)
    await admin.topics.create({ name, type, queues: 2, permission: 6 });
  await admin.consumerGroups.create({ name: 'strict', fifo: false, maxAttempts: 1 });
  const producer = await producerOf(endpoints, ['orders', 'later', 'payments', 'load'], 'unknown');

  const sent = Array.from({ length: 20 }, (_, i) => `order ${i}`);
  for (const body of sent) await producer.send({ topic: 'orders', body, keys: [body] });
  const billing = await consumerOf(endpoints, 'billing', 'orders');
  const taken = await take(billing, 10);
  for (const message of taken.slice(0, 6)) await billing.ack(message);
  const strict = await consumerOf(endpoints, 'strict', 'orders');
  expect((await strict.receive(1, 10_000)).length).toBe(1);
  const deliveryTimestampMs = Date.now() + 20_000;
  await producer.send({ topic: 'later', body: 'timed', deliveryTimestampMs });
  await producer.send({ topic: 'payments', body: 'half' }, producer.beginTransaction());
  await waitFor(async () => {
    await strict.receive(1, LONG_MS);
    for await (const letter of admin.deadLetters.list({ consumerGroup: 'strict' }))
      return letter.attempts === 1;
    return false;
  }, 'a message is a dead letter');

  // Load goes on during the backup; what was acknowledged before has to be in it.
  let isOpen = true;
  const acknowledged: string[] = [];
  const load = (async () => {
    for (let i = 0; isOpen; i++) {
      await producer.send({ topic: 'load', body: String(i) });
      acknowledged.push(String(i));
    }
  })();
  await waitFor(() => acknowledged.length > 100, 'load runs');
  const before = [...acknowledged];
  await command('backup', '--to', backup, '--endpoints', endpoints);
  isOpen = false;
  await load;
  const half = acknowledged.length;
  // The same folder again: the backup goes on, and has what came since.
  await command('backup', '--to', backup, '--endpoints', endpoints);
  expect(half).toBeGreaterThan(before.length);
  admin.close();
  await old.close();

  const recreated = await LocalGroup.start(FLAGS, async (directories) => {
    const places = directories.flatMap((directory) => ['--data-dir', directory]);
    await command('restore', '--from', backup, ...places);
  });
  closing.push(() => recreated.close());
  await recreated.leader();
  const status = new AdminClient({ endpoints: recreated.endpoints });
  closing.push(() => status.close());
  await waitFor(async () => {
    const [group] = await status.cluster.raftStatus();
    const applied = new Set(group!.replicas.map((replica) => replica.appliedIndex));
    const digests = new Set(group!.replicas.map((replica) => replica.digest));
    return applied.size === 1 && digests.size === 1;
  }, 'the replicas are equal');

  // Leases hold, and the old receipts for them; the rest comes to the group for the first time.
  const goesOn = await consumerOf(recreated.endpoints, 'billing', 'orders');
  const rest = await take(goesOn, 10);
  expect(bodies([...rest, ...taken])).toEqual([...sent].sort());
  expect(rest.map((message) => message.deliveryAttempt)).toEqual(Array(10).fill(1));
  const { broker } = rest[0]!;
  const leased = taken.slice(6).map((message) => ({ ...message, broker }) as MessageView);
  expect(await goesOn.ackAll([...leased, ...rest])).toEqual(Array(14).fill(null));
  const [billed] = await status.consumerGroups.describe('billing');
  expect(billed!.progress.map(({ lag, inFlight }) => [lag, inFlight])).toEqual([
    [0, 0],
    [0, 0],
  ]);

  const letters: string[] = [];
  for await (const letter of status.deadLetters.list({ consumerGroup: 'strict' }))
    letters.push(letter.reason);
  expect(letters).toEqual(['attempts used up']);
  const [load2] = await status.topics.describe('load');
  const stored = load2!.queues.reduce((sum, { maxOffset }) => sum + maxOffset, 0);
  expect(stored).toBe(acknowledged.length);

  const [timed] = await take(await consumerOf(recreated.endpoints, 'readers', 'later'), 1);
  expect(timed!.body.toString()).toBe('timed');
  expect(timed!.storeTimestampMs).toBeGreaterThanOrEqual(deliveryTimestampMs);
  await producerOf(recreated.endpoints, ['payments'], 'commit');
  const [decided] = await take(await consumerOf(recreated.endpoints, 'readers', 'payments'), 1);
  expect(decided!.body.toString()).toBe('half');
});
