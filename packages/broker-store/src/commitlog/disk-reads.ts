import { assert, MqError } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES, readEntry, readEntryHeader, type Entry } from '@raftmq/raft';
import { logCorrupted } from './scan.js';
import { type Segment } from './segment.js';

/** One read from disk takes at most this much, unless a single entry is larger. */
const READ_SIZE_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Synchronously reads entries of one segment into `entries`, from `fromIndex` up to `throughIndex`,
 * while they fit in `bytesMax`. Reads at least one if `entries` is empty.
 * @param scratch may hold the frames of the entries
 * @returns the bytes read; 0 if the next entry does not fit
 * @throws MqError LOG_CORRUPTED
 */
export function readRun(
  segment: Segment,
  fromIndex: number,
  throughIndex: number,
  bytesMax: number,
  entries: Entry[],
  scratch?: Buffer,
): number {
  const through = Math.min(throughIndex, segment.lastIndex);
  const fromPosition = segment.positionOf(fromIndex);
  const limitBytes = Math.min(bytesMax, READ_SIZE_BYTES_MAX);
  let sizeBytes = segment.endOf(fromIndex) - fromPosition;
  if (sizeBytes > bytesMax && entries.length > 0) return 0;
  for (let index = fromIndex + 1; index <= through; index++) {
    const grownBytes = segment.endOf(index) - fromPosition;
    if (grownBytes > limitBytes) break;
    sizeBytes = grownBytes;
  }
  assert(segment.file !== null, 'entries that left memory are in an open file');
  const bytes = segment.file.readSync(segment.offsetOf(fromPosition), sizeBytes, scratch);
  let index = fromIndex;
  for (let at = 0; at < sizeBytes; index++) {
    const entry = decodeAt(segment, index, bytes, at, fromPosition + at);
    entries.push(entry);
    at += entry.frame.length;
  }
  return sizeBytes;
}

/**
 * Decodes and verifies the entry with `index`, which starts at `at` in `bytes`.
 * @throws MqError LOG_CORRUPTED if a checksum, the index or the position is wrong
 */
export function decodeAt(
  segment: Segment,
  index: number,
  bytes: Buffer,
  at: number,
  position: number,
  checksumOf?: Parameters<typeof readEntry>[1],
): Entry {
  const entry = readEntry(at === 0 ? bytes : bytes.subarray(at), checksumOf);
  if (entry === null || entry.index !== index || entry.position !== position) {
    const what = 'the entry does not match its checksum or its position';
    throw logCorrupted(segment.path, segment.offsetOf(position), index, what);
  }
  return entry;
}

/** Store timestamp of the entry at `index`, from its header on disk. */
export function storeTimestampOnDisk(segment: Segment, index: number): number {
  const offset = segment.offsetOf(segment.positionOf(index));
  assert(segment.file !== null, 'entries that left memory are in an open file');
  const header = readEntryHeader(segment.file.readSync(offset, ENTRY_HEADER_SIZE_BYTES));
  if (header === null || header.index !== index) {
    throw logCorrupted(segment.path, offset, index, 'the entry header is damaged');
  }
  return header.storeTimestampMs;
}

/**
 * The record at `position` as a view of its entry's frame.
 * @throws MqError LOG_CORRUPTED when the entry has no such record
 */
export function recordOf(entry: Entry, position: number, sizeBytes: number): Buffer {
  const at = position - entry.position;
  if (at < ENTRY_HEADER_SIZE_BYTES || at + sizeBytes > entry.frame.length) {
    throw new MqError(
      'LOG_CORRUPTED',
      `no record of ${sizeBytes} bytes exists at position ${position}: entry ` +
        `${entry.index} spans positions ${entry.position} to ` +
        `${entry.position + entry.frame.length}. The index that supplied this position is ` +
        'damaged; delete the derived files and restart to rebuild them from the log.',
    );
  }
  return entry.frame.subarray(at, at + sizeBytes);
}
