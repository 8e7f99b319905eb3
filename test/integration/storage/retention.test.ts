import { expect, test } from '@jest/globals';
import { systemClock } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { type Producer, type SimpleConsumer } from '@raftmq/client';
import { startCluster } from '../../harness/index.js';

const HOUR_MS = 3_600_000;
const SETTINGS = {
  segmentSizeBytes: '64KiB',
  retentionBytes: '64KiB',
  retentionMs: String(HOUR_MS),
};

test('retention keeps pending retries, delayed messages and half messages, even after hours of downtime', async () => {
  let aheadMs = 0;
  const clock = { ...systemClock, wallMs: () => Date.now() + aheadMs };
  const settings = { ...SETTINGS, checkpointIntervalMs: 1_000 };
  const cluster = await startCluster({ settings, inject: { clock } });
  const broker = cluster.node();
  const restartAt = async (hours: number): Promise<void> => {
    await broker.stop();
    aheadMs = hours * HOUR_MS;
    await cluster.start();
  };
  const newProducer = (topics: string[], resolution: 'commit' | 'unknown'): Promise<Producer> =>
    cluster.producer({ topics, checker: { check: () => resolution } });
  const newConsumer = (): Promise<SimpleConsumer> => {
    const subscriptions = { payments: '*', later: '*', decided: '*' };
    return cluster.simpleConsumer({ subscriptions, group: 'booking', awaitMs: 1_000 });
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

  for (const [name, type] of [
    ['payments', 'NORMAL'],
    ['noise', 'NORMAL'],
    ['later', 'DELAY'],
    ['decided', 'TRANSACTION'],
  ] as const)
    await cluster.createTopic(name, type);
  const producer = await newProducer(['payments', 'noise', 'later', 'decided'], 'unknown');
  const deliveryTimestampMs = Date.now() + 10 * HOUR_MS;
  await producer.send({ topic: 'later', body: 'timed', deliveryTimestampMs });
  await producer.send({ topic: 'decided', body: 'half' }, producer.beginTransaction());
  await producer.send({ topic: 'payments', body: 'EUR 100' });
  expect(await next(await newConsumer(), 'EUR 100')).toBe(1);
  for (let n = 0; n < 10; n++) await producer.send({ topic: 'noise', body: Buffer.alloc(30_000) });
  await producer.close();

  await restartAt(5);
  const isGone = async (): Promise<boolean> => {
    const [noise] = await cluster.admin.topics.describe('noise');
    return noise!.queues[0]!.minOffset > 0;
  };
  await waitFor(isGone, 'later messages of another topic are deleted');
  const consumer = await newConsumer();
  const again = await consumer.receive(8, 60_000);
  expect(again.map((message) => [message.body.toString(), message.deliveryAttempt])).toEqual([
    ['EUR 100', 2],
  ]);
  await consumer.ackAll(again);
  await newProducer(['decided'], 'commit');
  expect(await next(consumer, 'half')).toBe(1);

  await restartAt(11);
  expect(await next(await newConsumer(), 'timed')).toBe(1);
});
