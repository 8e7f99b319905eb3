import { assert, MqError } from '@raftmq/base';
import {
  ENTRY_HEADER_SIZE_BYTES,
  isTombstone,
  readEntry,
  readEntryHeader,
  type Entry,
  type EntryHeader,
} from '@raftmq/raft';
import { isMediaError } from './media-errors.js';
import { type Segment } from './segment.js';

/** One read from disk takes at most this much, unless a single entry is larger. */
const READ_SIZE_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Synchronously reads entries of one segment into `entries`, from `fromIndex` up to `throughIndex`,
 * while they fit in `bytesMax` and are intact. Reads at least one if `entries` is empty.
 * @param scratch may hold the frames of the entries
 * @returns the bytes read; 0 if the next entry does not fit, or is damaged
 * @throws MqError LOG_CORRUPTED if `entries` is empty and the first entry is damaged
 */
export function readRun(
  segment: Segment,
  fromIndex: number,
  throughIndex: number,
  bytesMax: number,
  entries: Entry[],
  scratch?: Buffer,
): number {
  const fromPosition = segment.positionOf(fromIndex);
  if (segment.endOf(fromIndex) - fromPosition > bytesMax && entries.length > 0) return 0;
  const through = lastFitting(segment, fromIndex, throughIndex, bytesMax);
  const sizeBytes = segment.endOf(through) - fromPosition;
  assert(segment.file !== null, 'entries that left memory are in an open file');
  const bytes = readSyncOrEmpty(segment, fromPosition, sizeBytes, scratch);
  // An unreadable page may belong to a later entry.
  if (bytes.length === 0 && through > fromIndex)
    return readRun(segment, fromIndex, fromIndex, bytesMax, entries, scratch);
  let at = 0;
  for (let index = fromIndex; index <= through; index++) {
    const entry = entryAt(bytes, at, index, fromPosition + at);
    if (entry === null && entries.length === 0) throw entryDamaged(segment, index, fromPosition);
    if (entry === null) break;
    entries.push(entry);
    at += entry.frame.length;
  }
  return at;
}

/** Returns the last index of the run from `fromIndex` that fits in `bytesMax`; at least that one. */
export function lastFitting(
  segment: Segment,
  fromIndex: number,
  throughIndex: number,
  bytesMax: number,
): number {
  const through = Math.min(throughIndex, segment.lastIndex);
  const end = segment.positionOf(fromIndex) + Math.min(bytesMax, READ_SIZE_BYTES_MAX);
  let index = fromIndex;
  while (index < through && segment.endOf(index + 1) <= end) index++;
  return index;
}

/** Reads from an open segment. Returns no bytes if the disk cannot read them. */
export function readSyncOrEmpty(
  segment: Segment,
  position: number,
  lengthBytes: number,
  scratch?: Buffer,
): Buffer {
  try {
    return segment.file!.readSync(segment.offsetOf(position), lengthBytes, scratch);
  } catch (error) {
    if (isMediaError(error)) return Buffer.alloc(0);
    throw error;
  }
}

/**
 * Decodes and verifies the entry that starts at `at` in `bytes`.
 * @returns null if a checksum, the index or the position is wrong
 */
export function entryAt(
  bytes: Buffer,
  at: number,
  index: number,
  position: number,
  checksumOf?: Parameters<typeof readEntry>[1],
): Entry | null {
  const entry = readEntry(at === 0 ? bytes : bytes.subarray(at), checksumOf);
  return entry?.index === index && entry.position === position ? entry : null;
}

/** Creates the error for a read of a damaged entry. */
export function entryDamaged(segment: Segment, index: number, position: number): MqError {
  return new MqError(
    'LOG_CORRUPTED',
    `${segment.path}: entry ${index}, at byte ${segment.offsetOf(position)} of the file, is ` +
      'unreadable or does not match its checksum. "raftmq doctor" shows the state of its repair.',
  );
}

/** Reads the header of the entry at `index` from the disk; null if it is damaged. */
export function headerOnDisk(segment: Segment, index: number): EntryHeader | null {
  assert(segment.file !== null, 'entries that left memory are in an open file');
  const bytes = readSyncOrEmpty(segment, segment.positionOf(index), ENTRY_HEADER_SIZE_BYTES);
  const header = readEntryHeader(bytes);
  return header?.index === index ? header : null;
}

/**
 * The record at `position` as a view of its entry's frame; null if the entry is a tombstone.
 * @throws MqError LOG_CORRUPTED when the entry has no such record
 */
export function recordOf(entry: Entry, position: number, sizeBytes: number): Buffer | null {
  if (isTombstone(entry)) return null;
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
