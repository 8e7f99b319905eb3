import { beforeAll, describe, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import {
  type AdminClient,
  type Producer,
  type SimpleConsumer,
  type MessageView,
  type Transaction,
  type TransactionResolution,
} from '@raftmq/client';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';

/* Each producer connects to one of three replicas. It must not matter which one leads. */

const CHECK_MAX = 3;
/** The delay before the first transaction check: the producer may have to connect first. */
const SOON_MS = 1_000;

let cluster: Cluster;
let admin: AdminClient;
let consumer: SimpleConsumer;
/** Every body that was received, in order. */
const received: string[] = [];

beforeAll(async () => {
  cluster = await startCluster({
    replicas: 3,
    settings: {
      transactionCheckFirstMs: 500,
      transactionCheckIntervalMs: 500,
      transactionCheckMax: String(CHECK_MAX),
    },
  });
  admin = cluster.admin;
  await cluster.createTopic('orders', 'TRANSACTION', 2);
  consumer = await cluster.simpleConsumer({
    endpoints: cluster.node(0).grpc,
    group: 'workers',
    subscriptions: { orders: '*' },
    awaitMs: 200,
  });
});

interface CheckedProducer {
  readonly producer: Producer;
  readonly checked: string[];
}

/** A producer at one replica, and the bodies of the messages that were checked. */
async function producerAt(
  node: ClusterNode,
  check: (message: MessageView) => TransactionResolution,
): Promise<CheckedProducer> {
  const checked: string[] = [];
  const producer = await cluster.producer({
    endpoints: node.grpc,
    topics: ['orders'],
    checker: {
      check: (message) => {
        checked.push(message.body.toString());
        return check(message);
      },
    },
  });
  return { producer, checked };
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
    async () => (await admin.transactions.list()).transactions.length === 0,
    'all transactions are decided',
  );

describe('transactions of a group of three', () => {
  test('commit and rollback, through every replica', async () => {
    for (const node of cluster.brokers()) {
      const { producer, checked } = await producerAt(node, () => 'unknown');
      const committed = await begin(producer, `committed at ${node.id}`);
      const rolledBack = await begin(producer, `rolled back at ${node.id}`);
      await drain();
      expect(countOf(`committed at ${node.id}`)).toBe(0);
      await committed.commit();
      await rolledBack.rollback();
      await committed.commit();
      await expect(rolledBack.commit()).rejects.toThrow(/first decision stands/);
      await drain();
      expect(countOf(`committed at ${node.id}`)).toBe(1);
      expect(countOf(`rolled back at ${node.id}`)).toBe(0);
      expect(checked).toEqual([]);
      await producer.close();
    }
    expect((await admin.transactions.list()).transactions).toEqual([]);
  });

  test('another producer, at another replica, handles the checks of a producer that is gone', async () => {
    const { producer: first } = await producerAt(await cluster.leader(), () => 'unknown');
    await begin(first, 'left to be committed', SOON_MS);
    await begin(first, 'left to be rolled back', SOON_MS);
    await first.close();
    const other = await producerAt(await cluster.follower(), (message) =>
      message.body.toString().endsWith('committed') ? 'commit' : 'rollback',
    );
    await noneIsOpen();
    await drain();
    // A check is repeated if its response is slow.
    expect([...new Set(other.checked)].sort()).toEqual([
      'left to be committed',
      'left to be rolled back',
    ]);
    expect(countOf('left to be committed')).toBe(1);
    expect(countOf('left to be rolled back')).toBe(0);
    await other.producer.close();
  });

  test('a transaction is parked after the last check, and an operator resumes it', async () => {
    let resolution: TransactionResolution = 'unknown';
    const { producer, checked } = await producerAt(cluster.node(), () => resolution);
    const receipt = await producer.send(
      { topic: 'orders', body: 'parked', properties: { name: 'värde' } },
      producer.beginTransaction(),
    );
    const id = receipt.transactionId;
    await waitFor(
      async () => (await admin.transactions.list({ state: 'parked' })).transactions.length === 1,
      'it is parked',
    );
    expect(checked).toHaveLength(CHECK_MAX);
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
    expect(checked.length).toBeGreaterThan(CHECK_MAX);
    expect((await admin.transactions.describe(id))[0]).toMatchObject({ decidedByCheck: true });
    await producer.close();
  });

  test('the leader stops between the half message and the decision', async () => {
    const { producer, checked } = await producerAt(await cluster.follower(), (message) =>
      message.body.toString() === 'decided by check' ? 'commit' : 'unknown',
    );
    const committed = await begin(producer, 'committed at the next leader');
    const rolledBack = await begin(producer, 'rolled back at the next leader');
    await begin(producer, 'decided by check', SOON_MS);
    const old = await cluster.leader();
    await old.stop();
    await committed.commit();
    await rolledBack.rollback();
    await noneIsOpen();
    await old.start();
    await drain();
    expect(countOf('committed at the next leader')).toBe(1);
    expect(countOf('rolled back at the next leader')).toBe(0);
    expect(countOf('decided by check')).toBe(1);
    expect(checked).toContain('decided by check');
    await producer.close();
    await cluster.converged();
    expect(received.length).toBe(new Set(received).size);
  });
});
