import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import {
  type Producer,
  type SimpleConsumer,
  type MessageView,
  type TransactionResolution,
} from '@raftmq/client';
import { shiftedClock } from '../../harness/clocks.js';
import {
  createCluster,
  startCluster,
  temporaryDirectory,
  type Cluster,
} from '../../harness/index.js';

const LONG_MS = 600_000;
const DELAY_MS = 3_600_000;
const SETTINGS = { transactionCheckIntervalMs: '2000', transactionCheckMax: '1000' };

/** @param response the producer's response to transaction checks */
async function producerOf(
  cluster: Cluster,
  topics: readonly string[],
  response: TransactionResolution,
): Promise<Producer> {
  const checker = { check: () => response };
  return cluster.producer({ topics, checker });
}

async function consumerOf(cluster: Cluster, group: string, topic: string): Promise<SimpleConsumer> {
  const subscriptions = { [topic]: '*' };
  return cluster.simpleConsumer({ group, subscriptions, awaitMs: 500 });
}

async function take(consumer: SimpleConsumer, count: number): Promise<MessageView[]> {
  const taken: MessageView[] = [];
  await waitFor(async () => {
    taken.push(...(await consumer.receive(count - taken.length, LONG_MS)));
    return taken.length === count;
  }, `${count} messages arrive`);
  return taken;
}

const bodies = (messages: readonly MessageView[]): string[] =>
  messages.map(({ body }) => body.toString()).sort();

test('a restored broker group continues with the messages, leases, timers and transactions of its backup', async () => {
  const backup = temporaryDirectory();
  const old = await startCluster({ replicas: 3, settings: SETTINGS });
  const { admin } = old;
  for (const [name, type] of [
    ['orders', 'NORMAL'],
    ['later', 'DELAY'],
    ['payments', 'TRANSACTION'],
    ['load', 'NORMAL'],
  ] as const)
    await old.createTopic(name, type, 2);
  await admin.consumerGroups.create({ name: 'strict', fifo: false, maxAttempts: 1 });
  const producer = await producerOf(old, ['orders', 'later', 'payments', 'load'], 'unknown');

  const sent = Array.from({ length: 20 }, (_, i) => `order ${i}`);
  for (const body of sent) await producer.send({ topic: 'orders', body, keys: [body] });
  const billing = await consumerOf(old, 'billing', 'orders');
  const taken = await take(billing, 10);
  for (const message of taken.slice(0, 6)) await billing.ack(message);
  const strict = await consumerOf(old, 'strict', 'orders');
  await strict.changeInvisible((await take(strict, 1))[0]!, 10);
  const deliveryTimestampMs = Date.now() + DELAY_MS;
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
  await old.run('backup', '--to', backup);
  isOpen = false;
  await load;
  const half = acknowledged.length;
  // A second backup to the same folder adds the later messages.
  await old.run('backup', '--to', backup);
  expect(half).toBeGreaterThan(before.length);
  await old.stop();

  const clock = shiftedClock();
  const recreated = await createCluster({ replicas: 3, settings: SETTINGS, inject: { clock } });
  const places = recreated.brokers().flatMap(({ dataDir }) => ['--data-dir', dataDir]);
  await recreated.run('restore', '--from', backup, ...places);
  const status = (await recreated.start()).admin;
  await recreated.converged();

  // Leases and their receipts stay valid. The other messages are delivered for the first time.
  const resumed = await consumerOf(recreated, 'billing', 'orders');
  const rest = await take(resumed, 10);
  expect(bodies([...rest, ...taken])).toEqual([...sent].sort());
  expect(rest.map((message) => message.deliveryAttempt)).toEqual(Array(10).fill(1));
  const { broker } = rest[0]!;
  const leased = taken.slice(6).map((message) => ({ ...message, broker }) as MessageView);
  expect(await resumed.ackAll([...leased, ...rest])).toEqual(Array(14).fill(null));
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

  await producerOf(recreated, ['payments'], 'commit');
  const [decided] = await take(await consumerOf(recreated, 'readers', 'payments'), 1);
  expect(decided!.body.toString()).toBe('half');

  await Promise.all(recreated.brokers().map((node) => node.stop()));
  clock.aheadMs = DELAY_MS;
  await recreated.start();
  const [timed] = await take(await consumerOf(recreated, 'readers', 'later'), 1);
  expect(timed!.body.toString()).toBe('timed');
  expect(timed!.storeTimestampMs).toBeGreaterThanOrEqual(deliveryTimestampMs);
});
