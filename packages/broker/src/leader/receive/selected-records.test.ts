import { expect, test } from '@jest/globals';
import { PartialRunError } from '@raftmq/broker-store';
import { readRecords, type RecordLog } from './selected-records.js';

const BYTES = Buffer.from('aabbb--cd--eeff');
const candidates = [
  [0, 2],
  [2, 3],
  [7, 1],
  [8, 1],
  [11, 2],
  [13, 2],
].map(([position, sizeBytes], offset) => ({ offset, position: position!, sizeBytes: sizeBytes! }));

/** A log that starts at `firstPosition`, and is cached from `cachedFrom`. */
function logOf(firstPosition: number, cachedFrom: number, reads: number[][]): RecordLog {
  const from = (first: number, position: number, sizeBytes: number): Buffer | null =>
    position < first ? null : BYTES.subarray(position, position + sizeBytes);
  return {
    cachedRecord: (position, sizeBytes) => from(cachedFrom, position, sizeBytes),
    readRecord(position, sizeBytes) {
      reads.push([position, sizeBytes]);
      return Promise.resolve(from(firstPosition, position, sizeBytes));
    },
  };
}

test('adjacent records share one read, and deleted records are null', async () => {
  const reads: number[][] = [];
  const records = await readRecords(logOf(7, 11, reads), candidates);
  expect(records.map((record) => record?.toString() ?? null)).toEqual([
    null,
    null,
    'c',
    'd',
    'ee',
    'ff',
  ]);
  expect(reads).toEqual([
    [0, 5],
    [7, 2],
  ]);
});

test('cached records are available synchronously', () => {
  expect(readRecords(logOf(0, 0, []), candidates)).toEqual(
    ['aa', 'bbb', 'c', 'd', 'ee', 'ff'].map((text) => Buffer.from(text)),
  );
});

test('a run that the archive has only in part is read record by record', async () => {
  const log = logOf(2, Infinity, []);
  const readRecord: RecordLog['readRecord'] = (position, sizeBytes) =>
    sizeBytes === 5
      ? Promise.reject(new PartialRunError('ARCHIVE_UNAVAILABLE'))
      : log.readRecord(position, sizeBytes);
  const records = await readRecords({ ...log, readRecord }, candidates.slice(0, 2));
  expect(records).toEqual([null, Buffer.from('bbb')]);
});
