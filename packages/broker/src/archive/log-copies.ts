import { errorText, LogRateLimiter } from '@raftmq/base';
import { type ArchiveCatalog, type PositionRange } from '@raftmq/broker-store';
import { intactRanges } from './write/repairs.js';
import { differences, isCovered, overlaps } from './fetch/inventory.js';
import { type SyncContext } from './fetch/options.js';
import { type ReplacementCheck } from './fetch/replacement-check.js';

/**
 * Lets the only voter delete a damaged log although it lacks files for it. Only a leader can write
 * those files again, and the replica cannot lead before the deletion. It therefore copies the intact
 * entries into unlisted files, from which it repairs the listed ones as the leader.
 */
export class LogCopies {
  readonly #context: SyncContext;
  readonly #replacements: ReplacementCheck;
  readonly #logLimiter = new LogRateLimiter(30_000);

  constructor(context: SyncContext, replacements: ReplacementCheck) {
    this.#context = context;
    this.#replacements = replacements;
  }

  /**
   * @param range within the catalog
   * @returns whether verified files have the live records of all intact entries in the range. Never rejects.
   */
  async secure(catalog: ArchiveCatalog, range: PositionRange): Promise<boolean> {
    const { archive, state, log, clock, logger } = this.#context;
    try {
      for (const file of catalog.files.filter((one) => overlaps([range], one))) {
        // After a power loss, a file that only a later entry lists would not count.
        const isHeld =
          state.tables.archive.file(file.name) !== undefined && isCovered(archive, catalog, file);
        if (isHeld && (await this.#replacements.verify([file], file))) continue;
        const endPosition = Math.min(file.endPosition, range.endPosition);
        for (const intact of intactRanges(log, { fromPosition: file.fromPosition, endPosition }))
          if (!(await this.#copy(catalog, intact))) return false;
      }
      return true;
    } catch (error) {
      if (this.#logLimiter.pass(clock.monotonicMs()) !== null)
        logger.error(
          { ...range, error: errorText(error) },
          'the intact entries of a damaged log cannot be copied, and the replica cannot lead until they are; check the free space and the health of the disk',
        );
      return false;
    }
  }

  async #copy(catalog: ArchiveCatalog, range: PositionRange): Promise<boolean> {
    const { archive, archiver } = this.#context;
    const earlier = differences(archive, catalog).unlisted.find(
      ({ name, info }) =>
        info?.fromPosition === range.fromPosition &&
        info.endPosition === range.endPosition &&
        archive.holds(name, 'data'),
    );
    return this.#replacements.verify([earlier?.info ?? (await archiver.copyLog(range))], range);
  }
}
