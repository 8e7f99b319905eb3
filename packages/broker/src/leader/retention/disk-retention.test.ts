import { afterEach, expect, jest, test } from '@jest/globals';
import { MqError, silentLogger } from '@raftmq/base';
import { type ArchiveExtent } from '@raftmq/broker-store';
import { type RetentionLimits } from '@raftmq/broker-store/schema';
import { UNLIMITED_RETENTION_MS } from '@raftmq/protocol';
import { ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { settle } from '../../testing/single-node.js';
import { brokerAgePolicy } from './age-policy.js';
import { DiskRetention } from './disk-retention.js';
import { GroupDisks } from './group-disks.js';
import { UsageMeter } from './topic-usage.js';

type PullPosition = { group: string; topic: string; queueId: number; offset: number };

/** One percent of the disk, and about one message. */
const UNIT_BYTES = 10_000;
let f: ServiceFixture;
let sent = 0;
afterEach(() => f.service.stop());

/** A leader with these numbers of messages by topic. Its disk never frees anything. */
async function start(counts: Record<string, number>) {
  f = await ServiceFixture.start();
  const { service, state, clock, node } = f;
  await service.cluster.open('broker-a', true);
  const storedMs = clock.wallMs();
  for (const [name, count] of Object.entries(counts)) {
    await service.metadata.putTopic({ name, type: 'NORMAL', queues: 1, permission: 6 });
    for (let n = 0; n < count; n++)
      await f.publish(testMessage(`${sent++}`, { body: Buffer.alloc(UNIT_BYTES - 200) }), name);
  }
  const { endPosition } = node.log;
  const settings = { retentionHours: '', retentionDiskPercent: 70, diskRefusePercent: 90 };
  const disk = {
    refusal: null,
    totalBytes: 100 * UNIT_BYTES,
    freeBytes: 0,
    usedPercent: endPosition / UNIT_BYTES,
  };
  const common = { settings, clock, logger: silentLogger };
  const members = { voters: [0, 1, 2], serves: () => true };
  const disks = new GroupDisks({
    ...common,
    nodeId: 0,
    disk,
    members,
    storeBytes: () => endPosition,
    send: jest.fn(),
  });
  const refresh = (): Promise<void> => Promise.resolve();
  const group = {
    retentionMs: 600_000,
    retentionBytes: 0,
    diskRetention: 'consumed' as RetentionLimits['diskRetention'],
  };
  const limits = { current: group, unrecorded: null };
  const archiver = { lacksSpace: false };
  const remoteReaders = {
    refresh,
    unreachable: [] as string[],
    positions: (): PullPosition[] => [],
  };
  const archive = { version: 0, extents: (_: string): ArchiveExtent[] | null => null };
  const segment = {
    end: 5 * UNIT_BYTES,
    firstStoreTimestampMs: storedMs,
    lastStoreTimestampMs: storedMs,
  };
  const log = {
    firstPosition: 0,
    endPosition,
    lastStoreTimestampMs: storedMs,
    oldestSegment: segment as never,
  };
  const parts = { ...common, state, tables: state.tables, log, disks, limits };
  const agePolicy = (f.agePolicy = brokerAgePolicy({ ...parts, groupClock: clock }));
  const meter = new UsageMeter(state.tables, f.consumeQueues, archive);
  const retention = new DiskRetention({
    ...parts,
    remoteReaders,
    archive,
    archiver,
    meter,
    agePolicy,
    messaging: service,
    logQueues: f.consumeQueues,
    hasBucket: () => state.tables.archive.catalog.files.length > 0,
    reportLimits: jest.fn(),
  });
  retention.start();
  service.retention.task.start();
  /** Returns the number of messages that each topic has lost after this time. */
  const trimmed = async (seconds = 4): Promise<number[]> => {
    disks.checked();
    for (let n = 0; n < seconds; n += 2) await clock.advance(2_000).then(settle);
    return Object.keys(counts).map((name) => service.queues.minOffset(name, 0));
  };
  return {
    retention,
    disk,
    disks,
    group,
    settings,
    remoteReaders,
    archive,
    archiver,
    meter,
    segment,
    trimmed,
  };
}

async function consume(...topics: string[]): Promise<void> {
  for (const topic of topics) await commit(topic, f.service.queues.maxOffset(topic, 0));
}
const commit = (topic: string, offset: number): Promise<number> =>
  f.service.consumers.updateOffset({ group: 'g', topic, queueId: 0 }, offset);
const keep = (topic: string, retentionMs = 3_650 * 86_400_000): Promise<void> =>
  f.service.retention.limit(topic, { retentionMs, retentionBytes: 0 });
const about = (count: number): unknown => expect.closeTo(count, -0.7);

test('topics expire by their own limit or the default, and a waiting message holds only its queue', async () => {
  const { trimmed } = await start({ T: 2, plain: 2, short: 2, long: 2, ever: 2 });
  await Promise.all([keep('short', 10_000), keep('long', 700_000), keep('ever')]);
  await f.ack('g', (await f.receive())[0]!.handle);
  await commit('plain', 1);
  expect(await trimmed(598)).toEqual([0, 0, 2, 0, 0]);
  expect(await trimmed(10)).toEqual([1, 2, 2, 0, 0]);
  expect(await trimmed(100)).toEqual([1, 2, 2, 2, 0]);
  expect(f.state.tables.deletedUnread.of('g')).toMatchObject([{ topic: 'plain', count: 1 }]);
  const { appliedIndex } = f.state;
  await trimmed(30);
  expect(f.state.appliedIndex).toBe(appliedIndex);
});

test('retentionHours and a failed read delay the expiry', async () => {
  const { trimmed, settings, retention } = await start({ T: 2 });
  settings.retentionHours = `${(new Date(f.clock.wallMs()).getHours() + 12) % 24}`;
  expect(await trimmed(610)).toEqual([0]);
  jest.spyOn(f.service.queues, 'rangeAt').mockImplementationOnce(() => {
    throw new MqError('ARCHIVE_UNAVAILABLE', '');
  });
  await retention.runNow();
  expect(await trimmed(0)).toEqual([0]);
  await retention.runNow();
  expect(await trimmed(0)).toEqual([2]);
});

test('retentionBytes trims the oldest messages, except those that wait or are kept longer', async () => {
  const { trimmed, group } = await start({ ever: 10, T: 10, old: 5, recent: 10 });
  await keep('ever');
  await f.receive();
  group.retentionBytes = 8.5 * UNIT_BYTES;
  expect(await trimmed(10)).toEqual([0, 0, 5, 2]);
});

test('retentionBytes trims no more delayed messages than it must, although each counts twice', async () => {
  const { trimmed, group, disk } = await start({ ever: 20 });
  await keep('ever');
  await f.service.metadata.putTopic({ name: 'D', type: 'DELAY', queues: 1, permission: 6 });
  const delayed = {
    body: Buffer.alloc(UNIT_BYTES - 200),
    bornTimestampMs: f.clock.wallMs(),
    deliveryTimestampMs: f.clock.wallMs() + 1_000,
  };
  for (let n = 0; n < 10; n++) await f.publish(testMessage(`${sent++}`, delayed), 'D');
  await trimmed();
  [group.retentionBytes, disk.usedPercent] = [9 * UNIT_BYTES, 40];
  await trimmed(10);
  expect(f.service.queues.minOffset('D', 0)).toBe(6);
});

test('a full disk trims the largest consumed topic once, and topics with their own limit last', async () => {
  const { trimmed, disk, disks } = await start({ unread: 1, small: 5, own: 44, large: 30 });
  await keep('own');
  await consume('small', 'own', 'large');
  expect(await trimmed(20)).toEqual([0, 0, 0, about(12)]);
  disk.usedPercent += 33;
  expect(await trimmed()).toEqual([0, 5, about(10), 30]);
  expect(disks.refusedTopics.size).toBe(0);
});

test('nothing is trimmed with diskRetention off, for unknown readers, or for other files', async () => {
  const { trimmed, group, remoteReaders, disk } = await start({ T: 10 });
  await consume('T');
  disk.usedPercent = 100;
  expect(await trimmed()).toEqual([0]);
  [disk.usedPercent, group.diskRetention] = [80, 'off'];
  expect(await trimmed()).toEqual([0]);
  [remoteReaders.unreachable, group.diskRetention] = [['broker-b'], 'consumed'];
  expect(await trimmed()).toEqual([0]);
  remoteReaders.unreachable = [];
  expect(await trimmed()).toEqual([10]);
});

test("a follower's disk counts, and a reset that is not applied yet keeps its messages", async () => {
  const { trimmed, disks } = await start({ T: 40 });
  await consume('T');
  expect(disks.isShort).toBe(false);
  const space = { ...disks.own, totalBytes: 45 * UNIT_BYTES };
  disks.take({ nodeId: 1, isFull: false, isLog: true, space });
  expect(disks.isShort).toBe(true);
  f.node.hold = true;
  const reset = f.service.consumers.resetOffset('g', 'T', 0, { kind: 'offset', offset: 3 }, false);
  await settle();
  await trimmed(2);
  f.node.hold = false;
  f.node.commit();
  await reset;
  expect(await trimmed(2)).toEqual([3]);
});

test('only the topic whose backlog fills the disk is refused, or trimmed with diskRetention all', async () => {
  const { trimmed, disk, disks, group, retention } = await start({ letter: 1, T: 78 });
  await commit('T', 0);
  await trimmed();
  expect([retention.outlook.holders, disks.refusedTopics.size]).toMatchObject([
    [{ topic: 'T' }],
    0,
  ]);
  disk.usedPercent = 88;
  expect([await trimmed(), [...disks.refusedTopics.keys()]]).toEqual([[0, 0], ['T']]);
  expect(disks.refusedTopics.get('T')!.error.message).toMatch(/topic T .*group g .*purge T/);
  group.diskRetention = 'all';
  expect([await trimmed(20), disks.refusedTopics.size]).toEqual([[0, about(5)], 0]);
  expect(retention.outlook.lostTopics).toEqual(['T']);
  expect(f.state.tables.deletedUnread.of('g')).toMatchObject([{ count: about(5) }]);
});

test('a topic with unlimited retention is refused, and keeps its consumed messages', async () => {
  const { trimmed, disk, disks } = await start({ T: 86 });
  await consume('T');
  await keep('T', UNLIMITED_RETENTION_MS);
  disk.usedPercent = 86;
  expect(await trimmed()).toEqual([0]);
  expect(disks.refusedTopics.get('T')!.error.message).toContain('raftmq topic retention T');
});

test('a full disk does not trim history in the bucket, whatever the limit of its topic', async () => {
  const { trimmed, disk, disks, archive } = await start({ T: 76 });
  await consume('T');
  const part = { sizeBytes: 0, checksum: 0 };
  for (const [fromPosition, endPosition, location] of [
    [0, 1, 's3'],
    [1, f.node.log.endPosition, ''],
  ] as const) {
    const file = { name: `${fromPosition}`, fromPosition, endPosition, location, hasLoss: false };
    const times = { fromMs: f.clock.wallMs(), throughMs: f.clock.wallMs() };
    f.state.tables.archive.replace([], { ...file, ...times, data: part, index: part }, 0);
  }
  disk.usedPercent = 86;
  expect(await trimmed()).toEqual([0]);
  const queue = { topic: 'T', topicEpoch: f.state.tables.topics.get('T')!.epoch, queueId: 0 };
  const sizes = { count: 38, sizeBytes: 76 * UNIT_BYTES, storedBytes: 76 * UNIT_BYTES };
  archive.version++;
  archive.extents = (name) => [{ ...queue, ...sizes, fromOffset: 38 * Number(name) }];
  disk.usedPercent = 78;
  expect(await trimmed()).toEqual([0]);
  await keep('T');
  disk.usedPercent = 86;
  expect(await trimmed()).toEqual([0]);
  expect(disks.refusedTopics.get('T')!.error.message).toContain('uploads to S3');
  await keep('T', 0);
  expect(await trimmed(30)).toEqual([0]);
  expect(disks.refusedTopics.has('T')).toBe(true);
});

test('retentionBytes spares a topic whose limit is raised after the scan', async () => {
  const { trimmed, group } = await start({ T: 10 });
  group.retentionBytes = UNIT_BYTES;
  jest
    .spyOn(f.service.retention.unread, 'commandsFor')
    .mockImplementationOnce(() => keep('T').then(() => []));
  expect(await trimmed()).toEqual([0]);
});

test('the reset of a broadcasting group limits a trim whose scan missed it', async () => {
  await start({ T: 5 });
  const { metadata, clientManagedOffsets, consumers, retention } = f.service;
  await metadata.putGroup({ name: 'all', fifo: false, maxAttempts: 5 });
  clientManagedOffsets.addBroadcasting('all', 'T', 'client', '');
  await consumers.resetOffset('all', 'T', 0, { kind: 'offset', offset: 3 }, false);
  const topic = f.state.tables.topics.get('T')!;
  expect(await retention.trimAll([{ topic, starts: [5], keeps: 'unconsumed' }])).toEqual([3]);
});

test('only diskRetention all empties a segment, and only if it cannot be archived', async () => {
  const { trimmed, group, archiver, segment } = await start({ T: 88 });
  Object.assign(segment, { start: 0, end: 80 * UNIT_BYTES });
  archiver.lacksSpace = true;
  expect(await trimmed()).toEqual([0]);
  [archiver.lacksSpace, group.diskRetention] = [false, 'all'];
  expect(await trimmed()).toEqual([about(5)]);
  archiver.lacksSpace = true;
  expect(await trimmed(20)).toEqual([about(80)]);
});

test.each(['backlog', 'history'])('emptying a segment spares a %s that fits', async (kind) => {
  const { trimmed, group, archiver, segment } = await start({ kept: 5, T: 82 });
  await consume('T');
  if (kind === 'history') await keep('kept', UNLIMITED_RETENTION_MS).then(() => consume('kept'));
  Object.assign(segment, { start: 0, end: 80 * UNIT_BYTES });
  [archiver.lacksSpace, group.diskRetention] = [true, 'all'];
  expect(await trimmed()).toEqual([0, about(75)]);
});

test('an idle pass measures nothing, although a disk is full and retentionBytes is set', async () => {
  const { trimmed, group, meter, archive, remoteReaders } = await start({ T: 78 });
  await commit('T', 78);
  group.retentionBytes = 77.9 * UNIT_BYTES;
  await keep('T');
  const pullAt = (offset: number): unknown =>
    (remoteReaders.positions = () => [{ group: 'all', topic: 'T', queueId: 0, offset }]);
  pullAt(0);
  const measure = jest.spyOn(meter, 'measure');
  expect([await trimmed(60), measure.mock.calls.length]).toEqual([[0], 1]);
  archive.version++;
  expect([await trimmed(60), measure.mock.calls.length]).toEqual([[0], 2]);
  pullAt(4);
  expect(await trimmed()).toEqual([4]);
});
