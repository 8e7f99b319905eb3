/* The counts of the messages that retention deleted before a consumer group had read them. */
import { randomBytes } from 'node:crypto';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { startCluster } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';

test('offline groups of both protocols keep their counts through a failover and a restart', async () => {
  const cluster = await startCluster({ replicas: 3, settings: { segmentSizeBytes: 1024 * 1024 } });
  await cluster.createTopic('orders');
  const first = await cluster.leader();
  const client = cluster.remoting(first);
  for (let n = 0; n < 5; n++) await client.send('orders', `${n}`);
  await client.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields('orders'), commitOffset: 1 });
  const consumer = await cluster.simpleConsumer({ group: 'grpc', subscriptions: { orders: '*' } });
  await consumer.ackAll(await consumer.receive(2, 60_000));
  await consumer.close();
  await cluster.createTopic('filler');
  for (let n = 0; n < 5; n++) await client.send('filler', randomBytes(900_000));
  await cluster.run('config', 'set', 'retentionBytes', '2MiB', '--yes');
  const counts = (): Promise<number[]> =>
    Promise.all(
      ['orders', 'grpc'].map((group) =>
        cluster.metricSum(new RegExp(`^raftmq_consumer_deleted_unread.*consumer_group="${group}"`)),
      ),
    );
  await waitFor(() => counts().catch(() => false), 'retention has deleted the messages');
  expect(await counts()).toEqual([4, 3]);

  await first.restart();
  expect(await cluster.leader()).not.toBe(first);
  await cluster.converged();
  expect(await counts()).toEqual([4, 3]);
  const line = 'retention deleted 3 unread messages of topic orders';
  expect(await cluster.run('group', 'describe', 'grpc')).toContain(line);
  expect(await cluster.run('consumer', 'progress', 'grpc')).toContain(line);
  const { code, stdout } = await cluster.cli('doctor');
  expect(stdout).toContain('4 messages of topic orders that consumer group orders had not read');
  expect(code).toBe(3);
});
