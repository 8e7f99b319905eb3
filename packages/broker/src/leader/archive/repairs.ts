import {
  isInBucket,
  type ArchiveCatalog,
  type ArchiveFileInfo,
  type ArchiveFiles,
} from '@raftmq/broker-store';
import { type JobPlan } from './jobs.js';
import { type ArchiverOptions } from './options.js';

type Sources = Pick<ArchiverOptions, 'archive' | 'log'>;

/** The data part of an intact object is never required, even if this replica has no access to the bucket. */
export function hasRequiredParts(archive: ArchiveFiles, file: ArchiveFileInfo): boolean {
  return (
    archive.holds(file.name, 'index') && (isInBucket(file) || archive.holds(file.name, 'data'))
  );
}

/**
 * Describes the positions between the catalog and the log as a file that no replica has.
 * They exist if this replica lost segments before they were archived; otherwise the result is null.
 */
export function lostLogFile(
  catalog: ArchiveCatalog,
  log: Pick<Sources['log'], 'firstPosition' | 'oldestSegment'>,
): ArchiveFileInfo | null {
  const { files, endPosition } = catalog;
  if (log.firstPosition <= endPosition) return null;
  const fromMs = files.at(-1)?.throughMs ?? 0;
  return {
    name: `${String(endPosition).padStart(16, '0')}-lost-log`,
    fromPosition: endPosition,
    endPosition: log.firstPosition,
    fromMs,
    throughMs: Math.max(fromMs, log.oldestSegment.firstStoreTimestampMs),
    data: { sizeBytes: log.firstPosition - endPosition, checksum: 0 },
    index: { sizeBytes: 1, checksum: 0 },
    hasLoss: false,
    location: '',
  };
}

/** Writes a file again from the older files and the log; null if they do not cover its range. */
export function planRegeneration(sources: Sources, file: ArchiveFileInfo): JobPlan | null {
  const { fromPosition, endPosition } = file;
  const { files, gap } = olderSources(sources, file);
  return gap === null
    ? { kind: 'regenerate', fromPosition, endPosition, files, replaces: [file] }
    : null;
}

/** Writes a file again from whatever is left of it. */
export function planSalvage(sources: Sources, file: ArchiveFileInfo): JobPlan {
  const { name, fromPosition, endPosition } = file;
  const { archive } = sources;
  const older = olderSources(sources, file);
  const hasBlocks = archive.isDamaged(name) || archive.holds(name, 'data');
  const usesFile =
    older.gap === null || (hasBlocks && archive.holds(name, 'index')) || isWhole(older.gap, file);
  const files = usesFile ? [file] : [...older.files, older.gap!];
  return { kind: 'salvage', fromPosition, endPosition, files, replaces: [file] };
}

function isWhole(part: ArchiveFileInfo, { fromPosition, endPosition }: ArchiveFileInfo): boolean {
  return part.fromPosition === fromPosition && part.endPosition === endPosition;
}

/** The intact older files from the start of `file`, and a missing file for what the log lacks after them. */
function olderSources(
  { archive, log }: Sources,
  file: ArchiveFileInfo,
): { files: ArchiveFileInfo[]; gap: ArchiveFileInfo | null } {
  const files: ArchiveFileInfo[] = [];
  const endPosition = Math.min(file.endPosition, log.firstPosition);
  let { fromPosition } = file;
  for (const source of archive.sourcesOf(file)) {
    const isIntact = archive.holds(source.name, 'index') && archive.holds(source.name, 'data');
    if (fromPosition >= endPosition || !isIntact) break;
    files.push(source);
    fromPosition = source.endPosition;
  }
  if (fromPosition >= endPosition) return { files, gap: null };
  return { files, gap: { ...file, name: `${file.name}-lost`, fromPosition, endPosition } };
}
