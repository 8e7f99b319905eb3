import { expect, test } from '@jest/globals';
import { BinaryWriter, writeFileInfo } from '@raftmq/broker-store/schema';
import { MemoryStateStore } from '../../testing/single-node.js';
import { GroupRow, Tables, TopicRow } from './tables.js';

test('the row of a group has its epoch', () => {
  const config = { name: 'g', fifo: true, maxAttempts: 3 };
  const row = new GroupRow(config, 7).encode();
  const tables = new Tables(new MemoryStateStore());
  tables.load(new Map([['group/g', row]]));
  expect(tables.groups.get('g')).toMatchObject({ config, epoch: 7 });
});

test('an idle delivery row is listed once more, so that a scan can pause', () => {
  const tables = new Tables(new MemoryStateStore());
  const group = new GroupRow({ name: 'g', fifo: false, maxAttempts: 3 }, 7);
  tables.putGroup(group);
  const row = tables.openDelivery(group, 'T', 0);
  tables.deliveryChanged(row);
  expect([[...tables.deliveries()], [...tables.deliveries()]]).toEqual([[row], []]);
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
  tables.load(new Map([['topic/T', plain]]));
  expect(tables.topics.get('T')!.queueChanges.list).toEqual([]);
  topic.queueChanges.note({ ...config, queues: 4 }, config, [5, 6, 7, 8]);
  tables.load(new Map([['topic/T', topic.encode()]]));
  const shrunk = { kept: 2, ends: [5, 6, 7, 8] };
  expect(tables.topics.get('T')!.queueChanges.list).toEqual([grown, shrunk]);
});

test('a row from a snapshot is refused if it names a path, or too many queues', () => {
  const config = { name: 'T', type: 'NORMAL', queues: 2, permission: 6 } as const;
  const topic = (changes: object): Buffer => new TopicRow({ ...config, ...changes }, 7).encode();
  const file = (changes: object): Buffer => {
    const part = { sizeBytes: 1, checksum: 1 };
    const range = { fromPosition: 0, endPosition: 1, fromMs: 0, throughMs: 0 };
    const info = { name: 'a', ...range, data: part, index: part, hasLoss: false, location: '' };
    const writer = new BinaryWriter();
    writer.byte(1);
    writeFileInfo(writer, { ...info, ...changes });
    return Buffer.concat([writer.finish(), Buffer.of(0, 0)]);
  };
  const load = (key: string, row: Buffer) => () =>
    new Tables(new MemoryStateStore()).load(
      new Map([
        ['topic/T', topic({})],
        [key, row],
      ]),
    );
  load('archive-file/a', file({ location: 's3://bucket/folder/a-1' }))();
  expect(load('topic/..', topic({ name: '..' }))).toThrow('has the invalid name ".."');
  expect(load('topic/U', topic({}))).toThrow('belongs to another topic');
  expect(load('topic/T', topic({ queues: 2 ** 40 }))).toThrow(`has ${2 ** 40} queues`);
  expect(load('queue/T/..', Buffer.of(1))).toThrow('invalid queue ID');
  expect(load('archive-file/a', file({ name: '../a' }))).toThrow('not the name of an archive file');
  for (const location of ['/etc/a', 's3://bucket/../other/a', 's3://bucket//a', 's3://b/a\n']) {
    expect(load('archive-file/a', file({ location }))).toThrow('not a location in S3');
    expect(load(`archive-obsolete/${location}`, Buffer.of(1, 0))).toThrow('no location in S3');
  }
});
