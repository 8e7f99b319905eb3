import { describe, expect, test } from '@jest/globals';
import { MemoryStateStore } from '../../testing/single-node.js';
import { Tables, TopicRow } from '../../state/tables/tables.js';
import { NextOffsets } from './proposals.js';

const put = (queues: number) => ({
  topic: { name: 'T', type: 'NORMAL', queues, permission: 6 } as const,
  ifMissing: false,
});

describe('the offsets that sealed messages get', () => {
  test('continue after the applied offsets', () => {
    const tables = new Tables(new MemoryStateStore());
    const topic = new TopicRow({ name: 'T', type: 'NORMAL', queues: 2, permission: 6 }, 1);
    tables.putTopic(topic);
    tables.queue(topic, 0).endOffset = 5;
    const offsets = new NextOffsets(tables);
    offsets.topicPut(put(2));
    expect([offsets.take('T', 0, 3), offsets.take('T', 0, 1), offsets.take('T', 1, 1)]).toEqual([
      5, 8, 0,
    ]);
    offsets.topicDeleted('T', 1);
    offsets.take('T', 0, 4);
    offsets.topicPut(put(2));
    expect([offsets.take('T', 0, 1), offsets.take('T', 0, 1)]).toEqual([0, 1]);
  });

  test('start at 0 in a topic created after messages that will be dropped were sealed', () => {
    const offsets = new NextOffsets(new Tables(new MemoryStateStore()));
    offsets.take('T', 0, 3);
    offsets.topicPut(put(2));
    expect(offsets.take('T', 0, 1)).toBe(0);
    // The topic is there as far as the log goes, though not applied: putting it again changes nothing.
    offsets.topicPut(put(2));
    expect(offsets.take('T', 0, 1)).toBe(1);
  });

  test('continue when a new topic is put twice before it is applied', () => {
    const offsets = new NextOffsets(new Tables(new MemoryStateStore()));
    offsets.topicPut(put(2));
    expect(offsets.take('T', 0, 2)).toBe(0);
    offsets.topicPut(put(2));
    expect(offsets.take('T', 0, 1)).toBe(2);
  });
  test('are right when a topic is deleted twice, and only the first time is applied', () => {
    const tables = new Tables(new MemoryStateStore());
    const offsets = new NextOffsets(tables);
    const first = new TopicRow(put(1).topic, 0);
    const topic = new TopicRow(put(1).topic, 1);
    tables.putTopic(first);
    offsets.topicDeleted('T', 1);
    offsets.topicPut(put(1));
    offsets.take('T', 0, 3);
    offsets.topicDeleted('T', 1);
    tables.deleteTopic(first);
    offsets.forgetTopic('T');
    tables.putTopic(topic);
    tables.queue(topic, 0).endOffset = 3;
    offsets.take('T', 0, 1);
    offsets.topicPut(put(1));
    expect(offsets.take('T', 0, 1)).toBe(0);
  });

  test('are those of the queues that the topic has at that point of the log', () => {
    const offsets = new NextOffsets(new Tables(new MemoryStateStore()));
    offsets.topicPut(put(2));
    expect(offsets.queueOf('T', 2, null)).toBe(1);
    offsets.topicPut(put(3));
    expect([offsets.queueOf('T', 2, null), offsets.take('T', 2, 5)]).toEqual([2, 0]);
    // Not without saying so.
    offsets.topicPut(put(1));
    offsets.topicPut({ ...put(4), ifMissing: true });
    expect([offsets.queueOf('T', 3, null), offsets.take('T', 2, 1)]).toEqual([2, 5]);
    offsets.topicPut({ ...put(1), mayShrink: true });
    expect(offsets.queueOf('T', 2, null)).toBe(0);
    offsets.topicPut(put(3));
    expect(offsets.take('T', 2, 1)).toBe(6);
  });
});

test('a topic counts as changed from a sealed deletion until it is recreated', () => {
  const tables = new Tables(new MemoryStateStore());
  const offsets = new NextOffsets(tables);
  const create = (index: number): TopicRow => {
    offsets.topicPut(put(2));
    const row = new TopicRow(put(2).topic, index);
    tables.putTopic(row);
    return row;
  };
  const first = create(1);
  offsets.topicDeleted('T', 2);
  // A client and another broker group both delete the topic. The second deletion finds nothing.
  offsets.topicDeleted('T', 3);
  offsets.topicPut(put(2));
  expect(offsets.isUnchanged(first, 2)).toBe(false);
  tables.deleteTopic(first);
  offsets.forgetTopic('T');
  expect(offsets.isUnchanged(create(4), 2)).toBe(true);
});

describe('no entry remains', () => {
  test('after the deletion of a topic that does not exist, such as an unused retry topic', () => {
    const offsets = new NextOffsets(new Tables(new MemoryStateStore()));
    offsets.topicDeleted('%RETRY%g', 1);
    expect(offsets.topicCount).toBe(0);
  });

  test('after a topic was deleted twice, and a late message was sealed', () => {
    const tables = new Tables(new MemoryStateStore());
    const offsets = new NextOffsets(tables);
    const topic = new TopicRow(put(1).topic, 1);
    tables.putTopic(topic);
    offsets.topicDeleted('T', 2);
    offsets.topicDeleted('T', 3);
    expect(offsets.topicCount).toBe(1);
    tables.deleteTopic(topic);
    offsets.forgetTopic('T');
    offsets.take('T', 0, 1);
    expect(offsets.topicCount).toBe(0);
  });
});
