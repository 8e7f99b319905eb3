import { errorText, isMqError, MqError, type Disk, type DiskFile } from '@raftmq/base';
import { type LogBase } from '../ports.js';
import { BlockCache, PositionIndex } from './position-index.js';
import { hasEntryFrom, logCorrupted, scanEntries, type ScanEnd } from './scan.js';
import { sealedBlocks, storeSidecar } from './sealed-index.js';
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
  SEGMENT_HEAD_SIZE_BYTES,
  segmentFileName,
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
}

const COPY_SIZE_BYTES = 4 * 1024 * 1024;

/**
 * Crash recovery: opens the log in the directory, or creates a new log.
 *
 * Finished segments are loaded from their sidecars without a scan. The last segment is scanned, and
 * a torn write at its end is truncated unless an fdatasync is known to have covered it. After a
 * failed fdatasync, the page cache may hold bytes that are not on disk and that no later fdatasync
 * would write. The header, the mark and all entries after the durable position are therefore
 * rewritten.
 * @throws MqError LOG_CORRUPTED naming file, byte and index; VERSION_UNSUPPORTED
 */
export async function recoverLog(options: RecoveryOptions): Promise<RecoveredLog> {
  const { disk, directory } = options;
  await disk.makeDirectory(directory);
  const names = await listSegmentFiles(options);
  const found = await openSegments(options, names);
  if (found.length === 0) {
    if (options.mustExist) {
      throw new MqError(
        'LOG_CORRUPTED',
        `${directory} holds no commit log, but this replica has had one. Restore the log as ` +
          'of the last shutdown, or start this replica with an empty data directory to ' +
          'replicate the log from its group.',
      );
    }
    return {
      segments: [await createLog(options)],
      terms: seededTerms({ firstIndex: 1, prevTerm: 0 }),
    };
  }
  const terms = seededTerms(found[0]!.origin);
  const segments: Segment[] = [];
  try {
    for (let i = 0; i + 1 < found.length; i++) {
      segments.push(await openFinished(options, found[i]!, found[i + 1]!.origin, terms));
    }
    segments.push(await openLast(options, found[found.length - 1]!, terms));
    await disk.syncDirectory(directory);
    await markPreviousFollowed(segments, options.strict);
  } catch (error) {
    for (const { file } of found) await file.close().catch(() => undefined);
    throw error;
  }
  return { segments, terms };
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
  const origin = {
    start: 0,
    firstIndex: 1,
    prevTerm: 0,
    prevStoreTimestampMs: 0,
    prevMembership: null,
  };
  const path = `${directory}/${segmentFileName(0)}`;
  const segment = new Segment(path, origin, new PositionIndex(blocks));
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

/** Opens a segment that has a successor. It is complete, so its size and its sidecar suffice. */
async function openFinished(
  options: RecoveryOptions,
  found: FoundSegment,
  next: SegmentOrigin,
  terms: TermRanges,
): Promise<Segment> {
  const { path, file, origin } = found;
  const end = origin.start + file.sizeBytes() - SEGMENT_HEAD_SIZE_BYTES;
  if (end !== next.start) {
    const what =
      end < next.start
        ? 'a segment file is missing after this one, or this file is truncated'
        : 'the file overlaps the next one';
    throw logCorrupted(
      path,
      file.sizeBytes(),
      next.firstIndex - 1,
      `the next segment starts at position ${next.start}, this one ends at ${end}: ${what}`,
    );
  }
  const sidecar = await readSidecarFile(options.disk, sidecarPath(path));
  const known =
    sidecar !== null &&
    sidecar.start === origin.start &&
    sidecar.end === end &&
    sidecar.firstIndex === origin.firstIndex &&
    sidecar.firstIndex + sidecar.entryCount === next.firstIndex;
  const segment = known
    ? segmentFromSidecar(options, found, sidecar, terms)
    : await rebuildFinished(options, found, end, terms);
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
  const { path, file, origin, mark } = found;
  const source = sealedBlocks(
    options.disk,
    sidecarPath(path),
    sidecar,
    options.logger,
    () => segment,
  );
  const positions = PositionIndex.sealed(
    options.blocks,
    sidecar.entryCount,
    sidecar.blockFirsts,
    source,
  );
  const segment: Segment = new Segment(path, origin, positions);
  segment.end = sidecar.end;
  segment.lastStoreTimestampMs = sidecar.lastStoreTimestampMs;
  segment.file = file;
  segment.mark = mark;
  for (const { firstIndex, term } of sidecar.terms) terms.append(firstIndex, term);
  return segment;
}

/** Scans a finished segment whose sidecar is missing or corrupted, and rebuilds the sidecar. */
async function rebuildFinished(
  options: RecoveryOptions,
  found: FoundSegment,
  end: number,
  terms: TermRanges,
): Promise<Segment> {
  const { segment, scanned } = await scanSegment(options, found, terms);
  if (scanned.end !== end) {
    throw logCorrupted(
      found.path,
      fileOffsetOf(segment.start, scanned.end),
      scanned.nextIndex,
      'an entry in a finished segment is damaged',
    );
  }
  options.logger.info(
    { file: found.path, entries: segment.positions.count },
    'commit log index file rebuilt',
  );
  await storeSidecar(options.disk, options.directory, segment, terms, options.logger);
  return segment;
}

async function scanSegment(
  options: RecoveryOptions,
  found: FoundSegment,
  terms: TermRanges,
): Promise<{ segment: Segment; scanned: ScanEnd }> {
  const segment = new Segment(found.path, found.origin, new PositionIndex(options.blocks));
  segment.file = found.file;
  segment.mark = found.mark;
  try {
    const scanned = await scanEntries(found.file, found.origin, (entry) => {
      segment.append(entry);
      terms.append(entry.index, entry.term);
    });
    return { segment, scanned };
  } catch (error) {
    if (!isMqError(error)) throw error;
    throw new MqError(error.code, `${found.path}: ${errorText(error)}`, { cause: error });
  }
}

async function openLast(
  options: RecoveryOptions,
  found: FoundSegment,
  terms: TermRanges,
): Promise<Segment> {
  const { disk, directory, logger } = options;
  const { path, file } = found;
  const mark = found.mark;
  if (await disk.exists(sidecarPath(path))) {
    await disk.unlink(sidecarPath(path));
    await disk.syncDirectory(directory);
  }
  const { segment, scanned } = await scanSegment(options, found, terms);
  const damagedAt = fileOffsetOf(segment.start, scanned.end);
  if (scanned.end < mark.durableEnd) {
    const what = scanned.atFileEnd ? 'the file ends before' : 'an entry is damaged below';
    throw logCorrupted(
      path,
      damagedAt,
      scanned.nextIndex,
      `${what} position ${mark.durableEnd}, which was durable`,
    );
  }
  if (mark.followed) {
    throw logCorrupted(
      path,
      damagedAt,
      scanned.nextIndex,
      `the next segment file ${segmentFileName(segment.end)} is missing`,
    );
  }
  if (!scanned.atFileEnd) {
    if (
      mark.strict &&
      scanned.end < mark.batchEnd &&
      (await hasEntryFrom(file, segment.start, mark.batchEnd))
    ) {
      throw logCorrupted(
        path,
        damagedAt,
        scanned.nextIndex,
        'an entry is damaged, and later entries prove that it was durable',
      );
    }
    logger.warn(
      {
        file: path,
        fileOffset: damagedAt,
        cutBytes: file.sizeBytes() - damagedAt,
        nextIndex: scanned.nextIndex,
      },
      'torn tail of the commit log truncated; it was never acknowledged as durable',
    );
  }
  if (!scanned.atFileEnd) await file.truncate(damagedAt);
  await file.write([encodeSegmentHeader(segment)], 0);
  await rewrite(file, fileOffsetOf(segment.start, mark.durableEnd), damagedAt);
  await file.sync();
  await writeMark(segment, {
    durableEnd: segment.end,
    batchEnd: segment.end,
    strict: options.strict,
    followed: false,
  });
  await file.sync();
  return segment;
}

/** Rewrites a range to make its pages dirty, so that the next fsync must write them. */
async function rewrite(file: DiskFile, fromOffset: number, endOffset: number): Promise<void> {
  for (let at = fromOffset; at < endOffset; at += COPY_SIZE_BYTES) {
    await file.write([await file.read(at, Math.min(COPY_SIZE_BYTES, endOffset - at))], at);
  }
}
