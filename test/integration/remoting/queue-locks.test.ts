/* The queue locks of orderly consumers outlast every replica's memory. */

import { expect, test } from '@jest/globals';
import { startCluster, type Cluster } from '../../harness/index.js';

const queue = (queueId: number): object => ({ topic: 'steps', brokerName: 'broker-a', queueId });
const claim = (clientId: string, ...queueIds: number[]): object => ({
  consumerGroup: 'machine',
  clientId,
  mqSet: queueIds.map(queue),
});

async function expectLocks(cluster: Cluster): Promise<void> {
  const client = cluster.remoting(await cluster.leader());
  const lock = (clientId: string): Promise<unknown> =>
    client.json('LOCK_BATCH_MQ', {}, claim(clientId, 0, 1));
  expect(await lock('next')).toEqual({ lockOKMQSet: [queue(1)] });
  expect(await lock('owner')).toEqual({ lockOKMQSet: [queue(0)] });
}

test.each([
  ['a rolling restart of three replicas', 3, 'restart'],
  ['a crash of the only replica', 1, 'kill'],
])('a lock and its release survive %s', async (_, replicas, how) => {
  const cluster = await startCluster({ replicas, processes: how === 'kill' });
  await cluster.createTopic('steps', 'NORMAL', 2);
  const owner = cluster.remoting();
  await owner.ok('LOCK_BATCH_MQ', {}, claim('owner', 0, 1));
  await owner.ok('UNLOCK_BATCH_MQ', {}, claim('owner', 1));
  for (const node of cluster.brokers()) {
    await (how === 'kill' ? node.kill() : node.stop());
    await node.start();
    await cluster.ready();
  }
  await expectLocks(cluster);
  await cluster.converged();
});

test('before an upgrade is finalized, the followers learn of locks, which then reach the log', async () => {
  const cluster = await startCluster({ replicas: 3, settings: { initialFormatVersion: 11 } });
  await cluster.createTopic('steps', 'NORMAL', 2);
  await cluster.remoting().ok('LOCK_BATCH_MQ', {}, claim('owner', 0));
  await (await cluster.leader()).restart();
  await cluster.ready();
  await cluster.run('cluster', 'upgrade', 'finalize');
  await expectLocks(cluster);
  for (const node of cluster.brokers()) await node.stop();
  await cluster.start();
  await expectLocks(cluster);
});
