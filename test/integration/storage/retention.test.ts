import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { systemClock } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { type Broker } from '@raftmq/broker';
import { AdminClient, Producer, SimpleConsumer } from '@raftmq/client';
import { startBroker } from '../local-group.js';

const HOUR_MS = 3_600_000;
const FLAGS = { segmentSizeBytes: '64KiB', retentionBytes: '64KiB', retentionMs: String(HOUR_MS) };

const closing: (() => unknown)[] = [];
const cleanUp = async (): Promise<void> => {
  for (const close of closing.splice(0).reverse()) await close();
};
const dataDir = mkdtempSync(join(tmpdir(), 'raftmq-retention-'));
afterEach(async () => {
  await cleanUp();
  rmSync(dataDir, { recursive: true, force: true });
});

test('retention takes nothing that waits for its next attempt, its time or its decision, after a stop of hours either', async () => {
  let aheadMs = 0;
  const clock = { ...systemClock, wallMs: () => Date.now() + aheadMs };
  let broker: Broker;
  let endpoints = '';
  const start = async (): Promise<void> => {
    broker = await startBroker({ ...FLAGS, dataDir, checkpointIntervalMs: '1000' }, clock);
    closing.push(() => broker.stop());
    await waitFor(() => broker.role.writable, 'the broker takes writes');
    endpoints = `127.0.0.1:${broker.grpcPort}`;
  };
  const held = async (): Promise<boolean> =>
    /raftmq_store_log_held\{.*\} 1/.test(
      await (await fetch(`http://127.0.0.1:${broker.metricsPort}/metrics`)).text(),
    );
  const newProducer = async (topics: string[], commits: boolean): Promise<Producer> => {
    const checker = { check: () => (commits ? ('commit' as const) : ('unknown' as const)) };
    const producer = new Producer({ endpoints, topics, checker });
    await producer.start();
    closing.push(() => producer.close());
    return producer;
  };
  const newConsumer = async (): Promise<SimpleConsumer> => {
    const subscriptions = { payments: '*', later: '*', decided: '*' };
    const consumer = new SimpleConsumer({
      ...{ endpoints, subscriptions, group: 'booking', awaitMs: 1_000 },
    });
    await consumer.start();
    closing.push(() => consumer.close());
    return consumer;
  };
  const next = async (consumer: SimpleConsumer, body: string): Promise<number> => {
    let attempt = 0;
    await waitFor(async () => {
      for (const message of await consumer.receive(8, 10 * 60_000)) {
        if (message.body.toString() === body) attempt = message.deliveryAttempt;
      }
      return attempt > 0;
    }, `"${body}" comes`);
    return attempt;
  };

  await start();
  const admin = new AdminClient({ endpoints });
  for (const [name, type] of [
    ['payments', 'NORMAL'],
    ['noise', 'NORMAL'],
    ['later', 'DELAY'],
    ['decided', 'TRANSACTION'],
  ] as const)
    await admin.topics.create({ name, type, queues: 1, permission: 6 });
  admin.close();
  const producer = await newProducer(['payments', 'noise', 'later', 'decided'], false);
  const deliveryTimestampMs = Date.now() + 10 * HOUR_MS;
  await producer.send({ topic: 'later', body: 'timed', deliveryTimestampMs });
  await producer.send({ topic: 'decided', body: 'half' }, producer.beginTransaction());
  await producer.send({ topic: 'payments', body: 'EUR 100' });
  expect(await next(await newConsumer(), 'EUR 100')).toBe(1);
  for (let n = 0; n < 10; n++) await producer.send({ topic: 'noise', body: Buffer.alloc(30_000) });
  await cleanUp();

  aheadMs = 5 * HOUR_MS;
  await start();
  await waitFor(held, 'old files are kept');
  const consumer = await newConsumer();
  const again = await consumer.receive(8, 60_000);
  expect(again.map((message) => [message.body.toString(), message.deliveryAttempt])).toEqual([
    ['EUR 100', 2],
  ]);
  await consumer.ackAll(again);
  const status = new AdminClient({ endpoints });
  closing.push(() => status.close());
  const isGone = async (): Promise<boolean> => {
    const [noise] = await status.topics.describe('noise');
    return noise!.queues[0]!.minOffset > 0;
  };
  await waitFor(isGone, 'old files are deleted when nothing needs them');
  await newProducer(['decided'], true);
  expect(await next(consumer, 'half')).toBe(1);
  await cleanUp();

  aheadMs = 11 * HOUR_MS;
  await start();
  expect(await next(await newConsumer(), 'timed')).toBe(1);
}, 120_000);
