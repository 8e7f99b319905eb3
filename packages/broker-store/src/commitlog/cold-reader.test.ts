import { afterEach, expect, test } from '@jest/globals';
import { heapAllocator, type Clock, type DiskFile } from '@raftmq/base';
import { prepareStoredMessage, sealStoredMessage, writeStoredMessage } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, sealEntry } from '@raftmq/raft';
import { BLOCK_BYTES_MIN } from './block-checksums.js';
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
    gapAt: () => undefined,
    positionOf: () => 0,
    endOf: () => frame.length,
    offsetOf: (position) => position,
    readHeld: (at, size) => Promise.resolve(readSync(at, size)),
  };
  const reader = new ColdReader(new SegmentList([segment as Segment]), stoppedClock, () => {});
  const read = async (i: number, count = 1): Promise<void> => {
    const run = [positionOf(i), count * sizeBytes, heapAllocator] as const;
    const [at, size] = run;
    const bytes = reader.recordsNow(...run) ?? (await reader.records(...run));
    expect(bytes?.equals(frame.subarray(at, at + size))).toBe(true);
  };
  return { frame, read, reader };
}

test.each([true, false])('a message of unknown size takes one read (sync: %s)', async (isOpen) => {
  const { frame, reader } = logOf({ isOpen });
  for (const i of [0, 50, RECORDS - 1]) {
    const record = frame.subarray(positionOf(i), positionOf(i + 1));
    expect((await reader.message(positionOf(i)))?.equals(record)).toBe(true);
  }
  expect(reads).toEqual([2_048, 2_048, sizeBytes]);
});

test('no message is found between records, or without a matching record checksum', async () => {
  const { frame, reader } = logOf();
  for (let at = 0; at < frame.length; at += at < positionOf(2) ? 1 : 997) {
    const isStart = (at - positionOf(0)) % sizeBytes === 0;
    if (!isStart) expect([at, await reader.message(at)]).toEqual([at, null]);
  }
  expect(await reader.message(frame.length - 1)).toBeNull();
  frame[positionOf(3) + 500]! ^= 1;
  expect(await reader.message(positionOf(3))).toBeNull();
  expect(await logOf({ isSealed: false }).reader.message(positionOf(3))).toBeNull();
});

test('a message that was truncated during its read is not returned', async () => {
  const { reader } = logOf({ isOpen: false });
  const read = reader.message(positionOf(0));
  reader.clear();
  expect(await read).toBeNull();
});

test.each([true, false])('a message is read alone (synchronously: %s)', async (isOpen) => {
  const { read } = logOf({ isOpen });
  for (let i = 0; i < 3 * RECORDS; i++) await read((i * 7) % RECORDS);
  expect(reads).toEqual(new Array(3 * RECORDS).fill(sizeBytes));
});

test('long runs are read alone, and in verified blocks once they are read again', async () => {
  const { frame, read } = logOf();
  const readAll = async (): Promise<number[]> => {
    for (let i = 0; i < RECORDS; i += 25) await read(i, 25);
    return reads.splice(0);
  };
  expect(await readAll()).toEqual(new Array(4).fill(25 * sizeBytes));
  expect((await readAll())[0]).toBe(frame.length);
  expect(Math.max(...(await readAll()))).toBeLessThan(25 * sizeBytes + 2 * BLOCK_BYTES_MIN);
  frame[positionOf(60) + 500]! ^= 1;
  await read(0, 25);
  await expect(read(50, 25)).rejects.toMatchObject({ code: 'LOG_CORRUPTED' });
});

test('messages without a record checksum are verified by their entry, then by its blocks', async () => {
  const { frame, read } = logOf({ isSealed: false });
  await read(40, 2);
  await read(1);
  expect(reads).toEqual([2 * sizeBytes, frame.length, BLOCK_BYTES_MIN]);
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
