import { errorText, isMqError, MqError, type Disk, type DiskFile } from '@raftmq/base';
import { REBUILD_ADVICE, type Entry, type EntryId } from '@raftmq/raft';
import { type LogBase } from '../ports.js';
import { skipHole, type Hole } from './holes.js';
import { readOrZeros } from './media-errors.js';
import { BlockCache, PositionIndex } from './position-index.js';
import { findEntryHeader, logCorrupted, scanEntries } from './scan.js';
import { sealedBlocks, storeSidecar } from './sealed-index.js';
import { finishCuts } from './segment-cut.js';
import { createSegmentFile, writeMark } from './segment-file.js';
import {
  openSegments,
  listSegmentFiles,
  type FoundSegment,
  type RecoveryOptions,
} from './segment-files.js';
import {
  encodeSegmentHeader,
  fileOffsetOf,
  FIRST_ORIGIN,
  SEGMENT_HEAD_SIZE_BYTES,
  segmentFileName,
  type DurableMark,
  type SegmentOrigin,
} from './segment-head.js';
import { Segment } from './segment.js';
import { readSidecarFile, sidecarPath, type Sidecar } from './sidecar.js';
import { TermRanges } from './term-ranges.js';

/**
 * The result of crash recovery: at least one segment. The last is durable and ready for appends.
 */
export interface RecoveredLog {
  readonly segments: Segment[];
  readonly terms: TermRanges;
  /** Damaged entries that other replicas must supply, ascending. */
  readonly holes: readonly Hole[];
}

/** The state of one crash recovery. */
interface Recovery extends RecoveryOptions {
  readonly terms: TermRanges;
  readonly holes: Hole[];
  /** The first damage that a crash cannot explain. It is the result for a log without peers. */
  damage: MqError | null;
}

const COPY_SIZE_BYTES = 4 * 1024 * 1024;
/** The position index has 32 bits for a position within its segment. */
const SEGMENT_SIZE_BYTES_MAX = 2 ** 32 - 1;

/**
 * Crash recovery: opens the log in the directory, or creates a new log.
 *
 * Finished segments are loaded from their sidecars without a scan. The last segment is scanned, and
 * a torn write at its end is truncated unless an fdatasync is known to have covered it. After a
 * failed fdatasync, the page cache may hold bytes that are not on disk and that no later fdatasync
 * would write. The header, the mark and all entries after the durable position are therefore
 * rewritten.
 *
 * Other damage is an error, unless the log has copies on other replicas. Damaged entries before an
 * intact one are then returned as holes, and damage that reaches the end of the log is truncated.
 * With `mayAwaitOperator`, a log without copies may have holes too.
 * @throws MqError LOG_CORRUPTED naming file, byte and index; VERSION_UNSUPPORTED
 */
export async function recoverLog(options: RecoveryOptions): Promise<RecoveredLog> {
  const { disk, directory } = options;
  await disk.makeDirectory(directory);
  await finishCuts(disk, directory);
  const names = await listSegmentFiles(options);
  const found = await openSegments(options, names);
  if (found.length === 0) {
    if (options.mustExist) {
      throw new MqError(
        'LOG_CORRUPTED',
        `${directory} holds no commit log, but this replica has had one. If it was moved, ` +
          `put it back. ${REBUILD_ADVICE}`,
      );
    }
    return { segments: [await createLog(options)], terms: seededTerms(FIRST_ORIGIN), holes: [] };
  }
  const terms = seededTerms(found[0]!.origin);
  const recovery: Recovery = { ...options, terms, holes: [], damage: null };
  const segments: Segment[] = [];
  try {
    for (let i = 0; i + 1 < found.length; i++) {
      segments.push(await openFinished(recovery, found[i]!, found[i + 1]!.origin));
    }
    segments.push(await openLast(recovery, found[found.length - 1]!));
    await disk.syncDirectory(directory);
    await markPreviousFollowed(segments, options.strict);
  } catch (error) {
    for (const { file } of found) await file.close().catch(() => undefined);
    throw error;
  }
  return { segments, terms, holes: recovery.holes };
}

function seededTerms(origin: {
  readonly firstIndex: number;
  readonly prevTerm: number;
}): TermRanges {
  const terms = new TermRanges();
  terms.append(origin.firstIndex - 1, origin.prevTerm);
  return terms;
}

async function createLog({ disk, directory, blocks, strict }: RecoveryOptions): Promise<Segment> {
  const path = `${directory}/${segmentFileName(0)}`;
  const segment = new Segment(path, FIRST_ORIGIN, new PositionIndex(blocks));
  await createSegmentFile(disk, directory, segment, strict);
  return segment;
}

/** See `CommitLog.reset`. */
export async function resetLog(
  disk: Disk,
  directory: string,
  base: LogBase,
  strict: boolean,
): Promise<void> {
  await disk.makeDirectory(directory);
  for (const name of await disk.list(directory)) {
    if (/^\d{20}(\.idx(\.tmp)?)?$/.test(name)) await disk.unlink(`${directory}/${name}`);
  }
  await disk.syncDirectory(directory);
  const { index, term, endPosition, storeTimestampMs, membership } = base;
  const origin = {
    start: endPosition,
    firstIndex: index + 1,
    prevTerm: term,
    prevStoreTimestampMs: storeTimestampMs,
    prevMembership: membership,
  };
  const path = `${directory}/${segmentFileName(endPosition)}`;
  const segment = new Segment(path, origin, new PositionIndex(new BlockCache(1)));
  await createSegmentFile(disk, directory, segment, strict);
  await segment.file!.close();
}

/**
 * Opens a segment that has a successor. If it is complete, its size and its sidecar suffice.
 * Otherwise it extends to the successor, also over segment files that are missing.
 */
async function openFinished(
  recovery: Recovery,
  found: FoundSegment,
  next: SegmentOrigin,
): Promise<Segment> {
  const { terms } = recovery;
  const { path, file, origin } = found;
  const sidecar = await readSidecarFile(recovery.disk, sidecarPath(path));
  const sizeBytes = fileOffsetOf(origin.start, next.start);
  if (file.sizeBytes() > sizeBytes && sidecar?.end === next.start) {
    const fields = { file: path, cutBytes: file.sizeBytes() - sizeBytes };
    recovery.logger.warn(fields, 'bytes after the last entry of a finished segment truncated');
    await file.truncate(sizeBytes);
    await file.sync();
  }
  const end = origin.start + file.sizeBytes() - SEGMENT_HEAD_SIZE_BYTES;
  if (end !== next.start) {
    const what =
      end < next.start
        ? 'a segment file is missing after this one, or this file is truncated'
        : 'the file overlaps the next one';
    const error = logCorrupted(
      path,
      file.sizeBytes(),
      next.firstIndex - 1,
      `the next segment starts at position ${next.start}, this one ends at ${end}: ${what}`,
    );
    if (end > next.start || next.start - origin.start > SEGMENT_SIZE_BYTES_MAX) throw error;
    recovery.damage ??= error;
  }
  const known =
    sidecar !== null &&
    end === next.start &&
    sidecar.start === origin.start &&
    sidecar.end === end &&
    sidecar.firstIndex === origin.firstIndex &&
    sidecar.firstIndex + sidecar.entryCount === next.firstIndex;
  const segment = known
    ? segmentFromSidecar(recovery, found, sidecar, terms)
    : await rebuildFinished(recovery, found, next);
  segment.mark = found.marks[0] ?? { ...segment.mark, durableEnd: next.start, followed: true };
  segment.membership = next.prevMembership;
  const lastTerm = terms.termOfRange(terms.rangeAt(segment.lastIndex));
  if (segment.lastIndex + 1 !== next.firstIndex || lastTerm !== next.prevTerm) {
    throw logCorrupted(
      path,
      file.sizeBytes(),
      segment.lastIndex,
      `the next segment continues index ${next.firstIndex - 1} of term ${next.prevTerm}, this one ends with term ${lastTerm}`,
    );
  }
  return segment;
}

/**
 * Sets the `followed` flag of the previous segment, in case a crash or a failed fsync interrupted
 * the roll.
 */
async function markPreviousFollowed(segments: readonly Segment[], strict: boolean): Promise<void> {
  const before = segments.at(-2);
  if (before === undefined) return;
  await writeMark(before, { durableEnd: before.end, batchEnd: before.end, strict, followed: true });
  await before.file!.sync();
}

function segmentFromSidecar(
  options: RecoveryOptions,
  found: FoundSegment,
  sidecar: Sidecar,
  terms: TermRanges,
): Segment {
  const { path, file, origin } = found;
  const source = sealedBlocks(options, sidecarPath(path), sidecar, () => segment);
  const positions = PositionIndex.sealed(
    options.blocks,
    sidecar.entryCount,
    sidecar.blockFirsts,
    source,
  );
  const segment: Segment = new Segment(path, origin, positions);
  segment.sidecar = sidecar;
  segment.end = sidecar.end;
  segment.lastStoreTimestampMs = sidecar.lastStoreTimestampMs;
  segment.file = file;
  for (const { firstIndex, term } of sidecar.terms) terms.append(firstIndex, term);
  return segment;
}

/** Scans a finished segment whose sidecar is missing or corrupted, and rebuilds the sidecar. */
async function rebuildFinished(
  recovery: Recovery,
  found: FoundSegment,
  next: SegmentOrigin,
): Promise<Segment> {
  const { terms, holes, logger } = recovery;
  const holeCount = holes.length;
  const scan = new SegmentScan(recovery, found);
  const { segment } = scan;
  for (await scan.continue(); segment.end < next.start; await scan.continue()) {
    const error = scan.damaged('an entry in a finished segment is damaged');
    if (!(await scan.skipHole(next.start, next))) throw error;
  }
  if (holes.length > holeCount) {
    // The segment may be about to grow over a missing one, which its sidecar does not describe.
    await removeSidecar(recovery, found.path);
    return segment;
  }
  logger.info(
    { file: found.path, entries: segment.positions.count },
    'commit log index file rebuilt',
  );
  await storeSidecar(recovery, segment, terms);
  return segment;
}

/** Reads the entries of a segment file into a new segment. */
class SegmentScan {
  readonly segment: Segment;
  /** The file, with zeros for the pages that the disk cannot read. */
  readonly file: Pick<DiskFile, 'read' | 'sizeBytes'>;
  readonly #recovery: Recovery;

  constructor(recovery: Recovery, { path, file, origin }: FoundSegment) {
    this.#recovery = recovery;
    this.segment = new Segment(path, origin, new PositionIndex(recovery.blocks));
    this.segment.file = file;
    const unreadable = (error: unknown): void =>
      void this.damaged(`a read failed with ${errorText(error)}`);
    this.file = {
      sizeBytes: () => file.sizeBytes(),
      read: (offset, lengthBytes, scratch) =>
        readOrZeros(file, offset, lengthBytes, scratch, unreadable),
    };
  }

  /** Adds entries to the segment until the file ends or an entry is damaged. */
  async continue(): Promise<void> {
    const { segment } = this;
    const { terms } = this.#recovery;
    const prevTerm = terms.termOfRange(terms.count - 1);
    const from = { start: segment.end, firstIndex: segment.lastIndex + 1, prevTerm };
    const visit = (entry: Entry): void => {
      segment.append(entry);
      terms.append(entry.index, entry.term);
    };
    try {
      await scanEntries(this.file, from, visit, segment.start);
    } catch (error) {
      if (!isMqError(error)) throw error;
      throw new MqError(error.code, `${segment.path}: ${errorText(error)}`, { cause: error });
    }
  }

  /** Records damage at the current end of the segment. Returns the first damage of the log. */
  damaged(what: string): MqError {
    const { path, start, end, lastIndex } = this.segment;
    this.#recovery.damage ??= logCorrupted(path, fileOffsetOf(start, end), lastIndex + 1, what);
    return this.#recovery.damage;
  }

  /** See {@link skipHole}. Returns whether the scan can continue. */
  async skipHole(durableEnd: number, next: SegmentOrigin | null): Promise<boolean> {
    const { terms, holes, peers } = this.#recovery;
    if (peers === undefined) return false;
    const hole = await skipHole(this.file, this.segment, terms, durableEnd, next);
    if (hole !== null) holes.push(hole);
    return hole !== null;
  }
}

async function removeSidecar({ disk, directory }: RecoveryOptions, path: string): Promise<void> {
  if (!(await disk.exists(sidecarPath(path)))) return;
  await disk.unlink(sidecarPath(path));
  await disk.syncDirectory(directory);
}

async function openLast(recovery: Recovery, found: FoundSegment): Promise<Segment> {
  const { path, file, origin, marks } = found;
  const { peers, holes, logger, strict } = recovery;
  await removeSidecar(recovery, path);
  const scan = new SegmentScan(recovery, found);
  const { segment } = scan;
  const fileEnd = origin.start + Math.max(0, file.sizeBytes() - SEGMENT_HEAD_SIZE_BYTES);
  if (marks.length === 0)
    recovery.damage ??= logCorrupted(
      path,
      4096,
      origin.firstIndex,
      'both durable marks are damaged',
    );
  const mark = marks[0] ?? { ...segment.mark, durableEnd: fileEnd, batchEnd: fileEnd };
  segment.mark = mark;
  const durableEnd = await scanLast(scan, mark, fileEnd);
  if (mark.followed)
    scan.damaged(`the next segment file ${segmentFileName(segment.end)} is missing`);
  const hasLostEnd = segment.end < durableEnd || mark.followed;
  const hasPeers = peers?.hasPeers(segment.membership, hasLostEnd) === true;
  // Without peers, a hole waits for an operator (R41). Nothing could stand in for a lost tail.
  const isEndKnown = !hasLostEnd && marks.length > 0;
  // An intact membership entry after the holes, such as that of a recovery, proves that there are no peers.
  const isAlone = (segment.membership?.index ?? 0) > (holes.at(-1)?.throughIndex ?? Infinity);
  const awaitsOperator =
    peers !== undefined &&
    (peers.mayAwaitOperator === true || isAlone) &&
    holes.length > 0 &&
    isEndKnown;
  if (recovery.damage !== null && !hasPeers && !awaitsOperator) throw recovery.damage;
  if (holes.length > 0) {
    const { fromIndex: index } = holes[0]!;
    logger.error({ index, ranges: holes.length }, 'damaged log entries found at startup');
  }

  const end = segment.offsetOf(segment.end);
  const lost = lostTail(segment.end, fileEnd, durableEnd, marks);
  if (lost !== 'nothing' && hasPeers) await peers.tailLost(lost);
  if (lost !== 'nothing' && !hasPeers) await peers?.lastWriteLost?.();
  if (lost !== 'nothing' || segment.end < fileEnd) {
    const cutBytes = fileEnd - segment.end;
    logger.warn(
      { file: path, fileOffset: end, cutBytes, nextIndex: segment.lastIndex + 1 },
      lost === 'nothing'
        ? 'torn tail of the commit log truncated; it was never acknowledged'
        : 'end of the commit log is torn or damaged; truncated',
    );
  }
  if (segment.end < fileEnd) await file.truncate(end);
  await file.write([encodeSegmentHeader(segment)], 0);
  await rewrite(file, segment.offsetOf(durableEnd), end);
  await file.sync();
  const settled = { durableEnd: segment.end, batchEnd: segment.end, strict, followed: false };
  await writeMark(segment, settled);
  await file.sync();
  return segment;
}

/**
 * Scans the last segment, and skips the holes in its durable part.
 * @returns a position up to which the segment is known to have been durable
 */
async function scanLast(scan: SegmentScan, mark: DurableMark, fileEnd: number): Promise<number> {
  const { segment } = scan;
  let { durableEnd } = mark;
  for (;;) {
    await scan.continue();
    if (segment.end < durableEnd) {
      const what = segment.end === fileEnd ? 'the file ends before' : 'an entry is damaged below';
      scan.damaged(`${what} position ${durableEnd}, which was durable`);
    } else if (
      // With an fsync for each batch, damage before an entry of a later batch is not a torn write.
      mark.strict &&
      segment.end < mark.batchEnd &&
      (await findEntryHeader(scan.file, segment.start, mark.batchEnd)) !== null
    ) {
      durableEnd = mark.batchEnd;
      scan.damaged('an entry is damaged, and later entries prove that it was durable');
    } else return durableEnd;
    if (!(await scan.skipHole(durableEnd, null))) return durableEnd;
  }
}

/**
 * Decides which acknowledged entries a log may have lost, if its valid entries end at `end`. A torn
 * write cannot be told from a batch that was synced and acknowledged, and then damaged (R40).
 * @returns the last entry that can be lost; null if that is unknown
 */
function lostTail(
  end: number,
  fileEnd: number,
  durableEnd: number,
  marks: readonly DurableMark[],
): EntryId | null | 'nothing' {
  const [mark] = marks;
  if (mark === undefined || mark.followed || end < durableEnd) return null;
  // A strict batch is acknowledged only when its mark is durable. That mark is the newest, unless
  // one is damaged.
  const boundsAcknowledged = mark.strict && marks.length === 2;
  if (end < mark.batchEnd) return boundsAcknowledged ? (mark.batchLast ?? null) : null;
  return end === fileEnd || boundsAcknowledged ? 'nothing' : null;
}

/**
 * Rewrites a range to make its pages dirty, so that the next fsync must write them. A page that has
 * become unreadable since the scan is left as it is: a later read or the scrub reports that damage.
 */
async function rewrite(file: DiskFile, fromOffset: number, endOffset: number): Promise<void> {
  for (let at = fromOffset; at < endOffset; at += COPY_SIZE_BYTES) {
    const end = Math.min(at + COPY_SIZE_BYTES, endOffset);
    const gaps: [from: number, end: number][] = [];
    const bytes = await readOrZeros(file, at, end - at, undefined, (_, ...gap) => gaps.push(gap));
    let from = at;
    for (const [gapFrom, gapEnd] of [...gaps, [end, end] as const]) {
      if (from < gapFrom) await file.write([bytes.subarray(from - at, gapFrom - at)], from);
      from = gapEnd;
    }
  }
}
