import { expect, test } from '@jest/globals';
import { atOnce } from '@raftmq/base';
import { type ArchiveExtent, type ArchiveFileInfo } from '@raftmq/broker-store';
import { type TopicConfig } from '../../messaging.js';
import { ArchiveTable } from '../../state/tables/archive-table.js';
import { QueueRow, TopicRow } from '../../state/tables/table-rows.js';
import { type Tables } from '../../state/tables/tables.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { UsageMeter } from './topic-usage.js';

/** File `i` has the offsets from `10 * i` on. Its messages take `i + 1` bytes each, and its commands 5. */
function start(count: number, type: TopicConfig['type'] = 'NORMAL') {
  const archive = new ArchiveTable({ changed: () => undefined, dropped: () => undefined });
  const topic = new TopicRow({ name: 'T', type, queues: 1, permission: 6 }, 1);
  const queue = (topic.queues[0] = new QueueRow('T', 0));
  const world = { reads: 0, unreadable: '' };
  const extents = (name: string): ArchiveExtent[] | null => {
    world.reads++;
    const common = { topic: 'T', topicEpoch: 1, count: 10 };
    const i = Number(name);
    const sizes = (sizeBytes: number) => ({ sizeBytes, storedBytes: sizeBytes });
    if (name === world.unreadable) return null;
    return [
      { ...common, queueId: -1, fromOffset: 0, ...sizes(5) },
      { ...common, queueId: 0, fromOffset: 10 * i, ...sizes(10 * (i + 1)) },
    ];
  };
  const list = (i: number, location = ''): void => {
    const range = { fromPosition: 100 * i, endPosition: 100 * (i + 1), fromMs: 0, throughMs: 0 };
    const parts = { data: { sizeBytes: 1, checksum: 0 }, index: { sizeBytes: 0, checksum: 0 } };
    const file: ArchiveFileInfo = { name: `${i}`, hasLoss: false, location, ...range, ...parts };
    archive.replace([], file, 0);
    queue.endOffset = Math.max(queue.endOffset, 10 * (i + 1));
  };
  for (let i = 0; i < count; i++) list(i);
  const tables = { archive, topics: new Map([['T', topic]]), metadata: { get: () => null } };
  const logQueues = { minOffset: () => queue.endOffset, maxOffset: () => queue.endOffset };
  const meter = new UsageMeter(
    tables as unknown as Tables,
    logQueues as unknown as ReadableQueues,
    { extents },
  );
  const measure = (consumedEnd = 0) => {
    world.reads = 0;
    const retained = { topic, consumedEnds: [consumedEnd], hasBacklog: true, lags: new Map() };
    return { ...atOnce(meter.measure([retained]))[0]!, reads: world.reads };
  };
  return { queue, world, list, measure };
}

/** The bytes of the messages in a range of offsets. */
function bytesOf(fromOffset: number, endOffset: number): number {
  let total = 0;
  for (let offset = fromOffset; offset < endOffset; offset++) total += Math.floor(offset / 10) + 1;
  return total;
}

test.each([100, 3_000])('with %i files, only those near a change are read again', (count) => {
  const { queue, list, measure } = start(count);
  expect(measure()).toMatchObject({ sizeBytes: bytesOf(0, 10 * count), reads: count });
  expect(measure().reads).toBe(0);
  list(count);
  list(40, 's3://bucket/40');
  const { reads, ...usage } = measure();
  expect(usage).toMatchObject({ sizeBytes: bytesOf(0, 10 * count + 10), s3Bytes: 410 + 5 });
  expect(reads).toBeLessThanOrEqual(64);
  queue.startOffset = 15;
  expect(measure(705)).toMatchObject({
    sizeBytes: bytesOf(15, queue.endOffset),
    backlogBytes: bytesOf(705, queue.endOffset) + 5 * (count + 1 - 70),
    reads: 64,
  });
});

test('a file that could not be read counts once it can', () => {
  const { world, measure } = start(3);
  world.unreadable = '1';
  expect(measure().sizeBytes).toBe(10 + 30);
  world.unreadable = '';
  expect(measure().sizeBytes).toBe(10 + 20 + 30);
});

test.each(['DELAY', 'TRANSACTION'] as const)(
  'the commands of a %s topic count from its last trim on, even without a message',
  (type) => {
    const { queue, measure } = start(3, type);
    expect(measure()).toMatchObject({ sizeBytes: 2 * 60, localBytes: 60 + 3 * 5 });
    Object.assign(queue, { startOffset: 30, trimPosition: 0 });
    expect(measure()).toMatchObject({ sizeBytes: 0, localBytes: 3 * 5 });
    queue.trimPosition = 300;
    expect(measure().localBytes).toBe(0);
  },
);
