import { expect, test } from '@jest/globals';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';
import { recordStartAt, recordStarts } from './select-records.js';

function entryOf(...sizesBytes: number[]): Entry {
  const records = sizesBytes.map((sizeBytes) => {
    const record = Buffer.alloc(sizeBytes);
    record.writeUInt32BE(sizeBytes);
    return record;
  });
  const frame = Buffer.concat([Buffer.alloc(ENTRY_HEADER_SIZE_BYTES), ...records]);
  return { type: entryType.records, frame } as Entry;
}

test('finds the record of every byte, and none for the header', () => {
  const entry = entryOf(8, 20, 4, 9);
  for (let offset = 0; offset < entry.frame.length; offset++)
    expect(recordStartAt(entry, offset)).toBe(
      recordStarts(entry).findLast((start) => start <= offset) ?? null,
    );
});

test('a search that continues at a record reads none before it', () => {
  const entry = entryOf(8, 20, 4, 9);
  const [first = 0, second, , fourth] = recordStarts(entry);
  entry.frame.fill(0x7f, first, second);
  expect(recordStartAt(entry, entry.frame.length - 1, second)).toBe(fourth);
});
