/*
 * Online, incremental backup of a broker group: a snapshot of the state, its archive files, and the
 * CommitLog up to the same entry (`docs/internals/formats/backup.md`). check-backup.ts verifies a backup,
 * restore-backup.ts restores it, backup-topic.ts reads a single topic from it, and retention.ts
 * deletes old generations.
 *
 * Invariants: a generation is consistent as of one committed entry. A run only adds files, whose
 * names contain its generation, and writes the manifest last. An interrupted run therefore leaves
 * all earlier generations valid.
 *
 * Called by `raftmq backup` and `raftmq restore`.
 */

import { createHash } from 'node:crypto';
import { isMqError, MqError, type Clock } from '@raftmq/base';
import { membershipAfter, readEntry, type Entry } from '@raftmq/raft';
import { type ArchiveFileInfo } from '../archive/ports.js';
import { scanEntries } from '../commitlog/scan.js';
import {
  encodeSegmentHeader,
  SEGMENT_HEAD_SIZE_BYTES,
  segmentFileName,
  type SegmentOrigin,
} from '../commitlog/segment-head.js';
import { decodeBlock, type StateHead } from '../install/state-blocks.js';
import { copyArchive, listedFiles, type ArchiveSource } from './archive-copies.js';
import { type BackupStore } from './backup-store.js';
import { openSegment } from './check-backup.js';
import { History } from './history.js';
import {
  archiveDirectoryOf,
  listGenerations,
  logDirectoryOf,
  pathsOf,
  startOf,
  stateFileOf,
  withPart,
  writeManifest,
  type BackupManifest,
  type SegmentFile,
} from './manifest.js';

const SEGMENT_SIZE_BYTES = 256 * 1024 ** 2;
/** Each round takes a new snapshot, and reuses the files that the earlier rounds have copied. */
const ROUNDS_MAX = 5;

/** A replica that a backup is taken from. */
export interface CopiedReplica extends ArchiveSource {
  /** Yields the blocks of a snapshot that includes at least entry `throughIndex`. */
  state(throughIndex: number): AsyncIterable<Buffer>;
  /** Returns contiguous whole entries after the given entry; null if the log lacks that entry. */
  entries(afterIndex: number, afterTerm: number, throughIndex: number): Promise<Buffer | null>;
}

export interface TakeBackupOptions {
  readonly store: BackupStore;
  /** The backup directory of this broker group. Created if missing. */
  readonly directory: string;
  readonly clock: Pick<Clock, 'wallMs'>;
  readonly from: CopiedReplica;
  readonly about: Pick<
    BackupManifest,
    'generation' | 'cluster' | 'group' | 'nodeId' | 'raftmqVersion'
  >;
  /** The group's commit index. The backup includes at least this entry. */
  readonly committedIndex: number;
  /** Shares no file with an earlier generation. */
  readonly isFull?: boolean;
  /** A killed run loses its unfinished segment. Default: 256 MiB. */
  readonly segmentSizeBytes?: number;
  /**
   * Called as data arrives.
   * @param fraction how much has been fetched of the missing log, and then of the archive, up to 1
   */
  readonly progress: (newBytes: number, fraction: number) => void;
}

/** Stored segments, and the origin of the segment that continues them. */
interface Log {
  readonly segments: SegmentFile[];
  next: SegmentOrigin;
}

/**
 * Adds a generation: first a snapshot of the state, then the log up to the snapshot's entry, then
 * the archive files that the snapshot lists. What an earlier or interrupted backup has stored in the
 * directory is not fetched again.
 * @throws MqError DATA_DIRECTORY_MISMATCH if the directory holds another group, or another history
 *   of this group
 */
export async function takeBackup(options: TakeBackupOptions): Promise<BackupManifest> {
  const { store, directory, about } = options;
  const earlier = (await listGenerations(store, directory)).flatMap((one) => one.manifest ?? []);
  const last = earlier.at(-1);
  if (last !== undefined && (last.group !== about.group || last.cluster !== about.cluster))
    throw new MqError(
      'DATA_DIRECTORY_MISMATCH',
      `${directory} is a backup of group "${last.group}" in cluster "${last.cluster}": choose another folder`,
    );
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const manifest = await takeGeneration(options, earlier);
    if (manifest !== null) return manifest;
  }
  throw new MqError(
    'HA_NOT_AVAILABLE',
    `in each of ${ROUNDS_MAX} attempts, the replica deleted files before they were copied: run the command again, with a higher --rate if you set one`,
  );
}

/** @returns null if the replica no longer has a file that its snapshot needs */
async function takeGeneration(
  options: TakeBackupOptions,
  earlier: readonly BackupManifest[],
): Promise<BackupManifest | null> {
  const { store, directory, about } = options;
  const { head, stateSha256, files, history } = await takeState(options, earlier.at(-1));
  if (head.base.endPosition > (files.at(-1)?.endPosition ?? Infinity)) return null;
  const log = await reusableLog(options, earlier, head);
  await takeLog(options, log, head);
  if (log.next.firstIndex <= head.appliedIndex) return null;
  const archive = await copyArchive(options, files, earlier);
  if (archive === null) return null;
  const segments = log.segments.filter(({ end }) => end > head.base.endPosition);
  const paths = new Set<string>();
  for (const parent of [directory, logDirectoryOf(directory), archiveDirectoryOf(directory)])
    for (const name of await store.list(parent)) paths.add(`${parent}/${name}`);
  // A listing can lag behind a write.
  for (const path of pathsOf(directory, { ...about, segments, archive })) {
    if (paths.has(path)) continue;
    const file = await store.open(path);
    if (file === null)
      throw new MqError(
        'PRECONDITION_FAILED',
        `files in ${directory} were deleted during the backup: run one backup at a time`,
      );
    await file.close();
  }
  return writeManifest(store, directory, {
    ...about,
    takenAtMs: options.clock.wallMs(),
    index: head.appliedIndex,
    term: head.at.term,
    storeTimestampMs: head.at.storeTimestampMs,
    fromPosition: head.base.endPosition,
    endPosition: log.next.start,
    stateSha256,
    historyId: history.idAt(log.next.start),
    segments,
    archive,
  });
}

async function takeState(
  options: TakeBackupOptions,
  last: BackupManifest | undefined,
): Promise<{
  readonly head: StateHead;
  readonly stateSha256: string;
  readonly files: readonly ArchiveFileInfo[];
  readonly history: History;
}> {
  const { store, directory, from, about, committedIndex, progress } = options;
  const hash = createHash('sha256');
  const path = stateFileOf(directory, about);
  const files: ArchiveFileInfo[] = [];
  const history = new History();
  let head: StateHead | undefined;
  async function* blocks(): AsyncGenerator<Buffer> {
    let isWhole = false;
    for await (const bytes of from.state(committedIndex)) {
      const block = decodeBlock(bytes);
      if (block.kind === 'head') {
        head = block.head;
        if (last !== undefined) await requireSameHistory(options, last, head);
      }
      if (block.kind === 'rows') {
        files.push(...listedFiles(block.rows, path));
        history.load(block.rows, path);
      }
      isWhole = block.kind === 'end';
      hash.update(bytes);
      progress(bytes.length, 0);
      yield bytes;
    }
    if (head === undefined || !isWhole)
      throw new MqError('HA_NOT_AVAILABLE', 'the snapshot ended early: run the command again');
    // If the log no longer reaches the last generation, the state decides.
    if (
      last?.historyId &&
      last.index < head.base.index &&
      last.historyId !== history.idAt(last.endPosition)
    )
      throw otherHistory(directory);
  }
  await store.write(path, blocks());
  files.sort((a, b) => a.fromPosition - b.fromPosition);
  return { head: head!, stateSha256: hash.digest('hex'), files, history };
}

/** Otherwise, the backups of a cluster that has lost its data would replace the good ones. */
async function requireSameHistory(
  { from, directory }: TakeBackupOptions,
  last: BackupManifest,
  head: StateHead,
): Promise<void> {
  const next = originAfter({ ...last, membership: null });
  if (last.index < head.base.index || (await continues(from, next, head))) return;
  throw otherHistory(directory);
}

function otherHistory(directory: string): MqError {
  return new MqError(
    'DATA_DIRECTORY_MISMATCH',
    `the group's log does not continue the backup in ${directory}: the group was recreated, or ` +
      'restored from an older generation. Take new backups into an empty folder.',
  );
}

/** Whether the replica's log has the entry before `next`. */
async function continues(
  from: CopiedReplica,
  { start, firstIndex, prevTerm, prevStoreTimestampMs }: SegmentOrigin,
  { appliedIndex, at, base }: StateHead,
): Promise<boolean> {
  const index = firstIndex - 1;
  if (index < base.index || index > appliedIndex) return false;
  if (index === appliedIndex)
    return prevTerm === at.term && prevStoreTimestampMs === at.storeTimestampMs;
  const bytes = await from.entries(index, prevTerm, firstIndex);
  return bytes !== null && entriesOf(bytes)[0]?.position === start;
}

/** Finds the longest stored log that the replica can continue. */
async function reusableLog(
  { store, directory, from, isFull = false }: TakeBackupOptions,
  earlier: readonly BackupManifest[],
  head: StateHead,
): Promise<Log> {
  const fromPosition = head.base.endPosition;
  const logDirectory = logDirectoryOf(directory);
  const names = new Set(await store.list(logDirectory));
  const needed = (earlier.at(-1)?.segments ?? []).filter(({ end }) => end > fromPosition);
  const shared = !isFull && needed.every(({ name }) => names.has(name)) ? needed : [];

  for (const { segments } of earlier) for (const { name } of segments) names.delete(name);
  const interrupted = [...names].filter((name) => /^\d{20}-.*Z$/.test(name));
  const resumed = [...shared];
  for (;;) {
    const position = resumed.at(-1)?.end;
    const name = interrupted.findLast((one) =>
      position === undefined ? startOf(one) <= fromPosition : startOf(one) === position,
    );
    if (name === undefined) break;
    const sizeBytes = await withPart(store, `${logDirectory}/${name}`, (file) => file.sizeBytes());
    if (sizeBytes <= SEGMENT_HEAD_SIZE_BYTES) break;
    resumed.push({ name, end: startOf(name) + sizeBytes - SEGMENT_HEAD_SIZE_BYTES });
  }

  for (const segments of resumed.length > shared.length ? [resumed, shared] : [shared]) {
    if (segments.length === 0 || startOf(segments[0]!.name) > fromPosition) continue;
    const next = await originAfterFile(store, directory, segments.at(-1)!);
    if (next !== null && (await continues(from, next, head))) return { segments, next };
  }
  return { segments: [], next: originAfter(head.base) };
}

/** @returns null if the file is damaged */
async function originAfterFile(
  store: BackupStore,
  directory: string,
  segment: SegmentFile,
): Promise<SegmentOrigin | null> {
  try {
    const { path, origin, end } = await openSegment(store, directory, segment);
    let next = origin;
    await withPart(store, path, (file) =>
      scanEntries(file, origin, (entry) => {
        if (entry.position < end) next = advance(next, entry);
      }),
    );
    return next.start === end ? next : null;
  } catch (error) {
    if (isMqError(error) && error.code === 'BACKUP_DAMAGED') return null;
    throw error;
  }
}

/** Stores the missing entries up to the snapshot's applied index, as far as the replica has them. */
async function takeLog(
  options: TakeBackupOptions,
  log: Log,
  { appliedIndex }: StateHead,
): Promise<void> {
  const { store, directory, from, about, segmentSizeBytes = SEGMENT_SIZE_BYTES } = options;
  const { firstIndex } = log.next;
  const fetch = async (): Promise<Buffer | null> => {
    if (log.next.firstIndex > appliedIndex) return null;
    return from.entries(log.next.firstIndex - 1, log.next.prevTerm, appliedIndex);
  };
  let fetched = fetch();
  async function* segment(origin: SegmentOrigin): AsyncGenerator<Buffer> {
    yield Buffer.concat([encodeSegmentHeader(origin)], SEGMENT_HEAD_SIZE_BYTES);
    while (log.next.start - origin.start < segmentSizeBytes) {
      // After a failed read, the segment is completed so that the next run can resume from it.
      const bytes = await fetched.catch(() => null);
      if (bytes === null) return;
      if (bytes.length === 0) throw damagedEntry();
      log.next = entriesOf(bytes).reduce(advance, log.next);
      // Fetch the next entries while these are written.
      fetched = fetch();
      fetched.catch(() => undefined);
      const fraction = (log.next.firstIndex - firstIndex) / (appliedIndex + 1 - firstIndex);
      options.progress(bytes.length, fraction);
      yield bytes;
    }
  }
  while ((await fetched) !== null) {
    const name = `${segmentFileName(log.next.start)}-${about.generation}`;
    await store.write(`${logDirectoryOf(directory)}/${name}`, segment(log.next));
    log.segments.push({ name, end: log.next.start });
  }
}

function originAfter(last: StateHead['base']): SegmentOrigin {
  return {
    start: last.endPosition,
    firstIndex: last.index + 1,
    prevTerm: last.term,
    prevStoreTimestampMs: last.storeTimestampMs,
    prevMembership: last.membership,
  };
}

/** The origin of a segment that starts after `entry`, which is the first entry at `origin`. */
export function advance(origin: SegmentOrigin, entry: Entry): SegmentOrigin {
  if (entry.position !== origin.start || entry.index !== origin.firstIndex) throw damagedEntry();
  const { index, term, storeTimestampMs } = entry;
  const endPosition = entry.position + entry.frame.length;
  const membership = membershipAfter(origin.prevMembership, entry);
  return originAfter({ index, term, storeTimestampMs, endPosition, membership });
}

function entriesOf(bytes: Buffer): readonly Entry[] {
  const entries: Entry[] = [];
  for (let at = 0; at < bytes.length;) {
    const entry = readEntry(bytes.subarray(at));
    if (entry === null) throw damagedEntry();
    entries.push(entry);
    at += entry.frame.length;
  }
  return entries;
}

function damagedEntry(): MqError {
  return new MqError('MESSAGE_CORRUPTED', 'an entry arrived damaged: run the command again');
}
