import { afterEach, expect, test } from '@jest/globals';
import { type Clock, type DiskFile } from '@raftmq/base';
import { prepareStoredMessage, sealStoredMessage, writeStoredMessage } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, sealEntry } from '@raftmq/raft';
import { ColdReader } from './cold-reader.js';
import { type Segment } from './segment.js';
import { SegmentList } from './segment-list.js';

const RECORDS = 100;
const stoppedClock = { monotonicMs: () => 0 } as Clock;
const message = prepareStoredMessage(
  {
    messageId: 'ID',
    body: Buffer.alloc(1024, 'b'),
    tag: 'TagA',
    keys: [],
    userProperties: [],
    messageGroup: null,
    traceContext: null,
    bornTimestampMs: 1,
    bornHost: '',
    gzip: false,
  },
  'T',
);
const { sizeBytes } = message;
const positionOf = (i: number): number => ENTRY_HEADER_SIZE_BYTES + i * sizeBytes;

let reads: number[] = [];
afterEach(() => void (reads = []));

/** A reader of a log with one entry of 100 messages. `reads` gets the size of each disk read. */
function logOf({ isSealed = true, isOpen = true } = {}) {
  const frame = Buffer.alloc(positionOf(RECORDS));
  for (let i = 0; i < RECORDS; i++) {
    const at = positionOf(i);
    const placement = { queueId: 0, queueOffset: i, physicalOffset: at, storeTimestampMs: 1 };
    writeStoredMessage(frame, at, message, placement);
    if (isSealed) sealStoredMessage(frame, at);
  }
  const header = { index: 1, term: 1, position: 0, storeTimestampMs: 1, recordCount: RECORDS };
  sealEntry(frame, { ...header, type: entryType.records });
  const readSync = (at: number, size: number): Buffer => {
    reads.push(size);
    return Buffer.from(frame.subarray(at, at + size));
  };
  const segment: Partial<Segment> = {
    start: 0,
    path: 'segment',
    file: isOpen ? ({ readSync } as DiskFile) : null,
    indexAt: () => 1,
    positionOf: () => 0,
    endOf: () => frame.length,
    offsetOf: (position) => position,
    readHeld: (at, size) => Promise.resolve(readSync(at, size)),
  };
  const reader = new ColdReader(
    new SegmentList([segment as Segment]),
    2 ** 20,
    stoppedClock,
    () => {},
  );
  const read = async (i: number, count = 1): Promise<void> => {
    const [at, size] = [positionOf(i), count * sizeBytes];
    const bytes = reader.cached(at, size) ?? (await reader.records(at, size));
    expect(bytes?.equals(frame.subarray(at, at + size))).toBe(true);
  };
  return { frame, read };
}

test.each([true, false])('a rare message is read alone (synchronously: %s)', async (isOpen) => {
  const { read } = logOf({ isOpen });
  for (let group = 0; group < 30; group++) await read(40);
  expect(reads).toEqual(new Array(30).fill(sizeBytes));
});

test('the readers of a dense entry share one read of it', async () => {
  const { frame, read } = logOf();
  for (let i = 0; i < RECORDS; i++) await read((i * 7) % RECORDS);
  expect(reads.length).toBeLessThan(RECORDS / 6);
  expect(reads.at(-1)).toBe(frame.length);
});

test('messages without a record checksum are verified by their entry', async () => {
  const { frame, read } = logOf({ isSealed: false });
  await read(40, 2);
  await read(3);
  expect(reads).toEqual([2 * sizeBytes, frame.length]);
});

test.each([
  ['header', 25],
  ['body', 500],
  ['properties', sizeBytes - 3],
])('damage in the %s of a message is never served', async (_, at) => {
  const { frame, read } = logOf();
  frame[positionOf(41) + at]! ^= 1;
  await read(39, 2);
  await expect(read(40, 2)).rejects.toMatchObject({ code: 'LOG_CORRUPTED' });
});
