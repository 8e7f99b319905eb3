import {
  isInBucket,
  type ArchiveCatalog,
  type ArchiveFileInfo,
  type ArchiveFiles,
  type PositionRange,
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
    // Even the shortest range must count as a file with records.
    data: { sizeBytes: Math.max(log.firstPosition - endPosition, 1024), checksum: 0 },
    index: { sizeBytes: 1, checksum: 0 },
    hasLoss: false,
    location: '',
  };
}

/** Writes a file again from the older files and the log; null if they do not cover its range. */
export function planRegeneration(sources: Sources, file: ArchiveFileInfo): JobPlan | null {
  const { fromPosition, endPosition } = file;
  const { archive, log } = sources;
  const logPosition = Math.min(endPosition, log.firstPosition);
  const files: ArchiveFileInfo[] = [];
  let position = fromPosition;
  for (const source of archive.sourcesOf(file)) {
    const isIntact = archive.holds(source.name, 'index') && archive.holds(source.name, 'data');
    if (position >= logPosition || !isIntact) break;
    files.push(source);
    position = source.endPosition;
  }
  return position < logPosition
    ? null
    : { kind: 'regenerate', fromPosition, endPosition, files, replaces: [file] };
}

/** Writes a file again from its remains, the other local files in its range, and the log. */
export function planCombination(
  { archive, log }: Sources,
  file: ArchiveFileInfo,
  inputs: Omit<NonNullable<JobPlan['combine']>, 'logRanges'>,
): JobPlan {
  const { fromPosition, endPosition } = file;
  const others = filesWithin(archive, file).filter(({ name }) => name !== file.name);
  return {
    kind: inputs.acceptsLoss ? 'salvage' : 'regenerate',
    fromPosition,
    endPosition,
    files: [file, ...others],
    replaces: [file],
    combine: { ...inputs, logRanges: intactRanges(log, file) },
  };
}

/** The local files within a range, also those that have only a data part. */
export function filesWithin(archive: ArchiveFiles, range: PositionRange): ArchiveFileInfo[] {
  return [...archive.local()]
    .flatMap(({ info }) => info ?? [])
    .concat(archive.unindexed())
    .filter(
      (one) => one.fromPosition >= range.fromPosition && one.endPosition <= range.endPosition,
    );
}

/** The parts of a range that follow the start of the log, and have no known damage. */
export function intactRanges(
  log: Pick<Sources['log'], 'firstPosition' | 'damage'>,
  { fromPosition, endPosition }: PositionRange,
): PositionRange[] {
  const ranges: PositionRange[] = [];
  let position = Math.max(fromPosition, log.firstPosition);
  for (const damage of [...log.damage, { fromPosition: endPosition, endPosition }]) {
    const end = Math.min(damage.fromPosition, endPosition);
    if (position < end) ranges.push({ fromPosition: position, endPosition: end });
    position = Math.max(position, damage.endPosition);
  }
  return ranges;
}
