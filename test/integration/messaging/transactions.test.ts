import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import {
  AdminClient,
  Producer,
  SimpleConsumer,
  type MessageView,
  type Transaction,
  type TransactionResolution,
} from '@raftmq/client';
import { LocalGroup } from '../local-group.js';

/* Three replicas in this process, and producers that know one of them each: whichever leads must not matter. */

const CHECK_MAX = 3;
/** The delay before the first transaction check: the producer may have to connect first. */
const SOON_MS = 1_000;

let group: LocalGroup;
let admin: AdminClient;
let consumer: SimpleConsumer;
/** Every body that was received, in order. */
const received: string[] = [];

beforeAll(async () => {
  group = await LocalGroup.start({
    transactionCheckFirstMs: '500',
    transactionCheckIntervalMs: '500',
    transactionCheckMax: String(CHECK_MAX),
  });
  admin = new AdminClient({ endpoints: group.endpoints });
  await admin.topics.create({ name: 'orders', type: 'TRANSACTION', queues: 2, permission: 6 });
  consumer = new SimpleConsumer({
    endpoints: group.endpointOf(0),
    group: 'workers',
    subscriptions: { orders: '*' },
    awaitMs: 200,
  });
  await consumer.start();
});

afterAll(async () => {
  await consumer?.close();
  admin?.close();
  await group?.close();
});

interface Responses {
  readonly producer: Producer;
  readonly asked: string[];
}

/** A producer at one replica, and what it was asked. */
async function producerAt(
  id: number,
  check: (message: MessageView) => TransactionResolution,
): Promise<Responses> {
  const asked: string[] = [];
  const producer = new Producer({
    endpoints: group.endpointOf(id),
    topics: ['orders'],
    checker: {
      check: (message) => {
        asked.push(message.body.toString());
        return check(message);
      },
    },
  });
  await producer.start();
  return { producer, asked };
}

/** @param recoveryMs the delay before the first transaction check; long unless checks are tested */
async function begin(producer: Producer, body: string, recoveryMs = 60_000): Promise<Transaction> {
  const transaction = producer.beginTransaction({ recoveryMs });
  await producer.send({ topic: 'orders', body, properties: { name: 'värde' } }, transaction);
  return transaction;
}

/** Receives until nothing comes any more. */
async function drain(): Promise<void> {
  for (;;) {
    const messages = await consumer.receive(32, 30_000);
    if (messages.length === 0) return;
    for (const message of messages) {
      received.push(message.body.toString());
      expect(message.properties.get('__transactionId__')).toMatch(`${message.messageId}~`);
      expect(message.properties.get('name')).toBe('värde');
      await consumer.ack(message);
    }
  }
}

const countOf = (body: string): number => received.filter((other) => other === body).length;

const noneIsOpen = (): Promise<boolean> =>
  waitFor(
    async () => (await admin.transactions.list()).length === 0,
    'all transactions are decided',
  );

describe('transactions of a group of three', () => {
  test('commit and rollback, through every replica', async () => {
    for (const id of [0, 1, 2]) {
      const { producer, asked } = await producerAt(id, () => 'unknown');
      const committed = await begin(producer, `committed at ${id}`);
      const rolledBack = await begin(producer, `rolled back at ${id}`);
      await drain();
      expect(countOf(`committed at ${id}`)).toBe(0);
      await committed.commit();
      await rolledBack.rollback();
      await committed.commit();
      await expect(rolledBack.commit()).rejects.toThrow(/first decision stands/);
      await drain();
      expect(countOf(`committed at ${id}`)).toBe(1);
      expect(countOf(`rolled back at ${id}`)).toBe(0);
      expect(asked).toEqual([]);
      await producer.close();
    }
    expect(await admin.transactions.list()).toEqual([]);
  });

  test('another producer, at another replica, handles the checks of a producer that is gone', async () => {
    const { producer: first } = await producerAt(await group.leader(), () => 'unknown');
    await begin(first, 'left to be committed', SOON_MS);
    await begin(first, 'left to be rolled back', SOON_MS);
    await first.close();
    const other = await producerAt(await group.follower(), (message) =>
      message.body.toString().endsWith('committed') ? 'commit' : 'rollback',
    );
    await noneIsOpen();
    await drain();
    // A check is repeated if its response is slow.
    expect([...new Set(other.asked)].sort()).toEqual([
      'left to be committed',
      'left to be rolled back',
    ]);
    expect(countOf('left to be committed')).toBe(1);
    expect(countOf('left to be rolled back')).toBe(0);
    await other.producer.close();
  });

  test('parked after the last question, resumed by an operator', async () => {
    let resolution: TransactionResolution = 'unknown';
    const { producer, asked } = await producerAt(0, () => resolution);
    const receipt = await producer.send(
      { topic: 'orders', body: 'parked', properties: { name: 'värde' } },
      producer.beginTransaction(),
    );
    const id = receipt.transactionId;
    await waitFor(
      async () => (await admin.transactions.list({ state: 'parked' })).length === 1,
      'it is parked',
    );
    expect(asked).toHaveLength(CHECK_MAX);
    const [parked] = await admin.transactions.describe(id);
    expect(parked).toMatchObject({ state: 'parked', checks: CHECK_MAX, topic: 'orders' });
    expect(parked!.message!.body.toString()).toBe('parked');
    const [topic] = await admin.topics.describe('TRANS_CHECK_MAX_TIME_TOPIC');
    expect(topic!.queues[0]!.maxOffset).toBe(1);
    resolution = 'commit';
    expect(await admin.transactions.resume({ transactionId: id })).toBe(1);
    await waitFor(
      async () => (await admin.transactions.describe(id))[0]!.state === 'committed',
      'it is committed',
    );
    await drain();
    expect(countOf('parked')).toBe(1);
    expect(asked.length).toBeGreaterThan(CHECK_MAX);
    expect((await admin.transactions.describe(id))[0]).toMatchObject({ decidedByCheck: true });
    await producer.close();
  });

  test('the leader goes between message and decision', async () => {
    const { producer, asked } = await producerAt(await group.follower(), (message) =>
      message.body.toString() === 'decided by check' ? 'commit' : 'unknown',
    );
    const committed = await begin(producer, 'committed at the next leader');
    const rolledBack = await begin(producer, 'rolled back at the next leader');
    await begin(producer, 'decided by check', SOON_MS);
    const old = await group.leader();
    await group.stop(old);
    await committed.commit();
    await rolledBack.rollback();
    await noneIsOpen();
    await group.start(old);
    await drain();
    expect(countOf('committed at the next leader')).toBe(1);
    expect(countOf('rolled back at the next leader')).toBe(0);
    expect(countOf('decided by check')).toBe(1);
    expect(asked).toContain('decided by check');
    await producer.close();
    await waitFor(async () => {
      const [status] = await admin.cluster.raftStatus();
      const digests = status!.replicas.map(
        ({ appliedIndex, digest }) => `${appliedIndex} ${digest}`,
      );
      return new Set(digests).size === 1;
    }, 'the replicas have the same state');
    expect(received.length).toBe(new Set(received).size);
  });
});
