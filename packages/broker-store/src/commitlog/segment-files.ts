import { MqError, type Disk, type DiskFile, type Logger } from '@raftmq/base';
import {
  membershipAfter,
  readEntryHeader,
  ENTRY_HEADER_SIZE_BYTES,
  REBUILD_ADVICE,
  type EntryId,
  type Membership,
} from '@raftmq/raft';
import { type BlockCache } from './position-index.js';
import { readOrZeros } from './media-errors.js';
import { quarantinePath } from './quarantine.js';
import { logCorrupted, scanEntries } from './scan.js';
import {
  decodeSegmentHeader,
  encodeHeaderCopy,
  encodeSegmentHeader,
  FIRST_ORIGIN,
  HEADER_COPY_OFFSET,
  headerOf,
  SEGMENT_HEAD_SIZE_BYTES,
  type DurableMark,
  type SegmentOrigin,
  validMarks,
} from './segment-head.js';

/** What lets a replica open a log that lacks entries. */
export interface PeerRecovery {
  /**
   * Whether other replicas can supply what a log with this membership lacks.
   * @param hasLostEnd whether entries that were durable are missing at the end of the log
   */
  readonly hasPeers: (membership: Membership | null, hasLostEnd: boolean) => boolean;
  /** Whether the log may be opened with holes although it has no other copy (R41). Default: false. */
  readonly mayAwaitOperator?: boolean;
  /**
   * Called and awaited before entries are truncated that this replica may have acknowledged (R40).
   * @param last the last entry that it can have lost; null if that is unknown
   */
  readonly tailLost: (last: EntryId | null) => Promise<void>;
  /** Takes the place of `tailLost` if the log has no other copy. */
  readonly lastWriteLost?: () => Promise<void>;
}

export interface RecoveryOptions {
  /** If omitted, the log has no other copy, and damage that a crash cannot explain is an error. */
  readonly peers?: PeerRecovery | undefined;
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
  readonly blocks: BlockCache;
  /** True for SYNC_FLUSH; stored in the durable marks that recovery writes. */
  readonly strict: boolean;
  /** If true, an empty directory is an error. */
  readonly mustExist: boolean;
}

/** A segment file with its decoded head. */
export interface FoundSegment {
  readonly path: string;
  readonly file: DiskFile;
  readonly origin: SegmentOrigin;
  /** The valid durable marks, the newest first. */
  readonly marks: readonly DurableMark[];
}

/**
 * Lists the segment file names, ascending. Deletes leftover sidecars and moves unknown files to
 * `quarantine/`.
 * @throws MqError LOG_CORRUPTED if the oldest segment is missing and retention did not delete it
 */
export async function listSegmentFiles({
  disk,
  directory,
  logger,
}: RecoveryOptions): Promise<string[]> {
  const names = await disk.list(directory);
  const segments = names.filter((name) => /^\d{20}$/.test(name));
  let changed = false;
  for (const name of names) {
    const path = `${directory}/${name}`;
    const sidecarOf = /^(\d{20})\.idx$/.exec(name)?.[1];
    if (segments.includes(name) || name === 'quarantine') continue;
    if (sidecarOf !== undefined && segments.includes(sidecarOf)) continue;
    if (sidecarOf !== undefined && sidecarOf < (segments[0] ?? '')) {
      throw new MqError(
        'LOG_CORRUPTED',
        `${directory}/${sidecarOf} is missing, and retention has not deleted it. If it was ` +
          `moved, put it back. ${REBUILD_ADVICE} The only replica can also continue without the ` +
          `messages of that file: delete ${name} too, start it, and accept the loss as "raftmq doctor" advises.`,
      );
    }
    changed = true;
    if (sidecarOf !== undefined || /^\d{20}\.idx\.tmp$/.test(name)) {
      await disk.unlink(path);
      continue;
    }
    const to = await quarantinePath(disk, directory, name);
    await disk.rename(path, to);
    await disk.syncDirectory(`${directory}/quarantine`);
    logger.warn(
      { file: path, movedTo: to },
      'unknown file in the commit log directory moved to quarantine',
    );
  }
  if (changed) await disk.syncDirectory(directory);
  return segments;
}

/**
 * Opens all segment files and reads their heads. Deletes a last segment that is incomplete, and
 * rebuilds a damaged header from its copy, or from the previous segment.
 */
export async function openSegments(
  options: RecoveryOptions,
  names: readonly string[],
): Promise<FoundSegment[]> {
  const { disk, directory } = options;
  const found: FoundSegment[] = [];
  try {
    for (const [i, name] of names.entries()) {
      const path = `${directory}/${name}`;
      const file = await disk.open(path, { create: false });
      const head = await readOrZeros(file, 0, SEGMENT_HEAD_SIZE_BYTES);
      const origin = decodeSegmentHeader(head);
      const marks = validMarks(head);
      if (origin === 'newer') {
        await file.close();
        throw new MqError(
          'VERSION_UNSUPPORTED',
          `${path} was written by a newer version of RaftMQ; start that version`,
        );
      }
      const isOwn = origin?.start === Number(name);
      if (
        (!isOwn || marks.length === 0) &&
        i === names.length - 1 &&
        file.sizeBytes() <= SEGMENT_HEAD_SIZE_BYTES &&
        mayBeUnfinished(name, found.at(-1))
      ) {
        // A crash between creating the file and syncing its header. It cannot contain entries.
        await file.close();
        await disk.unlink(path);
        await disk.syncDirectory(directory);
        options.logger.info({ file: path }, 'unfinished new commit log segment removed');
        continue;
      }
      try {
        const own = isOwn
          ? origin
          : await rebuildHeader(options, file, head, Number(name), found.at(-1));
        if (own === null) throw headerDamaged(path, origin);
        // The sync that created the file may have failed, and then no entry was written.
        const isEmpty = file.sizeBytes() <= SEGMENT_HEAD_SIZE_BYTES;
        if (isEmpty && headerOf(head.subarray(HEADER_COPY_OFFSET), own.start) === null)
          await file.write([encodeHeaderCopy(own)], HEADER_COPY_OFFSET);
        const rebuilt = isOwn ? head : await readOrZeros(file, 0, SEGMENT_HEAD_SIZE_BYTES);
        found.push({ path, file, origin: own, marks: validMarks(rebuilt) });
      } catch (error) {
        await file.close();
        throw error;
      }
    }
  } catch (error) {
    for (const { file } of found) await file.close().catch(() => undefined);
    throw error;
  }
  return found;
}

/** Whether a crash during the creation of segment `name` explains its invalid header. */
function mayBeUnfinished(name: string, before: FoundSegment | undefined): boolean {
  if (before === undefined) return Number(name) === 0;
  const end = before.origin.start + before.file.sizeBytes() - SEGMENT_HEAD_SIZE_BYTES;
  return before.marks[0]?.followed === false && Number(name) === end;
}

/**
 * Writes the header of the segment at `start` again.
 * @returns null if neither its copy nor the log before it can provide the header
 */
async function rebuildHeader(
  { logger, peers }: RecoveryOptions,
  file: DiskFile,
  head: Buffer,
  start: number,
  before: FoundSegment | undefined,
): Promise<SegmentOrigin | null> {
  const copy = headerOf(head.subarray(HEADER_COPY_OFFSET), start);
  let origin = copy ?? before?.origin ?? FIRST_ORIGIN;
  if (copy === null && before !== undefined)
    await scanEntries(before.file, origin, (entry) => {
      origin = {
        start: entry.position + entry.frame.length,
        firstIndex: entry.index + 1,
        prevTerm: entry.term,
        prevStoreTimestampMs: entry.storeTimestampMs,
        prevMembership: membershipAfter(origin.prevMembership, entry),
      };
    });
  const first = readEntryHeader(
    await readOrZeros(file, SEGMENT_HEAD_SIZE_BYTES, ENTRY_HEADER_SIZE_BYTES),
  );
  if (origin.start !== start) return null;
  if (first !== null && first.position !== start) {
    if (peers?.hasPeers(origin.prevMembership, false) !== true) return null;
    // A misdirected write has reached the first entry, so the marks are those of another segment.
    await file.write([Buffer.alloc(SEGMENT_HEAD_SIZE_BYTES)], 0);
    await file.sync();
  }
  await file.write([encodeSegmentHeader(origin)], 0);
  await file.sync();
  logger.warn({ file: file.path }, 'damaged header of a commit log segment rebuilt');
  return origin;
}

function headerDamaged(path: string, origin: SegmentOrigin | null): MqError {
  if (origin === null) return logCorrupted(path, 0, 0, 'the segment header is damaged');
  const what = `the header has start position ${origin.start}, which differs from the file name`;
  return logCorrupted(path, 8, origin.firstIndex, what);
}
