import { afterEach, expect, test } from '@jest/globals';
import { readdirSync } from 'node:fs';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient, Producer, SimpleConsumer } from '@raftmq/client';
import { Machines } from '../machines.js';

const machines = new Machines();
afterEach(() => machines.close());

test('two broker groups in one process keep their messages over a kill, and stop together', async () => {
  await machines.startNameserver();
  const machine = await machines.broker(0);
  const endpoints = machine.endpoint;
  const start = async (): Promise<void> => {
    await machine.start('--groups=2');
    await waitFor(() => machine.output.match(/"ready":true/g)?.length === 2, 'both are ready');
  };
  await start();
  expect(readdirSync(machine.directory)).toEqual(['broker-a', 'broker-a2']);
  const admin = new AdminClient({ endpoints });
  await waitFor(
    async () => (await admin.cluster.raftStatus()).length === 2,
    'they know each other',
  );
  await admin.topics.createOrUpdate({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  await admin.consumerGroups.createOrUpdate({ name: 'G', fifo: false, maxAttempts: 3 });
  admin.close();
  const producer = new Producer({ endpoints, topics: ['T'] });
  await producer.start();
  for (let i = 0; i < 20; i++) await producer.send({ topic: 'T', body: String(i) });
  await producer.close();
  await machine.end('SIGKILL');

  await machine.start();
  expect(await machine.end()).toBe(2);
  expect(machine.output).toContain('has a folder for each group');

  await start();
  const consumer = new SimpleConsumer({
    endpoints,
    group: 'G',
    subscriptions: { T: '*' },
    awaitMs: 1_000,
  });
  await consumer.start();
  const offsets: number[] = [];
  await waitFor(async () => {
    for (const message of await consumer.receive(32, 60_000)) offsets.push(message.queueOffset);
    return offsets.length === 20;
  }, 'all messages come');
  await consumer.close();
  expect(offsets.filter((offset) => offset === 0)).toHaveLength(2);
  expect(await machine.end('SIGTERM')).toBe(0);
}, 90_000);
