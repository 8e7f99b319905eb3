import { createHash } from 'node:crypto';
import { isMqError } from '@raftmq/base';
import { matchesPart, PARTS } from '../archive/part.js';
import { type ArchiveFileInfo } from '../archive/ports.js';
import { scanEntries } from '../commitlog/scan.js';
import {
  decodeSegmentHeader,
  fileOffsetOf,
  SEGMENT_HEAD_SIZE_BYTES,
  type SegmentOrigin,
} from '../commitlog/segment-head.js';
import { checkSnapshotFormat } from '../install/stored-format.js';
import { readBlocks } from '../install/snapshot-file.js';
import { listedFiles } from './archive-copies.js';
import { type BackupFile, type BackupStore } from './backup-store.js';
import {
  copyPathOf,
  damaged,
  logDirectoryOf,
  startOf,
  stateFileOf,
  withPart,
  type BackupManifest,
  type SegmentFile,
} from './manifest.js';

const CHUNK_SIZE_BYTES = 4 * 1024 ** 2;

/** A CommitLog segment, limited to the part that belongs to the backup. */
export interface BackupSegment extends SegmentFile {
  readonly path: string;
  readonly origin: SegmentOrigin;
}

/**
 * Reads the header of a segment.
 * @throws MqError BACKUP_DAMAGED if the file is missing or too short
 */
export function openSegment(
  store: BackupStore,
  directory: string,
  { name, end }: SegmentFile,
): Promise<BackupSegment> {
  const path = `${logDirectoryOf(directory)}/${name}`;
  return withPart(store, path, async (file) => {
    const origin = decodeSegmentHeader(await file.read(0, SEGMENT_HEAD_SIZE_BYTES));
    if (origin === null || origin === 'newer' || origin.start !== startOf(name))
      throw damaged(path, 'the header of the file is damaged');
    const fileEnd = origin.start + file.sizeBytes() - SEGMENT_HEAD_SIZE_BYTES;
    if (fileEnd < end)
      throw damaged(path, `the file ends at position ${fileEnd}, and the backup needs ${end}`);
    return { path, name, origin, end };
  });
}

/**
 * Lists the segments, oldest first.
 * @throws MqError BACKUP_DAMAGED if a segment is missing or does not belong to the log
 */
async function segmentsOf(
  store: BackupStore,
  directory: string,
  { endPosition, fromPosition, segments: files }: BackupManifest,
): Promise<readonly BackupSegment[]> {
  const segments: BackupSegment[] = [];
  for (const file of files) segments.push(await openSegment(store, directory, file));
  if ((segments[0]?.origin.start ?? endPosition) <= fromPosition) return segments;
  throw damaged(
    logDirectoryOf(directory),
    `the file with position ${fromPosition} of the log is missing`,
  );
}

/**
 * Reads the whole backup and verifies all checksums, and that the files agree with the manifest.
 * @throws MqError BACKUP_DAMAGED naming the file and the position in it; VERSION_UNSUPPORTED
 */
export async function checkBackup(
  store: BackupStore,
  directory: string,
  manifest: BackupManifest,
  progress: (readBytes: number) => void = () => undefined,
): Promise<readonly BackupSegment[]> {
  await checkState(store, directory, manifest);
  await withPart(store, stateFileOf(directory, manifest), async (file) => {
    try {
      await checkSnapshotFormat(`the backup ${directory}`, file);
      await checkContents(file, manifest);
    } catch (error) {
      const isInvalid = isMqError(error) && error.code === 'BAD_REQUEST';
      throw isInvalid ? damaged(file.path, error.message) : error;
    }
  });
  const segments = await segmentsOf(store, directory, manifest);
  let { index: lastIndex, term: lastTerm } = manifest;
  let end = manifest.endPosition;
  for (const segment of segments) {
    const { path, origin } = segment;
    await withPart(store, path, async (file) => {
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
    });
  }
  if (lastIndex !== manifest.index || lastTerm !== manifest.term)
    throw damaged(
      logDirectoryOf(directory),
      `the log ends with entry ${lastIndex} of term ${lastTerm}, the backup with ${manifest.index} of ${manifest.term}`,
    );
  await checkArchive(store, directory, manifest, progress);
  return segments;
}

/** @throws MqError BACKUP_DAMAGED */
async function checkArchive(
  store: BackupStore,
  directory: string,
  { archive }: BackupManifest,
  progress: (readBytes: number) => void,
): Promise<void> {
  for (const copy of archive)
    for (const part of PARTS)
      await withPart(store, copyPathOf(directory, copy, part), async (file) => {
        const read = (at: number, sizeBytes: number): Promise<Buffer> =>
          file.read(at, sizeBytes).finally(() => progress(sizeBytes));
        const hasSize = file.sizeBytes() === copy[part].sizeBytes;
        if (!hasSize || !(await matchesPart(copy[part], read, CHUNK_SIZE_BYTES)))
          throw damaged(file.path, 'the file does not match the checksum in the manifest');
      });
}

/**
 * Decodes all blocks of the state. The manifest decides which files a restore writes, and the state
 * which files the broker reads, so both must list the same.
 * @throws MqError BACKUP_DAMAGED, BAD_REQUEST
 */
async function checkContents(state: BackupFile, manifest: BackupManifest): Promise<void> {
  const { path } = state;
  const files: ArchiveFileInfo[] = [];
  let isFirst = true;
  let rowCount = 0;
  for await (const block of readBlocks(state)) {
    if ((block.kind === 'head') !== isFirst) throw damaged(path, 'its blocks are out of order');
    isFirst = false;
    if (block.kind === 'rows') {
      rowCount += block.rows.length;
      files.push(...listedFiles(block.rows, path));
    } else if (block.kind === 'end') {
      if (block.rowCount !== rowCount)
        throw damaged(path, `it has ${rowCount} rows instead of ${block.rowCount}`);
    } else if (block.head.appliedIndex !== manifest.index || block.head.at.term !== manifest.term)
      throw damaged(path, 'it ends with another entry than the manifest');
  }
  files.sort((a, b) => a.fromPosition - b.fromPosition);
  const listed = manifest.archive.map(({ copies: _copies, ...file }) => file);
  const isUnique = new Set(files.map(({ name }) => name)).size === files.length;
  if (!isUnique || JSON.stringify(files) !== JSON.stringify(listed))
    throw damaged(path, 'it lists other archive files than the manifest');
}

/** @throws MqError BACKUP_DAMAGED */
async function checkState(
  store: BackupStore,
  directory: string,
  manifest: BackupManifest,
): Promise<void> {
  const path = stateFileOf(directory, manifest);
  const hash = createHash('sha256');
  await withPart(store, path, async (file) => {
    for (let at = 0; at < file.sizeBytes(); at += CHUNK_SIZE_BYTES)
      hash.update(await file.read(at, CHUNK_SIZE_BYTES));
  });
  if (hash.digest('hex') !== manifest.stateSha256)
    throw damaged(path, 'the file does not match the checksum in the manifest');
}
