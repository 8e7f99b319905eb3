import { createHash } from 'node:crypto';
import { type Disk, type DiskFile } from '@raftmq/base';
import { scanEntries } from '../commitlog/scan.js';
import {
  decodeSegmentHeader,
  fileOffsetOf,
  SEGMENT_HEAD_SIZE_BYTES,
  type SegmentOrigin,
} from '../commitlog/segment-head.js';
import { damaged, logDirectoryOf, stateFileOf, type BackupManifest } from './manifest.js';

const CHUNK_SIZE_BYTES = 4 * 1024 ** 2;

/** A CommitLog segment, limited to the part that belongs to the backup. */
export interface BackupSegment {
  readonly path: string;
  readonly name: string;
  readonly origin: SegmentOrigin;
  /** Position after the last entry that belongs to the backup. */
  readonly end: number;
}

/**
 * Lists the segments, oldest first.
 * @throws MqError BACKUP_DAMAGED if a segment is missing or does not belong to the log
 */
async function segmentsOf(
  disk: Disk,
  directory: string,
  { endPosition, fromPosition }: BackupManifest,
): Promise<readonly BackupSegment[]> {
  const logDirectory = logDirectoryOf(directory);
  const names = (await disk.list(logDirectory)).filter((name) => /^\d{20}$/.test(name));
  const segments: BackupSegment[] = [];
  for (const name of names.filter((one) => Number(one) < endPosition)) {
    const path = `${logDirectory}/${name}`;
    const { head, sizeBytes } = await headOf(disk, path);
    const origin = decodeSegmentHeader(head);
    if (origin === null || origin === 'newer' || origin.start !== Number(name))
      throw damaged(path, 'the header of the file is damaged');
    const before = segments.at(-1);
    if (before !== undefined && before.end !== origin.start)
      throw damaged(
        before.path,
        `the file ends at position ${before.end}, and the next one begins at ${origin.start}`,
      );
    const end = origin.start + sizeBytes - SEGMENT_HEAD_SIZE_BYTES;
    segments.push({ path, name, origin, end: Math.min(end, endPosition) });
  }
  if (segments.length === 0 ? fromPosition < endPosition : segments[0]!.origin.start > fromPosition)
    throw damaged(logDirectory, `the file with position ${fromPosition} of the log is missing`);
  const last = segments.at(-1);
  if (last !== undefined && last.end < endPosition)
    throw damaged(
      last.path,
      `the log ends at position ${last.end}, and the backup needs ${endPosition}`,
    );
  return segments;
}

async function headOf(
  disk: Disk,
  path: string,
): Promise<{ readonly head: Buffer; readonly sizeBytes: number }> {
  const file = await disk.open(path, { create: false });
  try {
    return { head: await file.read(0, SEGMENT_HEAD_SIZE_BYTES), sizeBytes: file.sizeBytes() };
  } finally {
    await file.close();
  }
}

/**
 * Reads the whole backup and verifies all checksums.
 * @throws MqError BACKUP_DAMAGED naming the file and the position in it
 */
export async function checkBackup(
  disk: Disk,
  directory: string,
  manifest: BackupManifest,
  progress: (readBytes: number) => void = () => undefined,
): Promise<readonly BackupSegment[]> {
  await checkState(disk, directory, manifest);
  const segments = await segmentsOf(disk, directory, manifest);
  let { index: lastIndex, term: lastTerm } = manifest;
  let end = manifest.endPosition;
  for (const segment of segments) {
    const { path, origin } = segment;
    const file = await disk.open(path, { create: false });
    try {
      const scanned = await scanEntries(file, origin, (entry) => {
        const entryEnd = entry.position + entry.frame.length;
        if (entryEnd > segment.end) return;
        [lastIndex, lastTerm, end] = [entry.index, entry.term, entryEnd];
        progress(entry.frame.length);
      });
      if (end !== segment.end)
        throw damaged(
          path,
          `entry ${scanned.nextIndex} is damaged, at byte ${fileOffsetOf(origin.start, scanned.end)} of the file`,
        );
    } finally {
      await file.close();
    }
  }
  if (lastIndex !== manifest.index || lastTerm !== manifest.term)
    throw damaged(
      logDirectoryOf(directory),
      `the log ends with entry ${lastIndex} of term ${lastTerm}, the backup with ${manifest.index} of ${manifest.term}`,
    );
  return segments;
}

/** @throws MqError BACKUP_DAMAGED */
async function checkState(disk: Disk, directory: string, manifest: BackupManifest): Promise<void> {
  const path = stateFileOf(directory, manifest.index);
  const hash = createHash('sha256');
  const file = await openPart(disk, path);
  try {
    for (let at = 0; at < file.sizeBytes(); at += CHUNK_SIZE_BYTES)
      hash.update(await file.read(at, CHUNK_SIZE_BYTES));
  } finally {
    await file.close();
  }
  if (hash.digest('hex') !== manifest.stateSha256)
    throw damaged(path, 'the file does not match the checksum in the manifest');
}

async function openPart(disk: Disk, path: string): Promise<DiskFile> {
  if (!(await disk.exists(path))) throw damaged(path, 'the file is missing');
  return disk.open(path, { create: false });
}
