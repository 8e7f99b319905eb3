import { expect, test } from '@jest/globals';
import { readdirSync } from 'node:fs';
import { waitFor } from '@raftmq/base/testing';
import { createCluster } from '../../harness/index.js';

test('two broker groups in one process keep their messages over a kill, and stop together', async () => {
  const cluster = await createCluster({ nameserver: true, processes: true });
  await cluster.nameserver.start();
  const node = cluster.node();
  const start = async (): Promise<void> => {
    await node.start({ groups: 2 });
    await waitFor(() => node.output.match(/"ready":true/g)?.length === 2, 'both are ready');
  };
  await start();
  expect(readdirSync(node.dataDir)).toEqual(['broker-a', 'broker-a2']);
  const admin = cluster.admin;
  await waitFor(
    async () => (await admin.cluster.raftStatus()).length === 2,
    'they know each other',
  );
  await admin.topics.createOrUpdate({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await admin.consumerGroups.createOrUpdate({ name: 'G', fifo: false, maxAttempts: 3 });
  const producer = await cluster.producer({ topics: ['T'] });
  for (let i = 0; i < 20; i++) await producer.send({ topic: 'T', body: String(i) });
  await producer.close();
  await node.kill();

  await node.start();
  expect(await node.exited()).toBe(2);
  expect(node.output).toContain('has a folder for each group');

  await start();
  const consumer = await cluster.simpleConsumer({
    group: 'G',
    subscriptions: { T: '*' },
    awaitMs: 1_000,
  });
  const offsets: number[] = [];
  await waitFor(async () => {
    for (const message of await consumer.receive(32, 60_000)) offsets.push(message.queueOffset);
    return offsets.length === 20;
  }, 'all messages arrive');
  await consumer.close();
  expect(offsets.filter((offset) => offset === 0)).toHaveLength(2);
  await node.stop();
  expect(await node.exited()).toBe(0);
});
