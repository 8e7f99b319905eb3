import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type SimpleConsumer } from '@raftmq/client';
import { followAdvice } from '../../harness/index.js';
import { type Filler, MIB, startWithDisks } from './full-disk-fixture.js';

const HOUR_MS = 3_600_000;

/** Receives and acknowledges this many messages. */
async function consume(consumer: SimpleConsumer, count: number): Promise<void> {
  let left = count;
  await waitFor(async () => {
    const messages = await consumer.receive(Math.min(left, 8), 60_000);
    if (messages.length > 0) await consumer.ackAll(messages);
    return (left -= messages.length) === 0;
  }, `${count} messages arrive`);
}

test.each<[string, (filler: Filler, clock: { aheadMs: number }) => Promise<unknown>]>([
  ['retentionBytes', ({ admin }) => admin.settings.set('retentionBytes', '4MiB')],
  [
    'deleting the topic',
    ({ admin }) =>
      admin.topics
        .delete('orders')
        .then(() =>
          admin.topics.create({ name: 'orders', type: 'NORMAL', queues: 1, permission: 6 }),
        ),
  ],
  [
    'retentionMs',
    async ({ admin }, clock) => {
      await admin.settings.set('retentionMs', '1m');
      clock.aheadMs = 61_000;
    },
  ],
])('a full disk accepts sends again after %s', async (_, free) => {
  const { clock, filler } = await startWithDisks();
  await filler.fill();
  await free(filler, clock);
  await filler.resumes();
});

test('a topic that fills the disk accepts sends again when retention may delete its backlog', async () => {
  const { cluster, filler } = await startWithDisks();
  await filler.fill();
  await followAdvice(cluster, 'topic-refused', {
    says: 'run "raftmq config set diskRetention all"',
    request: filler.request,
  });
});

test('a disk that is full of consumed messages accepts sends again when retention is turned on', async () => {
  const { cluster, filler } = await startWithDisks();
  await filler.admin.settings.set('diskRetention', 'off');
  const consumer = await filler.consumer('billing');
  while ((await filler.send()) === null) await consume(consumer, 1);
  await followAdvice(cluster, 'disk-full', {
    says: '"raftmq config set diskRetention consumed"',
    request: filler.request,
  });
});

test('a master accepts sends again when the full disk of its slave is enlarged', async () => {
  const { cluster, filler } = await startWithDisks(1024 * MIB, { pair: 'ASYNC_MASTER' });
  while (filler.sent < 58) await filler.send();
  await cluster.converged();
  const slave = cluster.node(1);
  slave.disk = { totalBytes: Math.round((await slave.metric('raftmq_store_log_bytes')) / 0.92) };
  await followAdvice(cluster, 'replica-disk-full', {
    says: 'enlarge that disk',
    action: () => (slave.disk = { totalBytes: 1024 * MIB }),
    request: filler.request,
  });
});

test('a disk that one large segment filled earlier recovers, and reports what was deleted', async () => {
  const { cluster, broker, filler } = await startWithDisks(1024 * MIB);
  while (filler.sent < 116) await filler.send();
  await broker.stop();
  broker.disk = { totalBytes: 32 * MIB };
  await broker.start();
  await waitFor(() => broker.broker.role.writable, 'the broker leads');
  await followAdvice(cluster, 'disk-full', {
    says: 'run "raftmq config set diskRetention all"',
    request: filler.request,
  });
  expect((await filler.finding('unconsumed-deleted')).parameters).toEqual({ topics: 'orders' });
  expect(await broker.metric('raftmq_disk_unconsumed_deletions_total')).toBeGreaterThan(0);
});

test('retention frees only what every group has consumed, and keeps what waits', async () => {
  const { broker, clock, filler } = await startWithDisks();
  const { admin, producer } = filler;
  await admin.topics.create({ name: 'later', type: 'DELAY', queues: 1, permission: 6 });
  await admin.topics.create({ name: 'decided', type: 'TRANSACTION', queues: 1, permission: 6 });
  await producer.send({
    topic: 'later',
    body: 'timed',
    deliveryTimestampMs: Date.now() + HOUR_MS,
  });
  const transaction = producer.beginTransaction();
  await producer.send({ topic: 'decided', body: 'half' }, transaction);
  const fast = await filler.consumer('fast');
  const slow = await filler.consumer('slow');
  await filler.send();
  await consume(slow, 1);
  await consume(fast, 1);
  await filler.fill();
  await consume(fast, filler.sent - 1);
  await waitFor(
    async () =>
      (await filler.finding('disk-held', 'topic-refused')).parameters['groups'] === 'slow',
  );
  expect(await filler.minOffset()).toBeLessThanOrEqual(1);

  await consume(slow, filler.sent - 1);
  await filler.resumes();
  // Only as much is deleted as is needed to get below retentionDiskPercent.
  expect(await broker.metric('raftmq_disk_used_ratio')).toBeGreaterThan(0.6);
  await waitFor(async () => (await filler.minOffset()) > 1, 'consumed messages are trimmed');
  await transaction.commit();
  await consume(await filler.consumer('of-decided', 'decided'), 1);

  const disk = broker.disk!;
  disk.otherBytes = 32 * MIB;
  await waitFor(async () => (await filler.finding('disk-full')).remedy.includes('other files'));
  clock.aheadMs = HOUR_MS;
  const later = await filler.consumer('of-later', 'later');
  expect([await later.receive(1, 60_000), await later.receive(1, 60_000)]).toEqual([[], []]);
  disk.otherBytes = 0;
  await consume(later, 1);
});

test('the last message of an idle broker expires, and its offset survives a restart', async () => {
  const settings = { retentionMs: '1h' };
  const { broker, clock, filler } = await startWithDisks(1024 ** 4, { settings });
  await filler.send();
  clock.aheadMs = HOUR_MS + 60_000;
  await waitFor(async () => (await filler.minOffset()) === 1, 'the message expires');
  await broker.restart();
  await filler.send();
  expect((await filler.admin.topics.describe('orders'))[0]!.queues).toMatchObject([
    { minOffset: 1, maxOffset: 2 },
  ]);
});

test('doctor predicts a full disk, and names a stuck consumer', async () => {
  const { broker, clock, filler } = await startWithDisks(256 * MIB);
  const consumer = await filler.consumer('billing');
  await filler.send();
  // It is stuck once it has held the message for longer than it asked.
  await waitFor(async () => (await consumer.receive(1, 10_000)).length === 1);
  const findings = await waitFor(async () => {
    await filler.send();
    clock.aheadMs += 1_000;
    const found = (await filler.admin.cluster.diagnose({ consumers: true })).findings;
    return found.length === 2 && found;
  }, 'both findings');
  expect(findings).toMatchObject([
    { code: 'disk-full-soon', what: expect.stringContaining('consumer group billing') },
    { code: 'consumer-stuck', parameters: { group: 'billing', cause: 'stuck-consumer' } },
  ]);
  expect(await broker.metric('raftmq_disk_full_in_seconds')).toBeLessThan(3_600);
});

test('the leader refuses sends for a follower whose smaller disk the log has filled', async () => {
  const { cluster, filler } = await startWithDisks(1024 * MIB, { replicas: 3 });
  const follower = await cluster.follower();
  follower.disk = { totalBytes: 32 * MIB };
  await filler.fill();
  expect(await filler.minOffset()).toBe(0);
  await consume(await filler.consumer('billing'), filler.sent);
  await filler.resumes();
  await waitFor(
    async () => (await follower.metric('raftmq_disk_used_ratio')) < 0.75,
    'space is freed',
  );
});

test('a nearly full disk keeps no segments for a replica that is down', async () => {
  const { cluster, filler } = await startWithDisks(32 * MIB, { replicas: 3 });
  await (await cluster.follower()).stop();
  await filler.fill();
  await filler.admin.topics.purge('orders');
  const leader = await cluster.leader();
  await waitFor(
    async () => (await leader.metric('raftmq_disk_used_ratio')) < 0.75,
    'space is freed',
  );
  await filler.resumes();
});
