/* Follows the advice of the migration guide for a gRPC client that has a namespace. */
import { expect, test } from '@jest/globals';
import { startCluster } from '../../harness/index.js';

test('without its namespace, a gRPC client continues where it was behind the proxy', async () => {
  const cluster = await startCluster({ settings: { autoCreateTopic: true } });
  // Apache's proxy drops the namespace, and uses the remoting protocol.
  const proxy = cluster.remoting();
  await cluster.createTopic('orders');
  for (const body of ['consumed', 'waiting']) await proxy.send('orders', body);
  const offset = { consumerGroup: 'billing', topic: 'orders', queueId: 0, commitOffset: 1 };
  await proxy.ok('UPDATE_CONSUMER_OFFSET', offset);

  async function sendAndReceive(namespace: string, body: string, count: number): Promise<string[]> {
    const subscriptions = { orders: '*' };
    const consumer = await cluster.simpleConsumer({ namespace, group: 'billing', subscriptions });
    await (await cluster.producer({ namespace })).send({ topic: 'orders', body });
    const received: string[] = [];
    while (received.length < count)
      for (const message of await consumer.receive(8, 60_000)) received.push(String(message.body));
    return received;
  }

  expect(await sendAndReceive('shop', 'elsewhere', 1)).toEqual(['elsewhere']);
  expect(await cluster.run('topic', 'list')).toContain('shop%orders');
  expect(await sendAndReceive('', 'new', 2)).toEqual(['waiting', 'new']);
});
