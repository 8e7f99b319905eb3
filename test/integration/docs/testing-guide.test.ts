/* The first example of docs/internals/testing.md. */
import { expect, test } from '@jest/globals';
import { startCluster } from '../../harness/index.js';

test('a message survives the loss of the leader', async () => {
  const cluster = await startCluster({ replicas: 3, processes: true });
  await cluster.createTopic('orders');
  const producer = await cluster.producer();
  const { messageId } = await producer.send({ topic: 'orders', body: 'paid' });

  await (await cluster.leader()).kill();
  await cluster.leader();

  expect(await cluster.run('message', 'list', '--topic', 'orders')).toContain(messageId);
});
