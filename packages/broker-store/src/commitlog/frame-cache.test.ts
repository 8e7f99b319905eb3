import { expect, test } from '@jest/globals';
import { createPrng, heapAllocator } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, entryEnd, entryType, sealEntry, type Entry } from '@raftmq/raft';
import { FrameCache } from './frame-cache.js';

const MIB = 1024 * 1024;
const LIMIT_BYTES = 512 * 1024;

test.each([1, 2, 3])('seed %i: matches a list, and returned buffers stay unchanged', (seed) => {
  const prng = createPrng(seed);
  const cache = new FrameCache(LIMIT_BYTES, 1);
  const log: Entry[] = [];
  const given: [Buffer, Buffer][] = [];
  let copies = 0;
  for (let term = 1; term <= 2_000; term++) {
    if (term % 250 === 0) cache.hasReaders = !cache.hasReaders;
    if (prng.next() < 0.005) {
      log.length = Math.max(0, log.length - prng.integer(0, 200));
      cache.truncateAfter(log.length);
    }
    const sizeBytes = prng.integer(1, prng.next() < 0.02 ? 200_000 : 4_000);
    const entry = sealEntry(Buffer.alloc(ENTRY_HEADER_SIZE_BYTES + sizeBytes, `${term},`), {
      index: log.length + 1,
      term,
      position: log.length === 0 ? 2 ** 40 : entryEnd(log.at(-1)!),
      type: entryType.records,
      storeTimestampMs: term,
      recordCount: 1,
    });
    log.push(entry);
    cache.push(entry);
    cache.evict(entry.index - 1);
    const first = log[cache.firstIndex - 1]!;
    expect(entryEnd(entry) - first.position).toBeLessThanOrEqual(LIMIT_BYTES);
    expect(cache.holding(first.position - 1) ?? cache.holding(entryEnd(entry))).toBeUndefined();
    const { index, position, frame } = prng.pick(log.slice(first.index - 1));
    const payload = frame.subarray(ENTRY_HEADER_SIZE_BYTES);
    const at = position + ENTRY_HEADER_SIZE_BYTES;
    const found = cache.get(index)!.frame;
    given.push([found, frame], [cache.record(at, payload.length, heapAllocator)!, payload]);
    if (found !== frame) copies++;
    if (term % 100 === 0)
      expect(() => cache.record(at, payload.length + 1, heapAllocator)).toThrow('no record');
  }
  expect(given.findIndex(([got, wanted]) => !got.equals(wanted))).toBe(-1);
  expect(copies).toBeGreaterThan(500);
});

test('large entries leave their original Buffers sooner than small ones', () => {
  const cache = new FrameCache(64 * MIB, 1);
  const entries: Entry[] = [];
  for (let index = 1; index <= 8; index++) {
    const position = (index - 1) * MIB;
    const fields = { term: 1, type: entryType.records, storeTimestampMs: 1, recordCount: 1 };
    entries.push(sealEntry(Buffer.alloc(MIB, index), { ...fields, index, position }));
    cache.push(entries.at(-1)!);
    cache.evict(index);
  }
  const originals = entries.filter(({ index, frame }) => cache.get(index)!.frame === frame);
  expect(originals.map(({ index }) => index)).toEqual([5, 6, 7, 8]);
});

test('without readers, large entries are evicted instead of copied, but only once written', () => {
  const cache = new FrameCache(64 * MIB, 1);
  cache.hasReaders = false;
  let position = 0;
  const push = (index: number, sizeBytes: number): void => {
    const fields = { term: 1, type: entryType.records, storeTimestampMs: 1, recordCount: 1 };
    cache.push(sealEntry(Buffer.alloc(sizeBytes, index), { ...fields, index, position }));
    position += sizeBytes;
  };
  for (let index = 1; index <= 20; index++) push(index, 1024);
  for (let index = 21; index <= 28; index++) push(index, MIB);
  cache.evict(20);
  expect(cache.firstIndex).toBe(1);
  cache.evict(22);
  expect(cache.firstIndex).toBe(23);
  cache.evict(28);
  expect(cache.firstIndex).toBe(25);
});
