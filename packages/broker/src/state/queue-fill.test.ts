import { expect, test } from '@jest/globals';
import { ENTRY_HEADER_SIZE_BYTES, entryType } from '@raftmq/raft';
import { ServiceFixture, testMessage } from '../testing/service-fixture.js';
import { MemoryConsumeQueueStore } from '../testing/single-node.js';
import { encodeCommand } from './commands/index.js';
import { QueueFill } from './queue-fill.js';
import { RecentSends } from './recent-sends.js';

test('a large entry refills its queue and the deduplication window in steps, and only once', async () => {
  const a = await ServiceFixture.start();
  await a.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 });
  const messages = Array.from({ length: 600 }, (_, i) => testMessage(`m${i}`, { tag: `t${i}` }));
  await a.service.sends.send('T', messages);
  a.service.stop();
  const entry = a.node.log.entries.at(-1)!;
  const consumeQueues = new MemoryConsumeQueueStore();
  const recentSends = new RecentSends(
    { sendDedupWindowMs: 1_000, maxSendDedupEntries: 4_096 },
    Buffer.alloc(8),
  );
  const { tables } = a.state;
  const fill = new QueueFill({
    tables,
    consumeQueues,
    recentSends,
    throughIndex: entry.index,
    at: entry,
  });
  const ends = new Set(Array.from(fill.steps(entry, null), () => consumeQueues.maxOffset('T', 0)));
  fill.take(entry, null);
  expect([...ends]).toEqual([0, 256, 512, 600]);
  expect(consumeQueues.read('T', 0, 0, 600)).toEqual(a.consumeQueues.read('T', 0, 0, 600));
  expect(recentSends.size).toBe(600);
});

test('all commands of a large entry are indexed at the position of the entry', () => {
  const command = encodeCommand({
    kind: 'change-invisible',
    group: 'G',
    topic: 'T',
    queueId: 0,
    leaseId: 1,
    invisibleMs: 1,
    suspend: false,
    offsets: [0],
  });
  const frame = Buffer.concat([
    Buffer.alloc(ENTRY_HEADER_SIZE_BYTES),
    ...Array<Buffer>(600).fill(command),
  ]);
  const entry = { type: entryType.records, index: 1, position: 4_096, recordCount: 600, frame };
  const positions = new Set<unknown>();
  const terms = { queueRange: (...args: unknown[]) => positions.add(args.at(-1)) };
  new QueueFill({ recentSends: null, throughIndex: 2 } as never).take(
    entry as never,
    terms as never,
  );
  expect([...positions]).toEqual([4_096]);
});
