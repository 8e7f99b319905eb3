import {
  errorText,
  MqError,
  type Disk,
  type DiskFile,
  type Logger,
  lockDataDirectory,
} from '@raftmq/base';
import {
  FileHardStateStore,
  readEntry,
  readEntryHeader,
  ENTRY_HEADER_SIZE_BYTES,
} from '@raftmq/raft';
import { matchesPart, partPath, PARTS } from '../archive/part.js';
import { type ArchivePart } from '../archive/ports.js';
import {
  encodeFinishedHead,
  fileOffsetOf,
  SEGMENT_HEAD_SIZE_BYTES,
  segmentFileName,
  type SegmentOrigin,
} from '../commitlog/segment-head.js';
import { withLocations } from './archive-copies.js';
import { type BackupStore } from './backup-store.js';
import { type BackupSegment } from './check-backup.js';
import {
  copyPathOf,
  openPart,
  stateFileOf,
  withPart,
  type ArchiveCopy,
  type BackupManifest,
} from './manifest.js';
import { markRestored, RESTORING } from './restored.js';
import { advance } from './take-backup.js';
import { isLocation } from '../archive/file-info.js';

const COPY_SIZE_BYTES = 8 * 1024 ** 2;
/** A broker keeps each segment open, so the small segments of frequent backups are joined. */
const JOINED_SIZE_BYTES = 128 * 1024 ** 2;
/** A new file system contains this directory, so it does not count as content. */
const LOST_AND_FOUND = 'lost+found';

interface ObjectStore extends Pick<BackupStore, 'write'> {
  /** Exactly this range; null if the object does not exist, or is too short. */
  read(path: string, at: number, sizeBytes: number): Promise<Buffer | null>;
}

export interface RestoreOptions {
  /** Has the data directories. */
  readonly disk: Disk;
  /** Has the backup. */
  readonly store: BackupStore;
  /** The backup directory of one broker group. */
  readonly directory: string;
  readonly manifest: BackupManifest;
  /** As verified by `checkBackup`. */
  readonly segments: readonly BackupSegment[];
  /** The target data directories. Each must be empty, or left by an interrupted restore. */
  readonly dataDirectories: readonly string[];
  /**
   * Where the files that were in S3 go: `s3://BUCKET/PREFIX`, or null for the data directories. With '',
   * they must be intact at their original location: a backup must not decide where the restore writes.
   */
  readonly archiveBucket: string | null;
  /** Has the objects of the archive. Called only if a file goes to S3. */
  readonly openBucket: () => Promise<ObjectStore>;
  /** Consecutive segments are joined up to this size. Default: 128 MiB. */
  readonly segmentSizeBytes?: number;
  readonly logger: Logger;
  /** Counts the bytes of the backup that are restored, once for each data directory. */
  readonly progress: (doneBytes: number) => void;
}

/**
 * Restores a backup into new data directories. Each gets the state as a staged snapshot
 * (`docs/internals/adr/0011-install-snapshot.md`), its archive files, and a log that ends at the
 * snapshot's index. The broker's first start installs the snapshot. The data of files that were in S3
 * goes to the bucket instead, unless an intact object is there already.
 * @throws MqError DATA_DIRECTORY_MISMATCH if a directory is not empty; DISK_FULL;
 *   DATA_DIRECTORY_LOCKED; BACKUP_STORAGE_FAILED
 */
export async function restoreBackup(options: RestoreOptions): Promise<void> {
  const { disk, directory, manifest, dataDirectories, logger } = options;
  for (const one of dataDirectories) await requireEmpty(disk, one);
  await requireSpace(options);
  const relocate = (location: string): string => newLocation(options, location);
  const locks = [];
  try {
    for (const one of dataDirectories) {
      locks.push(await lockDataDirectory(one));
      await begin(disk, one);
    }
    const inBucket = manifest.archive.filter(({ location }) => relocate(location) !== '');
    await restoreObjects(options, inBucket);
    const runs = joined(options);
    for (const run of runs) await copySegments(options, run, run === runs.at(-1));
    for (const file of manifest.archive)
      for (const part of localParts(options, file)) {
        const chunks = contents(options, copyPathOf(directory, file, part));
        await writeFiles(options, partPath('archive', file.name, part), chunks);
      }
    await withPart(options.store, stateFileOf(directory, manifest), (state) =>
      writeFiles(options, 'install/received', withLocations(state, relocate)),
    );
    for (const one of dataDirectories) {
      const votes = new FileHardStateStore({ disk, directory: `${one}/raft`, logger });
      await votes.load();
      await votes.save({ term: manifest.term, votedFor: null });
      await votes.close();
      for (const name of ['archive', 'commitlog', 'install'])
        await disk.syncDirectory(`${one}/${name}`);
      await markRestored(
        disk,
        one,
        manifest,
        inBucket.map(({ location }) => relocate(location)),
      );
    }
  } finally {
    for (const lock of locks) await lock.release();
  }
}

/** Keeps the folder and the name, so that the original prefix gives the original location. */
function newLocation({ archiveBucket }: RestoreOptions, location: string): string {
  if (archiveBucket === null || location === '') return '';
  return archiveBucket === ''
    ? location
    : [archiveBucket, ...location.split('/').slice(-2)].join('/');
}

function localParts(options: RestoreOptions, { location }: ArchiveCopy): readonly ArchivePart[] {
  return newLocation(options, location) === '' ? PARTS : ['index'];
}

/** Writes the objects that are missing or damaged, and reads them back. */
async function restoreObjects(
  options: RestoreOptions,
  files: readonly ArchiveCopy[],
): Promise<void> {
  if (files.length === 0) return;
  const { directory, dataDirectories, progress } = options;
  // The bucket may wrap an error of the bytes that it is given.
  let backupFailure: { readonly error: unknown } | undefined;
  async function* fromBackup(path: string): AsyncGenerator<Buffer> {
    try {
      yield* contents(options, path);
    } catch (error) {
      backupFailure = { error };
      throw error;
    }
  }
  try {
    const bucket = await options.openBucket();
    for (const file of files) {
      const location = newLocation(options, file.location);
      if (!isLocation(location) || !location.split('/').at(-1)!.startsWith(file.name))
        throw new Error(`${location} is not a location of the archive file ${file.name}`);
      for (const part of PARTS) {
        const path = `${location}.${part}`;
        const isStored = (): Promise<boolean> =>
          matchesPart(file[part], (at, size) => bucket.read(path, at, size), COPY_SIZE_BYTES);
        if (await isStored()) continue;
        if (options.archiveBucket === '')
          throw new Error(
            `${path} is missing or damaged, and only --archive-bucket allows an upload`,
          );
        await bucket.write(path, fromBackup(copyPathOf(directory, file, part)));
        if (!(await isStored())) throw new Error(`${path} has a wrong checksum after its upload`);
      }
      progress(file.data.sizeBytes * dataDirectories.length);
    }
  } catch (error) {
    if (backupFailure !== undefined) throw backupFailure.error;
    throw new MqError(
      'BACKUP_STORAGE_FAILED',
      `the ${files.length} archive files that were in S3 cannot be restored there (${errorText(error)}). ` +
        'Set the RAFTMQ_S3_* and AWS_* variables of the brokers, name their archiveBucket or another ' +
        'bucket with --archive-bucket, or restore them to the data directory with --archive-bucket none.',
    );
  }
}

/** Lists what keeps a directory from being restored into. An interrupted restore does not. */
export async function dataIn(disk: Disk, dataDirectory: string): Promise<readonly string[]> {
  const names = (await disk.list(dataDirectory)).filter((name) => name !== LOST_AND_FOUND);
  return names.includes(RESTORING) ? [] : names;
}

async function requireEmpty(disk: Disk, dataDirectory: string): Promise<void> {
  const names = await dataIn(disk, dataDirectory);
  if (names.length === 0) return;
  throw new MqError(
    'DATA_DIRECTORY_MISMATCH',
    `${dataDirectory} is not empty (it contains ${names.slice(0, 3).join(', ')}). A ` +
      'backup is restored only into empty data directories; move the contents away first.',
  );
}

async function requireSpace(options: RestoreOptions): Promise<void> {
  const { disk, directory, manifest, store, segments, dataDirectories } = options;
  // The state exists twice while the snapshot is installed.
  let neededBytes =
    2 * (await withPart(store, stateFileOf(directory, manifest), (file) => file.sizeBytes()));
  for (const { origin, end } of segments) neededBytes += end - origin.start;
  for (const file of manifest.archive)
    for (const part of localParts(options, file)) neededBytes += file[part].sizeBytes;
  const onSameDisk = new Map<number, number>();
  for (const one of dataDirectories) {
    await disk.makeDirectory(one);
    const { freeBytes, totalBytes } = await disk.usage(one);
    const allBytes = (onSameDisk.get(totalBytes) ?? 0) + neededBytes;
    onSameDisk.set(totalBytes, allBytes);
    if (allBytes > freeBytes)
      throw new MqError(
        'DISK_FULL',
        `the disk of ${one} has ${freeBytes} free bytes, and the backup needs ${allBytes} there`,
      );
  }
}

/** Marks the directory as being restored, which blocks startup, and clears an earlier attempt. */
async function begin(disk: Disk, dataDirectory: string): Promise<void> {
  await (await disk.open(`${dataDirectory}/${RESTORING}`, { create: true })).close();
  await disk.syncDirectory(dataDirectory);
  for (const name of ['archive', 'commitlog', 'install', 'raft']) {
    await disk.removeDirectory(`${dataDirectory}/${name}`);
    await disk.makeDirectory(`${dataDirectory}/${name}`);
  }
}

function joined({
  segments,
  segmentSizeBytes = JOINED_SIZE_BYTES,
}: RestoreOptions): BackupSegment[][] {
  const runs: BackupSegment[][] = [];
  for (const segment of segments) {
    const run = runs.at(-1);
    if (run !== undefined && segment.end - run[0]!.origin.start <= segmentSizeBytes)
      run.push(segment);
    else runs.push([segment]);
  }
  return runs;
}

/** Writes consecutive segments as one, with a new durable mark. */
async function copySegments(
  options: RestoreOptions,
  run: readonly BackupSegment[],
  isLast: boolean,
): Promise<void> {
  const origin = await restoredOrigin(options, run[0]!);
  const { end } = run.at(-1)!;
  const head = encodeFinishedHead(origin, end, { strict: true, followed: !isLast });
  async function* chunks(): AsyncGenerator<Buffer> {
    yield head;
    for (const {
      path,
      origin: { start },
      end,
    } of run)
      yield* contents(
        options,
        path,
        fileOffsetOf(start, Math.max(start, origin.start)),
        fileOffsetOf(start, end),
      );
  }
  return writeFiles(options, `commitlog/${segmentFileName(origin.start)}`, chunks());
}

/**
 * A replica that replayed the log from entry 1 would get the original locations. If those change, the
 * log therefore starts at entry 2, and such a replica installs a snapshot. Entry 1 has no message.
 */
async function restoredOrigin(
  options: RestoreOptions,
  { path, origin }: BackupSegment,
): Promise<SegmentOrigin> {
  const isMoved = ({ location }: ArchiveCopy): boolean =>
    newLocation(options, location) !== location;
  if (origin.firstIndex > 1 || !options.manifest.archive.some(isMoved)) return origin;
  return withPart(options.store, path, async (file) => {
    const header = await file.read(SEGMENT_HEAD_SIZE_BYTES, ENTRY_HEADER_SIZE_BYTES);
    const frame = await file.read(SEGMENT_HEAD_SIZE_BYTES, readEntryHeader(header, 0)!.sizeBytes);
    return advance(origin, readEntry(frame)!);
  });
}

/** Yields a range of a backup file, and reads one chunk ahead. */
async function* contents(
  { store }: RestoreOptions,
  path: string,
  fromOffset = 0,
  toOffset?: number,
): AsyncGenerator<Buffer> {
  const file = await openPart(store, path);
  const endOffset = toOffset ?? file.sizeBytes();
  const read = (at: number): Promise<Buffer> =>
    file.read(at, Math.min(COPY_SIZE_BYTES, endOffset - at));
  let next = read(fromOffset);
  try {
    for (let at = fromOffset; at < endOffset;) {
      const bytes = await next;
      if (bytes.length === 0)
        throw new MqError('BACKUP_DAMAGED', `${path} was truncated during the restore`);
      at += bytes.length;
      next = read(at);
      next.catch(() => undefined);
      yield bytes;
    }
  } finally {
    await Promise.allSettled([next]);
    await file.close();
  }
}

/** Durably writes the same file into all data directories. */
async function writeFiles(
  { disk, dataDirectories, progress }: RestoreOptions,
  name: string,
  chunks: AsyncIterable<Buffer>,
): Promise<void> {
  const files: DiskFile[] = [];
  try {
    for (const one of dataDirectories)
      files.push(await disk.open(`${one}/${name}`, { create: true }));
    for await (const bytes of chunks) {
      await Promise.all(files.map((file) => file.write([bytes], file.sizeBytes())));
      progress(bytes.length * files.length);
    }
    await Promise.all(files.map((file) => file.sync()));
  } finally {
    for (const file of files) await file.close();
  }
}
