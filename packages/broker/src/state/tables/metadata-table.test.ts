import { describe, expect, test } from '@jest/globals';
import { createPrng, type Prng } from '@raftmq/base';
import { METADATA, type MetadataRecord, pendingWork } from '@raftmq/broker-store/schema';
import { DELETIONS_MAX, METADATA_BUCKETS, MetadataTable } from './metadata-table.js';

const tracker = { changed: () => undefined, dropped: () => undefined };

function table(brokerGroup: string): MetadataTable {
  const created = new MetadataTable(tracker);
  created.open(brokerGroup);
  return created;
}

function all(from: MetadataTable): MetadataRecord[] {
  const records = Array.from({ length: METADATA_BUCKETS }, (_, at) => [...from.inBucket(at)]);
  return records.flat().sort((a, b) => (a.key < b.key ? -1 : 1));
}

function shuffled<T>(items: readonly T[], prng: Prng): T[] {
  return [...items].sort(() => prng.next() - 0.5);
}

describe('records of several broker groups', () => {
  test.each([1, 2, 3, 4, 5, 6, 7, 8])('seed %i: converge in any order of arrival', (seed) => {
    const prng = createPrng(seed);
    const tables = ['broker-a', 'broker-b', 'broker-c'].map(table);
    const sent: MetadataRecord[] = [];
    for (let i = 1; i < 600; i++) {
      const at = prng.pick(tables);
      const key = `${prng.pick(['topic', 'group', 'start'])}/${prng.integer(0, 12)}`;
      if (prng.withProbability(0.2)) at.remove(key, i);
      else if (prng.withProbability(0.5))
        at.put(key, Buffer.of(prng.integer(0, 3)), i, prng.withProbability(0.3));
      // Some come late, some twice, and many never: newer ones stand for them.
      if (prng.withProbability(0.3)) sent.push(...all(at));
      if (sent.length > 0 && prng.withProbability(0.5)) prng.pick(tables).merge(prng.pick(sent), i);
    }
    const last = tables.flatMap(all);
    for (const each of tables) for (const record of shuffled(last, prng)) each.merge(record, 1_000);
    const [first, ...others] = tables;
    for (const other of others) {
      expect(all(other)).toEqual(all(first!));
      expect(other.checksums).toEqual(first!.checksums);
    }
    expect(all(first!).filter(({ value }) => value === null).length).toBeGreaterThan(0);
    for (const each of tables) {
      const loaded = new MetadataTable(tracker);
      for (const row of each.rows()) loaded.load(row.key, row.encode());
      expect(loaded.checksums).toEqual(each.checksums);
      expect([...loaded.rows()].map((row) => row.encode())).toEqual(
        [...each.rows()].map((row) => row.encode()),
      );
    }
  });

  test('a record created on demand loses against an explicit record', () => {
    const a = table('broker-a');
    const b = table('broker-b');
    a.put('group/g', Buffer.from('in order'), 1);
    for (let i = 0; i < 9; i++) b.put(`group/${i}`, Buffer.from('x'), 1);
    b.put('group/g', Buffer.from('defaults'), 1, true);
    expect(a.merge(b.row('group/g')!.record, 2)).toBe(false);
    expect(b.merge(a.row('group/g')!.record, 2)).toBe(true);
    expect(b.value('group/g')).toEqual(Buffer.from('in order'));
  });

  test('a deleted and recreated name is a different resource', () => {
    const a = table('broker-a');
    const b = table('broker-b');
    const c = table('broker-c');
    a.put('topic/T', Buffer.of(1), 1);
    const { record } = a.row('topic/T')!;
    b.merge(record, 1);
    b.follow('topic/T', pendingWork.NONE);
    a.put('topic/T', Buffer.of(2), 2);
    expect(b.merge(a.row('topic/T')!.record, 2)).toBe(true);
    expect(b.row('topic/T')!.pending).toBe(pendingWork.CHANGE);
    a.remove('topic/T', 3);
    a.put('topic/T', Buffer.of(1), 4);
    expect(b.merge(a.row('topic/T')!.record, 3)).toBe(true);
    expect(b.row('topic/T')!.pending).toBe(pendingWork.RECREATE);
    // Where the name stood for nothing, there is nothing to delete.
    expect(c.merge(a.row('topic/T')!.record, 3)).toBe(true);
    expect(c.row('topic/T')!.pending).toBe(pendingWork.CHANGE);
  });

  test('tombstones are limited, and all broker groups keep the same ones', () => {
    const a = table('broker-a');
    const b = table('broker-b');
    for (let i = 0; i <= DELETIONS_MAX; i++) {
      a.put(`topic/${i}`, Buffer.of(1), i);
      if (i < 100) b.merge(a.row(`topic/${i}`)!.record, i);
      a.remove(`topic/${i}`, i);
      if (i < 100) b.merge(a.row(`topic/${i}`)!.record, i);
    }
    expect(a.deletions).toBeLessThanOrEqual(DELETIONS_MAX * 0.75 + 1);
    expect(a.deletions).toBeGreaterThan(DELETIONS_MAX / 2);
    b.forget(a.forgotten);
    for (const record of all(a)) b.merge(record, 1);
    expect(b.checksums).toEqual(a.checksums);
  });
});

describe('a record keeps no more memory alive than its own bytes', () => {
  const pooled = Buffer.from('a block of the pool').subarray(2, 7);
  const source = table('broker-b');
  source.put('topic/T', pooled, 1);
  const row = source.row('topic/T')!;

  test.each<[string, (to: MetadataTable) => void]>([
    ['put', (to) => to.put('topic/T', pooled, 1)],
    ['merged', (to) => to.merge({ ...row.record, value: pooled }, 1)],
    ['loaded', (to) => to.load(row.key, row.encode())],
  ])('when it is %s', (_, add) => {
    const to = table('broker-a');
    add(to);
    const value = to.value('topic/T')!;
    expect([value.toString(), value.buffer.byteLength]).toEqual(['block', 5]);
  });

  test('when it is a password, whose decoded value has Buffers', () => {
    const to = table('broker-a');
    const password = METADATA.encode('password', { changedAtMs: 1, ciphertexts: [pooled] });
    to.put(METADATA.key('password', 'app', '1'), password, 1);
    const { ciphertexts } = to.get('password', 'app', '1')!;
    expect(ciphertexts.map(({ buffer }) => buffer.byteLength)).toEqual([5]);
  });
});
