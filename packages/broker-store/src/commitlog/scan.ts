import { MqError, type DiskFile } from '@raftmq/base';
import {
  ENTRY_HEADER_SIZE_BYTES,
  readEntry,
  readEntryHeader,
  REBUILD_ADVICE,
  type Entry,
  type EntryHeader,
} from '@raftmq/raft';
import { fileOffsetOf, SEGMENT_HEAD_SIZE_BYTES, type SegmentOrigin } from './segment-head.js';

const CHUNK_SIZE_BYTES = 4 * 1024 * 1024;
/** The magic number that starts every entry: 0x524d5145, big-endian. */
const ENTRY_MAGIC_BYTES = Buffer.from('RMQE', 'latin1');

type ScanStart = Pick<SegmentOrigin, 'start' | 'firstIndex' | 'prevTerm'>;

/** Where a scan ended. */
export interface ScanEnd {
  /** Position after the last valid entry. */
  readonly end: number;
  readonly nextIndex: number;
  /** Whether the file ends exactly there. */
  readonly atFileEnd: boolean;
}

/**
 * Reads a segment's entries in order and verifies their checksums. Stops at the first entry that is
 * corrupted, incomplete or out of sequence.
 * @param visit called for each valid entry; its frame is valid only during the call
 * @param segmentStart the start of the segment, if `origin` is a later point in it
 * @throws MqError VERSION_UNSUPPORTED if a newer version wrote an entry
 */
export async function scanEntries(
  file: Pick<DiskFile, 'read'>,
  origin: ScanStart,
  visit: (entry: Entry) => void,
  segmentStart = origin.start,
): Promise<ScanEnd> {
  let chunk: Buffer | undefined;
  const read = async (offset: number, lengthBytes: number): Promise<Buffer> =>
    (chunk = await file.read(offset + origin.start - segmentStart, lengthBytes, chunk));
  const steps = scanInSteps({ read }, origin, visit);
  for (;;) {
    const step = await steps.next();
    if (step.done === true) return step.value;
  }
}

/** Like {@link scanEntries}, but yields between reads of a few MiB, and the frames stay valid. */
export async function* scanInSteps(
  file: Pick<DiskFile, 'read'>,
  origin: ScanStart,
  visit: (entry: Entry) => void,
): AsyncGenerator<void, ScanEnd, void> {
  let position = origin.start;
  let index = origin.firstIndex;
  let term = origin.prevTerm;
  let lengthBytes = CHUNK_SIZE_BYTES;
  for (;;) {
    const chunk = await file.read(fileOffsetOf(origin.start, position), lengthBytes);
    if (chunk.length === 0) return { end: position, nextIndex: index, atFileEnd: true };
    let at = 0;
    let wantedBytes = ENTRY_HEADER_SIZE_BYTES;
    while (chunk.length - at >= ENTRY_HEADER_SIZE_BYTES) {
      const header = readEntryHeader(chunk, at);
      if (header === null) return { end: position, nextIndex: index, atFileEnd: false };
      wantedBytes = header.sizeBytes;
      if (chunk.length - at < wantedBytes) break;
      const entry = readEntry(chunk.subarray(at, at + wantedBytes));
      if (
        entry === null ||
        entry.index !== index ||
        entry.position !== position ||
        entry.term < term
      ) {
        return { end: position, nextIndex: index, atFileEnd: false };
      }
      visit(entry);
      at += wantedBytes;
      position += wantedBytes;
      term = entry.term;
      index++;
      wantedBytes = ENTRY_HEADER_SIZE_BYTES;
    }
    const atEnd = chunk.length < lengthBytes;
    if (atEnd) return { end: position, nextIndex: index, atFileEnd: at === chunk.length };
    lengthBytes = Math.max(CHUNK_SIZE_BYTES, wantedBytes);
    yield;
  }
}

/**
 * Finds the first entry header at or after `fromPosition` that is valid, contains its own position,
 * and passes `accepts`.
 * @throws MqError VERSION_UNSUPPORTED if a newer version wrote a header
 */
export async function findEntryHeader(
  file: Pick<DiskFile, 'read' | 'sizeBytes'>,
  start: number,
  fromPosition: number,
  accepts: (header: EntryHeader) => boolean = () => true,
): Promise<EntryHeader | null> {
  const sizeBytes = file.sizeBytes();
  let offset = Math.max(SEGMENT_HEAD_SIZE_BYTES, fileOffsetOf(start, fromPosition));
  while (offset + ENTRY_HEADER_SIZE_BYTES <= sizeBytes) {
    const chunk = await file.read(offset, CHUNK_SIZE_BYTES);
    let at = chunk.indexOf(ENTRY_MAGIC_BYTES);
    while (at >= 0 && at + ENTRY_HEADER_SIZE_BYTES <= chunk.length) {
      const header = readEntryHeader(chunk, at);
      const position = start + offset + at - SEGMENT_HEAD_SIZE_BYTES;
      if (header?.position === position && accepts(header)) return header;
      at = chunk.indexOf(ENTRY_MAGIC_BYTES, at + 1);
    }
    if (chunk.length < CHUNK_SIZE_BYTES) return null;
    offset += chunk.length - (ENTRY_HEADER_SIZE_BYTES - 1);
  }
  return null;
}

/** Creates the error for a corrupted log, with the file, the byte offset, the entry and the fix. */
export function logCorrupted(
  path: string,
  fileOffset: number,
  index: number,
  what: string,
): MqError {
  return new MqError(
    'LOG_CORRUPTED',
    `${path}: ${what} (byte ${fileOffset} of the file, entry index ${index}). The file ` +
      `was not changed. ${REBUILD_ADVICE}`,
  );
}
