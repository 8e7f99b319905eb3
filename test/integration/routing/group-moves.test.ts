import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { grpcSdk, responseCode } from '@raftmq/protocol';
import { startCluster } from '../../harness/index.js';
import { sendFields } from '../../harness/remoting-client.js';

const MESSAGE_GROUPS = Array.from({ length: 16 }, (_, i) => `order-${i}`);

test('a broker group joins and the first one is decommissioned, under a backlog of ordered messages', async () => {
  const cluster = await startCluster({ nameserver: true, settings: { autoCreateTopic: true } });
  const { endpoints } = cluster;
  const run = (...args: string[]) => cluster.run(...args, '--endpoints', endpoints);
  const decommission = (...flags: string[]): Promise<string> =>
    run('cluster', 'decommission', 'broker-a', '--linger', '0', ...flags);
  await run('topic', 'create', 'orders', '--type', 'FIFO', '--queues', '2');
  await run('group', 'create', 'billing', '--fifo');
  // The producer keeps its first routes throughout the test.
  const producer = await cluster.producer();
  const send = (body: string): Promise<unknown> =>
    Promise.all([
      producer.send({ topic: 'notes', body }),
      ...MESSAGE_GROUPS.map((messageGroup) =>
        producer.send({ topic: 'orders', messageGroup, body }),
      ),
    ]);
  await send('1');
  const remoting = cluster.remoting();
  const sendRemoting = async (): Promise<number> =>
    (await remoting.call('SEND_MESSAGE_V2', sendFields('notes'), Buffer.from('x'))).code;
  expect(await sendRemoting()).toBe(responseCode.SUCCESS);
  await expect(decommission()).rejects.toThrow('there is no other active broker group');

  const [second] = await cluster.addGroup('broker-b');
  await run('cluster', 'join', 'broker-b');
  await send('2');
  await waitFor(
    () =>
      decommission('--timeout', '1').then(
        () => false,
        (error: Error) => /s for remoting producers.*; \d+ messages of/.test(error.message),
      ),
    'the command names the producers and the backlog',
  );
  expect(await sendRemoting()).toBe(responseCode.SUCCESS);
  await waitFor(
    () =>
      decommission('--yes', '--abandon', 'old-routes', '--timeout', '1').then(
        () => false,
        (error: Error) => error.message.includes('messages of notes, which has no consumer group'),
      ),
    'the command names the unread topic',
  );
  expect(await sendRemoting()).toBe(responseCode.NO_PERMISSION);
  await send('3');

  const consumer = await cluster.simpleConsumer({
    endpoints: second!.grpc,
    group: 'billing',
    subscriptions: { orders: '*' },
    awaitMs: 0,
  });
  const seen = new Map(MESSAGE_GROUPS.map((name) => [name, '']));
  await waitFor(async () => {
    for (const message of await consumer.receive(4, 30_000)) {
      seen.set(message.messageGroup!, seen.get(message.messageGroup!)! + message.body.toString());
      await consumer.ack(message);
    }
    return [...seen.values()].every((bodies) => bodies.length >= 3);
  }, 'all is consumed');
  expect(new Set(seen.values())).toEqual(new Set(['123']));

  expect(await decommission('--yes', '--abandon', 'unread')).toContain('has left the cluster');
  await send('4');
  const admin = cluster.adminAt(second!);
  const { queues } = (await admin.topics.describe('notes')).at(-1)!;
  expect(queues.reduce((sum, { maxOffset }) => sum + maxOffset, 0)).toBeGreaterThanOrEqual(2);
  await waitFor(
    async () => (await admin.brokerGroups.list()).length === 1,
    'broker-a is no longer listed',
  );
});

test('a broker group gets the queues of an ordered topic before its messages, so that consumers find them first', async () => {
  const cluster = await startCluster({ nameserver: true });
  const run = (...args: string[]) => cluster.run(...args, '--endpoints', cluster.endpoints);
  await run('topic', 'create', 'orders', '--type', 'FIFO');
  const producer = await cluster.producer();
  const [second] = await cluster.addGroup('broker-b');
  const admin = cluster.adminAt(second!);
  /** Sends to each message group, and counts the messages on the new broker group. */
  const sendAndCount = async (): Promise<number> => {
    for (const messageGroup of MESSAGE_GROUPS)
      await producer.send({ topic: 'orders', messageGroup, body: 'x' });
    const parts = await admin.topics.describe('orders');
    const { queues } = parts.find(({ brokerGroup }) => brokerGroup === 'broker-b')!;
    return queues.reduce((sum, { maxOffset }) => sum + maxOffset, 0);
  };

  const startMs = performance.now();
  await admin.brokerGroups.join('broker-b');
  await waitFor(async () => (await admin.topics.describe('orders')).length === 2, 'the queues');
  expect(await sendAndCount()).toBe(0);

  await run('cluster', 'join', 'broker-b');
  expect(performance.now() - startMs).toBeGreaterThan(grpcSdk.assignmentIntervalMs);
  const count = await sendAndCount();
  expect(count).toBeGreaterThan(0);

  // No assignment has the queues of a broker group that has left.
  const flags = ['--linger', '0', '--yes', '--abandon', 'unread', '--abandon', 'old-routes'];
  await run('cluster', 'decommission', 'broker-b', ...flags);
  const returnMs = performance.now();
  await run('cluster', 'join', 'broker-b');
  expect(performance.now() - returnMs).toBeGreaterThan(grpcSdk.assignmentIntervalMs);
  expect(await sendAndCount()).toBe(2 * count);
});
