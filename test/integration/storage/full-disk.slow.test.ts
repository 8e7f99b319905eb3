import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type SimpleConsumer } from '@raftmq/client';
import { afterTest, Filler, FULL_DISK_FLAGS, MIB, SmallBroker } from './full-disk-fixture.js';
import { LocalGroup, simulatedDisks } from '../local-group.js';

const HOUR_MS = 3_600_000;
const TIMEOUT_MS = 120_000;

/** Receives and acknowledges this many messages. */
async function consume(consumer: SimpleConsumer, count: number): Promise<void> {
  let left = count;
  await waitFor(
    async () => {
      const messages = await consumer.receive(Math.min(left, 8), 60_000);
      if (messages.length > 0) await consumer.ackAll(messages);
      return (left -= messages.length) === 0;
    },
    `${count} messages arrive`,
    60_000,
  );
}

async function startGroup(disks: readonly { totalBytes: number; otherBytes?: number }[]) {
  const group = await LocalGroup.start(FULL_DISK_FLAGS, async (directories) => {
    for (const [id, disk] of disks.entries()) simulatedDisks.set(directories[id]!, disk);
  });
  afterTest(() => group.close());
  await group.leader();
  return { group, filler: await Filler.start(group.endpoints) };
}

test.each<[string, (filler: Filler, broker: SmallBroker) => Promise<unknown>]>([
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
    async ({ admin }, broker) => {
      await admin.settings.set('retentionMs', '1m');
      broker.aheadMs = 61_000;
    },
  ],
])(
  'a full disk accepts sends again after %s',
  async (_, free) => {
    const broker = new SmallBroker();
    const filler = await broker.start();
    await filler.fill();
    await free(filler, broker);
    await filler.resumes();
  },
  TIMEOUT_MS,
);

test(
  'a disk that one large segment filled earlier recovers, and reports what was deleted',
  async () => {
    const broker = new SmallBroker(1024 * MIB);
    const before = await broker.start();
    while (before.sent < 116) await before.send();
    await broker.stop();
    simulatedDisks.set(broker.dataDir, { totalBytes: 32 * MIB });
    const filler = await broker.start();
    expect((await filler.finding('disk-full')).remedy).toContain('config set diskRetention all');
    await filler.admin.settings.set('diskRetention', 'all');
    await filler.resumes();
    expect((await filler.finding('unconsumed-deleted')).parameters).toEqual({ topics: 'orders' });
    expect(await broker.metric('raftmq_disk_unconsumed_segments_deleted_total')).toBe(1);
  },
  TIMEOUT_MS,
);

test(
  'retention frees only what every group has consumed, and keeps what waits',
  async () => {
    const broker = new SmallBroker();
    const filler = await broker.start();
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
    const [fast, slow] = [await filler.consumer('fast'), await filler.consumer('slow')];
    await filler.send();
    await consume(slow, 1);
    await filler.fill();
    await consume(fast, filler.sent);
    await waitFor(async () => (await filler.finding('disk-held')).parameters['groups'] === 'slow');
    expect(await filler.send()).not.toBeNull();
    expect(await filler.minOffset()).toBeLessThanOrEqual(1);

    await consume(slow, filler.sent - 1);
    await filler.resumes();
    // Only as much is deleted as is needed to get below retentionDiskPercent.
    expect(await broker.metric('raftmq_disk_used_ratio')).toBeGreaterThan(0.6);
    await waitFor(async () => (await filler.minOffset()) > 1, 'the queue follows the log');
    await transaction.commit();
    await consume(await filler.consumer('of-decided', 'decided'), 1);

    const disk = simulatedDisks.get(broker.dataDir)!;
    disk.otherBytes = 32 * MIB;
    await waitFor(async () => (await filler.finding('disk-full')).remedy.includes('other files'));
    broker.aheadMs = HOUR_MS;
    const later = await filler.consumer('of-later', 'later');
    expect([await later.receive(1, 60_000), await later.receive(1, 60_000)]).toEqual([[], []]);
    disk.otherBytes = 0;
    await consume(later, 1);
  },
  TIMEOUT_MS,
);

test(
  'the active segment of an idle broker expires, and the empty log survives a restart',
  async () => {
    const broker = new SmallBroker(1024 ** 4);
    const first = await broker.start({ retentionMs: '1h' });
    await first.send();
    broker.aheadMs = HOUR_MS + 60_000;
    await waitFor(async () => (await first.minOffset()) === 1, 'the message expires');
    await broker.stop();
    const second = await broker.start({ retentionMs: '1h' });
    await second.send();
    expect((await second.admin.topics.describe('orders'))[0]!.queues).toMatchObject([
      { minOffset: 1, maxOffset: 2 },
    ]);
  },
  TIMEOUT_MS,
);

test(
  'doctor predicts a full disk, and names a stuck consumer',
  async () => {
    const broker = new SmallBroker(256 * MIB);
    const filler = await broker.start();
    const consumer = await filler.consumer('billing');
    await filler.send();
    await waitFor(async () => (await consumer.receive(1, HOUR_MS)).length === 1);
    const findings = await waitFor(
      async () => {
        await filler.send();
        broker.aheadMs += 300;
        const found = (await filler.admin.cluster.diagnose({ consumers: true })).findings;
        return found.length === 2 && found;
      },
      'both findings',
      60_000,
    );
    expect(findings).toMatchObject([
      { code: 'disk-full-soon', what: expect.stringContaining('consumer group billing') },
      { code: 'consumer-stuck', parameters: { group: 'billing', cause: 'stuck-consumer' } },
    ]);
    expect(await broker.metric('raftmq_disk_full_in_seconds')).toBeLessThan(3_600);
  },
  TIMEOUT_MS,
);

test(
  'the leader refuses sends for a follower whose smaller disk the log has filled',
  async () => {
    const large = { totalBytes: 1024 * MIB };
    const { group, filler } = await startGroup([large, large, large]);
    const follower = await group.follower();
    simulatedDisks.set(group.directoryOf(follower), { totalBytes: 32 * MIB });
    expect(await filler.fill()).toContain(`the disk of replica ${follower} is full`);
    expect(await filler.finding('replica-disk-full')).toMatchObject({ failing: true });
    await consume(await filler.consumer('billing'), filler.sent);
    await filler.resumes();
    expect(await filler.minOffset()).toBe(0);
  },
  TIMEOUT_MS,
);

test(
  'a short disk keeps no segments for a replica that is down',
  async () => {
    const small = { totalBytes: 32 * MIB };
    const { group, filler } = await startGroup([small, small, small]);
    await group.stop(await group.follower());
    await filler.fill();
    await filler.admin.topics.purge('orders');
    await filler.resumes();
  },
  TIMEOUT_MS,
);
