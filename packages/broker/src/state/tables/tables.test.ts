import { describe, expect, test } from '@jest/globals';
import { BinaryWriter, ROWS, writeFileInfo } from '@raftmq/broker-store/schema';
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

describe('the rows that a topic or a consumer group owns', () => {
  const row = (...fields: (number | string)[]): Buffer => {
    const writer = new BinaryWriter();
    for (const field of [1, ...fields])
      if (typeof field === 'string') writer.text(field);
      else writer.varint(field);
    return writer.finish();
  };
  const LITE_ID = 1_048_576;
  const rows = new Map([
    ['topic/T', new TopicRow({ name: 'T', type: 'LITE', queues: 1, permission: 6 }, 1).encode()],
    ['group/g', new GroupRow({ name: 'g', fifo: false, maxAttempts: 3 }, 2).encode()],
    ['queue/T/0', row(1, 0, 0)],
    ['delivery/g/T/0', row(0, 0, 1, 0, 0)],
    ['counted/T', row(1)],
    ['unread/g', row('T', 1, 1)],
    ['lane/g', row('parent', 2, 3, 1, 0, '', 0)],
    ['lock/g/T/0', row('c', '', 1, 1, 1, 1)],
    ['lite-parent/T', row(LITE_ID + 1)],
    [`lite-topic/T/${LITE_ID}/0`, row('lite', 0, 0)],
    ['lite-client/T/g/c', row(1, LITE_ID)],
    ['cursor/T/1', row('copy', 'source', 1, 1, 1, '')],
  ]);
  const ownedBy = (keys: Iterable<string>, wanted: string): string[] =>
    [...keys].filter((key) =>
      ROWS.ownersOf(ROWS.parse(key)!).some(({ owner }) => owner === wanted),
    );

  test('have a sample of each kind here', () => {
    const owned = Object.entries(ROWS.kinds).filter(([, { owners }]) => owners.length > 0);
    const kinds = Array.from(rows.keys(), (key) => ROWS.parse(key)!.kind);
    expect(kinds.sort()).toEqual(owned.map(([kind]) => kind).sort());
  });

  test.each(['topic', 'group'])('are deleted with the %s', (owner) => {
    const tables = new Tables(new MemoryStateStore());
    const keys = (): string[] => Array.from(tables.rows(), ({ key }) => key);
    tables.load(rows);
    expect(ownedBy(keys(), owner).sort()).toEqual(ownedBy(rows.keys(), owner).sort());
    if (owner === 'topic') tables.deleteTopic(tables.topics.get('T')!);
    else tables.deleteGroup(tables.groups.get('g')!);
    expect(ownedBy(keys(), owner)).toEqual([]);
  });
});
