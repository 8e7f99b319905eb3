/* The records of every kind that has an owner end with it, at every broker group. */
import { beforeEach, describe, expect, test } from '@jest/globals';
import {
  METADATA,
  type Kind,
  type MetadataKind,
  type MetadataRecord,
} from '@raftmq/broker-store/schema';
import { METADATA_BUCKETS, newRecord } from '../../state/tables/metadata-table.js';
import { Tables } from '../../state/tables/tables.js';
import { ServiceFixture } from '../../testing/service-fixture.js';
import { MemoryStateStore } from '../../testing/single-node.js';
import { NextOffsets, RecordsProposer } from '../common/proposals.js';

const NAMES: Record<string, string> = { topic: 'T', group: 'g', brokerGroup: 'lost' };

/** Any value of each kind that has an owner. */
const VALUES: Partial<Record<MetadataKind, Buffer>> = {
  retention: Buffer.of(1, 1),
  mode: Buffer.from('POP'),
  start: Buffer.of(1),
  lane: METADATA.encode('lane', { group: 'p', rule: { where: '', percent: 1 }, isOpen: false }),
  subscriptions: Buffer.of(2),
  'creator/topic': Buffer.of(1),
  'creator/group': Buffer.of(1),
  placement: METADATA.encode('placement', { first: ['a'], wanted: ['a'] }),
  fences: Buffer.of(0, 0, 0),
  finished: Buffer.of(0, 0),
  'deleting/topic': Buffer.from('1'),
};

const CASES = (Object.entries(METADATA.kinds) as [MetadataKind, Kind][]).flatMap(
  ([kind, { owners, path }]) =>
    owners.map((owner) => ({ kind, owner, path: path.map((part) => NAMES[part]!) })),
);

let a: ServiceFixture;
let b: ServiceFixture;

const OWNERS = {
  topic: {
    create: () =>
      a.service.metadata.putTopic({ name: 'T', type: 'NORMAL', queues: 1, permission: 6 }),
    remove: () => a.service.metadata.deleteTopic('T'),
  },
  group: {
    create: () => a.service.metadata.putGroup({ name: 'g', fifo: false, maxAttempts: 1 }),
    remove: () => a.service.metadata.deleteGroup('g'),
  },
  brokerGroup: {
    create: () => {
      const { cluster } = a.service;
      const deletion = cluster.table.lastDeletion('broker/lost');
      return cluster.merge([newRecord(cluster.table, 'broker/lost', Buffer.of(0), deletion)], 0);
    },
    remove: () => a.service.metadata.forgetBrokerGroup('lost'),
  },
};

function send(from: ServiceFixture, to: ServiceFixture): Promise<void> {
  const { table } = from.service.cluster;
  const buckets = Array.from({ length: METADATA_BUCKETS }, (_, at) => [...table.inBucket(at)]);
  return to.service.cluster.merge(buckets.flat(), 0);
}

beforeEach(async () => {
  [a, b] = [await ServiceFixture.start(), await ServiceFixture.start()];
  await a.service.cluster.open('a', true);
  await b.service.cluster.open('b', true);
  for (const { create } of Object.values(OWNERS)) await create();
  await send(a, b);
});

test('the cases include the consume modes of a group', () => {
  expect(CASES).toContainEqual({ kind: 'mode', owner: 'group', path: ['g', 'T'] });
});

describe.each(CASES)('a $kind record and its $owner', ({ kind, owner, path }) => {
  const key = [kind, ...path].join('/');
  const { create, remove } = OWNERS[owner];
  const isStored = (): boolean[] =>
    [a, b].map(({ service }) => service.cluster.table.value(key) !== null);

  function recordAt({ service: { cluster } }: ServiceFixture): MetadataRecord {
    const value = VALUES[kind] ?? Buffer.from('{}');
    return newRecord(cluster.table, key, value, cluster.table.lastDeletion('topic/T'));
  }

  async function converge(): Promise<void> {
    await send(b, a);
    await send(a, b);
    expect(a.service.cluster.table.checksums).toEqual(b.service.cluster.table.checksums);
  }

  test('is removed with it', async () => {
    await a.service.cluster.merge([recordAt(a)], 0);
    await converge();
    expect(isStored()).toEqual([true, true]);
    await remove();
    expect(isStored()).toEqual([false, true]);
    await converge();
    expect(isStored()).toEqual([false, false]);
  });

  test('is removed if it arrives after the successor exists', async () => {
    await b.service.cluster.merge([recordAt(b)], 0);
    // The clock of `a` passes that of `b`.
    await a.service.cluster.put('setting/any', Buffer.of());
    await remove();
    await create();
    await converge();
    expect(isStored()).toEqual([false, false]);
  });

  test("of the successor survives the removal of its predecessor's", async () => {
    await a.service.cluster.merge([recordAt(a)], 0);
    await converge();
    await remove();
    await create();
    await send(a, b);
    await b.service.cluster.merge([recordAt(b)], 0);
    await converge();
    expect(isStored()).toEqual([true, true]);
  });
});

test('a leader that was replaced before the removal leaves a hidden record, which the next one removes', async () => {
  const { cluster } = a.service;
  await cluster.put('mode/g/T', Buffer.from('POP'));
  const command = { kind: 'delete-group', name: 'g' } as const;
  const { tables } = a.state;
  await new RecordsProposer(a.node, new NextOffsets(tables), tables).command(command);
  const rows = [...cluster.table.rows()].map((row) => [row.key, row.encode()] as const);
  for (const order of [rows, rows.toReversed()]) {
    const { metadata } = new Tables(new MemoryStateStore());
    for (const row of order) metadata.load(...row);
    expect([metadata.get('mode', 'g', 'T'), metadata.obsoleteCount]).toEqual([null, 1]);
  }
  await cluster.follow();
  expect([cluster.table.value('mode/g/T'), cluster.table.obsoleteCount]).toEqual([null, 0]);
});

describe('after the tombstone of a topic was discarded', () => {
  test("a broker group that still has it keeps the successor's placement, which arrives first", async () => {
    const { cluster } = a.service;
    await OWNERS.topic.remove();
    await send(a, b);
    await cluster.merge([], cluster.table.clock);
    await OWNERS.topic.create();
    const placement = newRecord(cluster.table, 'placement/T', VALUES.placement!);
    await cluster.merge([placement], 0);

    await b.service.cluster.merge([placement], 0);
    await send(a, b);
    await b.service.cluster.removeObsolete();
    await send(b, a);
    for (const { service } of [a, b])
      expect(service.cluster.table.get('placement', 'T')).not.toBeNull();
  });

  test('a record that arrives late leaves no tombstone that other broker groups refuse', async () => {
    const { cluster } = a.service;
    const late = newRecord(cluster.table, 'mode/g/T', VALUES.mode!);
    await cluster.put('setting/any', Buffer.of());
    await OWNERS.topic.remove();
    await OWNERS.topic.create();
    await cluster.merge([], cluster.table.clock);

    await cluster.merge([late], 0);
    await b.service.cluster.merge([], cluster.table.forgotten);
    await send(a, b);
    expect(cluster.table.value(late.key)).toBeNull();
    expect(b.service.cluster.table.checksums).toEqual(cluster.table.checksums);
  });
});

test('a record whose writer did not know of a deletion is hidden, and removed after the exchange', async () => {
  const { cluster } = a.service;
  await OWNERS.topic.remove();
  await OWNERS.topic.create();
  await cluster.merge([newRecord(cluster.table, 'fences/T/b', VALUES.fences!)], 0);
  expect(cluster.table.get('fences', 'T', 'b')).toBeNull();
  await cluster.removeObsolete();
  expect(cluster.table.value('fences/T/b')).toBeNull();
});
