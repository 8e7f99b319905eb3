import { beforeEach, expect, test } from '@jest/globals';
import { atOnce, createPrng } from '@raftmq/base';
import { javaStringHashCode, tagFilter } from '@raftmq/protocol';
import { MemoryConsumeQueueStore } from '../../testing/single-node.js';
import { FilteredBacklog, ReadBudget, type Matches, type QueueRun } from './filtered-backlog.js';

const a = javaStringHashCode('a');
const b = javaStringHashCode('b');

let index: MemoryConsumeQueueStore;
/** Entries of the index that were read. */
let read: number;
let backlog: FilteredBacklog;

beforeEach(() => {
  index = new MemoryConsumeQueueStore();
  read = 0;
  backlog = new FilteredBacklog({
    consumeQueues: {
      read: (...place) => index.read(...place),
      countTags: (topic, queueId, fromOffset, endOffset, hashes) => {
        read += endOffset - fromOffset;
        return index.countTags(topic, queueId, fromOffset, endOffset, hashes);
      },
    },
    log: { cachedRecord: () => null },
  });
});

/** Every tenth message has tag a. */
function fill(count: number): void {
  for (let i = 0; i < count; i++) {
    const offset = index.maxOffset('T', 0);
    index.append('T', 0, offset, offset, 1, offset % 10 === 0 ? a : b);
  }
}

function count(
  fromOffset: number,
  endOffset: number,
  budget = new ReadBudget(),
  tag = 'a',
): Matches {
  const run: QueueRun = { topic: 'T', topicEpoch: 1, queueId: 0, fromOffset, endOffset };
  return atOnce(backlog.count(run, [tagFilter([tag])], budget));
}

test('counts exactly, and only what is new', () => {
  fill(50_000);
  expect(count(5, 50_000)).toEqual({ messages: 4_999, isEstimate: false });
  expect(read).toBe(49_995);
  read = 0;
  expect(count(5, 50_000).messages).toBe(4_999);
  expect(read).toBe(0);
  fill(5_000);
  expect(count(2_500, 55_000)).toEqual({ messages: 5_250, isEstimate: false });
  expect(read).toBeLessThan(7_000);
  expect(count(0, 55_000, new ReadBudget(), 'b').messages).toBe(49_500);
});

test.each([1, 2, 3])('any part of a queue, while retention goes on, seed %i', (seed) => {
  const random = createPrng(seed);
  fill(9_000);
  for (let i = 0; i < 60; i++) {
    const min = index.minOffset('T', 0);
    const from = random.integer(min, 8_999);
    const end = random.integer(from, 9_000);
    const expected = Math.ceil(end / 10) - Math.ceil(from / 10);
    expect([from, end, count(from, end).messages]).toEqual([from, end, expected]);
    if (i % 10 === 9) index.forgetBelow('T', 0, Math.min(8_000, min + random.integer(1, 1_500)));
  }
});

test('an expensive count is estimated, and becomes exact after a few queries', () => {
  const blocks = 400;
  fill(blocks * 1_024);
  const spent = new ReadBudget();
  while (spent.grant(Infinity) > 16);
  const responses = [count(0, blocks * 1_024, spent)];
  expect(read).toBe(16 * 1_024);
  while (responses.at(-1)!.isEstimate) responses.push(count(0, blocks * 1_024, spent));
  expect(responses).toHaveLength(blocks / 16);
  expect(responses.at(-1)!.messages).toBe(blocks * 102.4);
  for (const { messages } of responses)
    expect(Math.abs(messages / (blocks * 102.4) - 1)).toBeLessThan(0.01);
});
