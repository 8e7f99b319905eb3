import { type ArchiveCatalog, type PositionRange } from '@raftmq/broker-store';
import { differences, overlapping, isCovered } from './fetch/inventory.js';
import { type SyncContext } from './fetch/options.js';
import { type ReplacementCheck } from './fetch/replacement-check.js';
import { intactRanges } from './write/repairs.js';

/**
 * Lets the only voter delete a damaged log although it lacks files for it. Only a leader can write
 * those files again, and the replica cannot lead before the deletion. It therefore copies the intact
 * entries into unlisted files, from which it repairs the listed ones as the leader.
 * @returns whether verified files have the live records of all intact entries in the range
 * @throws if a copy cannot be written
 */
export async function secureEntries(
  { archive, archiver, state, log }: SyncContext,
  replacements: ReplacementCheck,
  catalog: ArchiveCatalog,
  range: PositionRange,
): Promise<boolean> {
  for (const file of overlapping(catalog.files, range)) {
    // After a power loss, a file that only a later entry lists would not count.
    const isHeld =
      state.tables.archive.file(file.name) !== undefined && isCovered(archive, catalog, file);
    if (isHeld && (await replacements.verify([file]))) continue;
    const endPosition = Math.min(file.endPosition, range.endPosition);
    for (const intact of intactRanges(log, { fromPosition: file.fromPosition, endPosition })) {
      const earlier = differences(archive, catalog).unlisted.find(
        ({ name, info }) =>
          info?.fromPosition === intact.fromPosition &&
          info.endPosition === intact.endPosition &&
          archive.holds(name, 'data'),
      );
      const copy = earlier?.info ?? (await archiver.copyLog(intact));
      if (!(await replacements.verify([copy]))) return false;
    }
  }
  return true;
}
