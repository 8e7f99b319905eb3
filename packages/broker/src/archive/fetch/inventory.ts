/* Compares a catalog with the files and the log of this replica. */

import { Cached } from '@raftmq/base';
import {
  isInBucket,
  type ArchiveCatalog,
  type ArchiveFileInfo,
  type ArchiveFiles,
  type ArchivePart,
  type CommitLog,
  type PositionRange,
} from '@raftmq/broker-store';
import { lostLogFile } from '../write/repairs.js';
import { firstEndingAfter } from '../../state/combined-log.js';
import { type SyncContext } from './options.js';

/** A listed file of which this replica lacks an intact part. */
export interface LackedFile {
  readonly file: ArchiveFileInfo;
  readonly parts: readonly ArchivePart[];
  readonly isDamaged: boolean;
  /** Whether segments or older files wait for it before they are deleted. */
  readonly replacesLocalData: boolean;
  /** Whether those have all of its messages. */
  readonly isReadable: boolean;
}

/** Whether this replica reads the data part from the bucket. */
function isRemote(archive: ArchiveFiles, file: ArchiveFileInfo): boolean {
  return file.location !== '' && archive.readRemote !== null;
}

/** The data of a damaged object is wanted again, so that the leader can upload it. */
export function lacksPart(
  archive: ArchiveFiles,
  file: ArchiveFileInfo,
  part: ArchivePart,
): boolean {
  if (archive.holds(file.name, part)) return false;
  return part === 'index' || !isRemote(archive, file) || !isInBucket(file);
}

function isHeld(archive: ArchiveFiles, file: ArchiveFileInfo): boolean {
  return !lacksPart(archive, file, 'index') && !lacksPart(archive, file, 'data');
}

/** Whether a file has an index part, and a data part that may be damaged. */
export function hasData(archive: ArchiveFiles, { name }: ArchiveFileInfo): boolean {
  return archive.holds(name, 'index') && (archive.holds(name, 'data') || archive.isDamaged(name));
}

/** Where the local files differ from a catalog. The lists are empty at an idle, complete replica. */
interface Differences {
  /** The listed files that are not held, in log order. */
  readonly unheld: readonly ArchiveFileInfo[];
  /** The listed files that have a local data part although they are read from the bucket. */
  readonly uploaded: readonly ArchiveFileInfo[];
  /** The local files that are not listed. */
  readonly unlisted: readonly { readonly name: string; readonly info: ArchiveFileInfo | null }[];
}

const lastDifferences = new WeakMap<ArchiveCatalog, Cached<Differences>>();

/**
 * Visits the files only after the catalog or a local part has changed. Periodic work starts from this
 * result, so that it does not grow with the history.
 */
export function differences(archive: ArchiveFiles, catalog: ArchiveCatalog): Differences {
  if (!lastDifferences.has(catalog)) lastDifferences.set(catalog, new Cached());
  return lastDifferences.get(catalog)!.get([archive, archive.version, archive.readRemote], () => {
    const { files } = catalog;
    const names = new Set(files.map(({ name }) => name));
    return {
      unheld: files.filter((file) => !isHeld(archive, file)),
      uploaded: files.filter((file) => isRemote(archive, file) && hasData(archive, file)),
      unlisted: [...archive.local()].filter(({ name }) => !names.has(name)),
    };
  });
}

/** The listed files, and one for the segments after them that this replica has lost. */
export function neededFiles({ state, log }: SyncContext): readonly ArchiveFileInfo[] {
  const { catalog } = state.tables.archive;
  const lost = lostLogFile(catalog, log);
  return lost === null ? catalog.files : [...catalog.files, lost];
}

/** In log order. */
export function lackedFiles(context: SyncContext): LackedFile[] {
  const { archive, state, log } = context;
  const { catalog } = state.tables.archive;
  const { unheld, unlisted } = differences(archive, catalog);
  const lost = lostLogFile(catalog, log);
  const lacked = lost === null || isHeld(archive, lost) ? unheld : [...unheld, lost];
  if (lacked.length === 0) return [];
  const withOlder = new Set<ArchiveFileInfo | undefined>();
  for (const { info } of unlisted)
    if (info !== null && info.endPosition > catalog.startPosition)
      withOlder.add(catalog.files[firstEndingAfter(catalog.files, info.fromPosition)]);
  return lacked.map((file) => {
    let readableEnd = file.fromPosition;
    for (const { name, endPosition } of withOlder.has(file) ? archive.sourcesOf(file) : []) {
      if (name === file.name || archive.isDamaged(name)) break;
      readableEnd = endPosition;
    }
    return {
      file,
      parts: (['index', 'data'] as const).filter((part) => lacksPart(archive, file, part)),
      isDamaged: archive.isDamaged(file.name),
      replacesLocalData: withOlder.has(file) || file.endPosition > log.firstPosition,
      isReadable:
        readableEnd >= file.endPosition ||
        (readableEnd >= log.firstPosition && !overlaps(log.damage, file)),
    };
  });
}

/** Whether each position of the range precedes the catalog, or is in a file that is held intact. */
export function isCovered(
  archive: ArchiveFiles,
  { files, endPosition }: ArchiveCatalog,
  range: PositionRange,
): boolean {
  if (range.endPosition > endPosition) return false;
  return overlapping(files, range).every((file) => isHeld(archive, file));
}

/** Those of `all` that overlap a range. @param all in log order, without overlaps */
export function overlapping<T extends PositionRange>(all: readonly T[], range: PositionRange): T[] {
  const first = firstEndingAfter(all, range.fromPosition);
  let end = first;
  while (end < all.length && all[end]!.fromPosition < range.endPosition) end++;
  return all.slice(first, end);
}

/** For `LogRepairParts.archivedAt`. */
export function archivedAt(
  { archive, state }: Pick<SyncContext, 'archive' | 'state'>,
  log: Pick<CommitLog, 'isIncomplete' | 'firstPosition' | 'segmentsIn'>,
  range: PositionRange,
): 'here' | 'peers' | null {
  const { catalog } = state.tables.archive;
  const segment = log.segmentsIn(range.fromPosition, range.endPosition).at(-1);
  if (state.filling) {
    // Local files must replace the whole log through the damage.
    const prefix = { fromPosition: log.firstPosition, endPosition: segment?.end ?? 0 };
    return segment?.isActive === false && isCovered(archive, catalog, prefix) ? 'here' : null;
  }
  // With an incomplete log, the replica applies nothing, so its catalog cannot grow.
  const last = log.isIncomplete ? segment : undefined;
  if ((last?.end ?? range.endPosition) > catalog.endPosition) return null;
  return isCovered(archive, catalog, range) ? 'here' : 'peers';
}

/** @param ranges in log order, without overlaps */
export function overlaps(ranges: readonly PositionRange[], range: PositionRange): boolean {
  const next = ranges[firstEndingAfter(ranges, range.fromPosition)];
  return next !== undefined && next.fromPosition < range.endPosition;
}
