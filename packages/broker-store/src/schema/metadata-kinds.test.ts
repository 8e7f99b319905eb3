import { describe, expect, test } from '@jest/globals';
import {
  groupOptions,
  type ClusterMigration,
  type MigrationLease,
  type TopicMigration,
} from '@raftmq/protocol';
import {
  endingDeletion,
  isDecodable,
  METADATA,
  type MetadataKind,
  type MetadataValue,
} from './metadata-kinds.js';
import { type MetadataVersion } from './metadata-record.js';

const text = (value: string): string => Buffer.from(value).toString('hex');
const move = { counter: 300, brokerGroup: 'a' };

/** A value of each kind, and its bytes in format version 11. Never change the bytes. */
const SAMPLES: { [Kind in MetadataKind]: [value: MetadataValue<Kind>, hex: string] } = {
  topic: [
    {
      topic: { name: 'x', type: 'FIFO', queues: 4, permission: 6, minReadQueues: 8 },
      brokerGroups: ['a'],
    },
    '0178 41 04 06 08 01 0161',
  ],
  retention: [{ retentionMs: 300, retentionBytes: 1 }, 'ac02 01'],
  'options/topic': [
    { order: true, liteExpirationMinutes: 5 },
    text('{"order":true,"liteExpirationMinutes":5}'),
  ],
  group: [
    {
      name: 'x',
      fifo: true,
      maxAttempts: 3,
      retryPolicy: { kind: 'list', waitsMs: [300] },
      consumeFrom: { kind: 'timestamp', timestampMs: 9 },
      consumeEnabled: false,
      liteWildcard: true,
    },
    '0178 07 03 01 01 ac02 02 09',
  ],
  'options/group': [
    { ...groupOptions.defaults, priorityFactor: 7 },
    text(
      '{"consumeFromMinEnable":true,"consumeBroadcastEnable":true,"retryQueueNums":1,' +
        '"whichBrokerWhenConsumeSlowly":1,"liteBindTopic":"","liteExclusive":false,"priorityFactor":7}',
    ),
  ],
  mode: ['POP', text('POP')],
  'options/mode': [{ popShareQueueNum: 2 }, text('{"popShareQueueNum":2}')],
  start: [300, 'ac02'],
  lane: [{ group: 'g', rule: { where: 'w', percent: 5 }, isOpen: true }, '0167 0177 05 01'],
  subscriptions: [
    {
      state: 'active',
      entries: [{ topic: 'T', key: '*', sinceMs: 300, endedAtMs: Infinity, isBlocking: true }],
    },
    '01 0154 012a ac02 00 01',
  ],
  cursors: [
    {
      changedAtMs: 300,
      topicEpoch: 7,
      startsAtFirst: true,
      resetOffsets: [[1, 2]],
      verified: [['v', [[3, 4]]]],
      stale: [{ name: 's', hasClientId: true, isBroadcasting: false, nextOffsets: [[5, -1]] }],
    },
    '01 ac02 07 01 01 0102 0176 01 0304 00 0173 01 00 01 0500',
  ],
  user: [{ type: 'Super', status: 'disable', createdAtMs: 300 }, '01 01 00 ac02'],
  password: [{ changedAtMs: 300, ciphertexts: [Buffer.of(9)] }, '01 ac02 01 0109'],
  acl: [
    { policy: 'p', resource: 'r', decision: 'd', actions: ['a'], sourceIps: [] },
    '01 0170 0172 0164 01 0161 00',
  ],
  'deleted-user': [false, '00'],
  quota: [{ connections: 2, topics: Infinity }, '01 0403 0500'],
  'creator/topic': ['u', '01 75'],
  'creator/group': ['u', '01 75'],
  setting: ['>=5', text('>=5')],
  'migration/cluster': [{ revision: 1 } as ClusterMigration, text('{"revision":1}')],
  'migration/lease': [{ revision: 1 } as MigrationLease, text('{"revision":1}')],
  'migration/topic': [{ revision: 1 } as TopicMigration, text('{"revision":1}')],
  broker: [[{ nodeId: 1, host: 'h', port: 300 }], '01 01 0168 ac02'],
  'broker-state': ['left', '02'],
  'broker-goal': ['left', '02'],
  drained: [true, '01'],
  'replica-retention': [
    { retentionMs: 300, retentionBytes: 1, diskRetention: 'all' },
    'ac02 01 02',
  ],
  placement: [{ first: ['a'], wanted: ['a', 'b'] }, '01 0161 02 0161 0162'],
  fences: [
    { topicEpoch: 7, isTruncated: true, list: [{ move, owners: ['b'], ends: [5] }] },
    '07 01 01 04ac020161 01 0162 01 05',
  ],
  finished: [{ move, lite: { parts: 2, marks: new Set([258]) } }, 'ac02 0161 01 000000000102'],
  clock: [false, '00'],
  deleted: [false, '00'],
  'deleting/topic': [300, text('300')],
  'deleting/group': [300, text('300')],
};

/** These decode any bytes, or what they cannot read as null. */
const TOTAL: readonly MetadataKind[] = ['setting', 'user', 'password', 'acl'];

describe.each(Object.keys(SAMPLES) as MetadataKind[])('a %s record', (kind) => {
  const [value, hex] = SAMPLES[kind];
  const bytes = Buffer.from(hex.replaceAll(' ', ''), 'hex');
  const path = METADATA.kinds[kind].path.map(() => 'x');
  const key = [kind, ...path].join('/');

  test('has its frozen bytes', () => {
    expect(METADATA.encode(kind, value)).toEqual(bytes);
    expect(METADATA.decode(kind, bytes)).toEqual(value);
    expect(METADATA.parse(key)).toEqual({ kind, path });
  });

  test('enters the log only if it can be decoded', () => {
    expect(isDecodable(key, bytes)).toBe(true);
    expect(isDecodable(key, Buffer.alloc(0))).toBe(TOTAL.includes(kind));
  });
});

test('a definition must have the name in its key, and a kind of a newer version is passed on', () => {
  expect(isDecodable('topic/other', METADATA.encode('topic', SAMPLES.topic[0]))).toBe(false);
  expect(isDecodable('group/other', METADATA.encode('group', SAMPLES.group[0]))).toBe(false);
  expect(isDecodable('options/group/x', Buffer.from('{"priorityFactor":"high"}'))).toBe(false);
  expect(isDecodable('options/group/x', Buffer.from('{"newer":1}'))).toBe(true);
  expect(isDecodable('options/newer/x', Buffer.of(0xff))).toBe(true);
});

test('only the last part of a key can have a slash, and no part can be missing', () => {
  expect(METADATA.pathOf('quota', 'quota/user/a/b')).toEqual(['user', 'a/b']);
  for (const key of ['mode/g', 'migration/lease/x', 'migration', 'toString/x'])
    expect(METADATA.parse(key)).toBeNull();
});

test('a placement record is obsolete if its writer had missed a deletion, but not if it is ahead', () => {
  const at = (counter: number): MetadataVersion => ({ counter, brokerGroup: 'a' });
  const ending = (key: string, named: number): unknown =>
    endingDeletion({ key, version: at(9), deletion: at(named), value: Buffer.of() }, () => at(5));
  expect([4, 5, 6].map((named) => ending('placement/T', named))).toEqual([at(5), null, null]);
  expect(ending('retention/T', 4)).toBeNull();
});
