import { afterAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, Producer, SimpleConsumer } from '@raftmq/client';
import { responseCode } from '@raftmq/protocol';
import { DevCluster } from '@raftmq/simulator';
import { addGroup } from '../added-group.js';
import { TestRemotingClient, sendFields } from '../../harness/remoting-client.js';

const MESSAGE_GROUPS = Array.from({ length: 16 }, (_, i) => `order-${i}`);
const ends: (() => Promise<void>)[] = [];
afterAll(async () => {
  for (const end of ends.reverse()) await end();
}, 60_000);

test('a broker group joins and the first one is decommissioned, under a backlog of ordered messages', async () => {
  const first = await DevCluster.start({ replicas: 1 });
  ends.push(() => first.stop());
  const decommission = (...flags: string[]): Promise<string> =>
    first.admin('cluster', 'decommission', 'broker-a', '--linger', '0', ...flags);
  await first.admin('topic', 'create', 'orders', '--type', 'FIFO', '--queues', '2');
  await first.admin('group', 'create', 'billing', '--fifo');
  // It keeps its first routes all along.
  const producer = new Producer({ endpoints: first.endpoints });
  await producer.start();
  ends.push(() => producer.close());
  const send = (body: string): Promise<unknown> =>
    Promise.all([
      producer.send({ topic: 'notes', body }),
      ...MESSAGE_GROUPS.map((messageGroup) =>
        producer.send({ topic: 'orders', messageGroup, body }),
      ),
    ]);
  await send('1');
  const remoting = new TestRemotingClient(first.endpoints.split(';')[0]!);
  ends.push(async () => void remoting.socket.destroy());
  const sendRemoting = async (): Promise<number> =>
    (await remoting.call('SEND_MESSAGE_V2', sendFields('notes'), Buffer.from('x'))).code;
  expect(await sendRemoting()).toBe(responseCode.SUCCESS);
  await expect(decommission()).rejects.toThrow('there is no other active broker group');

  const second = await addGroup(first, 'broker-b', 1);
  ends.push(() => second.stop());
  await first.admin('cluster', 'join', 'broker-b');
  await send('2');
  await waitFor(
    () =>
      decommission('--timeout', '1').then(
        () => false,
        (error: Error) => /s for remoting producers.*; \d+ messages of/.test(error.message),
      ),
    'it says what it waits for',
  );
  expect(await sendRemoting()).toBe(responseCode.SUCCESS);
  await waitFor(
    () =>
      decommission('--abandon', 'old-routes', '--timeout', '1').then(
        () => false,
        (error: Error) => error.message.includes('messages of notes, which has no consumer group'),
      ),
    'it says what else it waits for',
  );
  expect(await sendRemoting()).toBe(responseCode.NO_PERMISSION);
  await send('3');

  const consumer = new SimpleConsumer({
    endpoints: second.endpoints,
    group: 'billing',
    subscriptions: { orders: '*' },
    awaitMs: 0,
  });
  await consumer.start();
  ends.push(() => consumer.close());
  const seen = new Map(MESSAGE_GROUPS.map((name) => [name, '']));
  await waitFor(async () => {
    for (const message of await consumer.receive(4, 30_000)) {
      seen.set(message.messageGroup!, seen.get(message.messageGroup!)! + message.body.toString());
      await consumer.ack(message);
    }
    return [...seen.values()].every((bodies) => bodies.length >= 3);
  }, 'all is consumed');
  expect(new Set(seen.values())).toEqual(new Set(['123']));

  expect(await decommission('--abandon', 'unread')).toContain('has left the cluster');
  await send('4');
  const admin = new AdminClient({ endpoints: second.endpoints });
  ends.push(async () => admin.close());
  const { queues } = (await admin.topics.describe('notes')).at(-1)!;
  expect(queues.reduce((sum, { maxOffset }) => sum + maxOffset, 0)).toBeGreaterThanOrEqual(2);
  await waitFor(
    async () => (await admin.brokerGroups.list({ includeDown: true })).length === 1,
    'it is not expected any more',
  );
}, 240_000);
