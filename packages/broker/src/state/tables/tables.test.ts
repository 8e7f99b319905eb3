import { expect, test } from '@jest/globals';
import { MemoryStateStore } from '../../testing/single-node.js';
import { GroupRow, Tables, TopicRow } from './tables.js';

test('the row of a group has its epoch', () => {
  const config = { name: 'g', fifo: true, maxAttempts: 3 };
  const row = new GroupRow(config, 7).encode();
  const tables = new Tables(new MemoryStateStore());
  tables.load(new Map([['group/g', row]]));
  expect(tables.groups.get('g')).toMatchObject({ config, epoch: 7 });
});

test('a topic remembers what it held when it got more or fewer queues', () => {
  const config = { name: 'T', type: 'FIFO', queues: 2, permission: 6 } as const;
  const topic = new TopicRow(config, 7);
  topic.queueChanges.note(config, { ...config, queues: 3 }, [0, 0]);
  const plain = topic.encode();
  topic.queueChanges.note(config, { ...config, queues: 4 }, [5, 6]);
  const tables = new Tables(new MemoryStateStore());
  tables.load(new Map([['topic/T', topic.encode()]]));
  const grown = { kept: 2, ends: [5, 6] };
  expect(tables.topics.get('T')!.queueChanges.list).toEqual([grown]);
  // As it was written before topics remembered.
  tables.load(new Map([['topic/T', plain]]));
  expect(tables.topics.get('T')!.queueChanges.list).toEqual([]);
  topic.queueChanges.note({ ...config, queues: 4 }, config, [5, 6, 7, 8]);
  tables.load(new Map([['topic/T', topic.encode()]]));
  const shrunk = { kept: 2, ends: [5, 6, 7, 8] };
  expect(tables.topics.get('T')!.queueChanges.list).toEqual([grown, shrunk]);
});
