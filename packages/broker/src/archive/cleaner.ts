/*
 * Deletes the segments and the archive files that are redundant.
 *
 * Invariant: it never deletes the replica's last copy of a live message. Data is redundant only if it
 * precedes the catalog, or other intact local data covers its range, according to a catalog that is
 * in the durable checkpoint, or that of a replica whose snapshot it needs. A segment also waits until a
 * majority has its files.
 */

import { errorText, LogRateLimiter } from '@raftmq/base';
import {
  isInBucket,
  type ArchiveCatalog,
  type ArchiveFileInfo,
  type ArchivePart,
  type PositionRange,
  type SegmentRange,
} from '@raftmq/broker-store';
import { lastCleanupPercent } from '../leader/retention/disk-levels.js';
import { type ExpectedFiles } from './fetch/expected-files.js';
import { FileQuorum } from './file-quorum.js';
import { differences, hasData, isCovered, overlaps } from './fetch/inventory.js';
import { LogCopies } from './log-copies.js';
import { usedPercent, type SyncContext } from './fetch/options.js';
import { type ReplacementCheck } from './fetch/replacement-check.js';
import { type Segments } from './segments.js';

/** What a backup has yet to read. */
export interface HeldData {
  readonly files: ReadonlySet<string>;
  /** The first log entry; Infinity for none. */
  readonly fromIndex: number;
}

const HOLDS_MAX = 16;
const LOG_INTERVAL_MS = 30_000;

export class Cleaner {
  readonly #context: SyncContext;
  readonly #segments: Segments;
  readonly #quorum: FileQuorum;
  readonly #expected: Pick<ExpectedFiles, 'mayFree'>;
  readonly #replacements: ReplacementCheck;
  readonly #logCopies: LogCopies;
  readonly #lastIndexAtStart: number;
  readonly #holds = new Map<string, HeldData & { readonly untilMs: number }>();
  readonly #logLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  /** A restart loads this catalog or a later one. */
  #durable: ArchiveCatalog | null = null;
  #deletingUploaded: Promise<void> | null = null;
  #isClosed = false;

  constructor(
    context: SyncContext,
    segments: Segments,
    expected: Pick<ExpectedFiles, 'mayFree'>,
    replacements: ReplacementCheck,
  ) {
    this.#expected = expected;
    this.#replacements = replacements;
    this.#logCopies = new LogCopies(context, replacements);
    this.#context = context;
    this.#segments = segments;
    this.#quorum = new FileQuorum(context, () => segments.hasArchivedDamage());
    this.#lastIndexAtStart = context.log.lastIndex;
  }

  /** The ranges for which this replica has no file that its durable catalog lists, in order. */
  fileGaps(): PositionRange[] {
    const catalog = this.#durable;
    const end = catalog?.endPosition ?? 0;
    return (catalog === null ? [] : differences(this.#context.archive, catalog).unheld)
      .map(({ fromPosition, endPosition }) => ({ fromPosition, endPosition }))
      .concat({ fromPosition: end, endPosition: Number.MAX_SAFE_INTEGER });
  }

  /** See `ArchiveSync.hold`. */
  hold(key: string, data: HeldData, durationMs: number): void {
    this.#holds.delete(key);
    this.#holds.set(key, { ...data, untilMs: this.#context.clock.monotonicMs() + durationMs });
    if (this.#holds.size > HOLDS_MAX) this.#holds.delete([...this.#holds.keys()][0]!);
  }

  /** Ends the current pass early. */
  close(): void {
    this.#isClosed = true;
  }

  /** @throws if a segment cannot be deleted */
  async run(): Promise<void> {
    const { state, log, archive, disk } = this.#context;
    if (state.filling) {
      await this.#unblock();
      return;
    }
    if (this.#segments.blocksOnlyVoter() && (await this.#unblock())) return;
    if (state.appliedIndex + 1 < log.firstIndex) return;
    const [{ firstPosition }, { sizeBytes }] = [log, archive];
    await this.#deleteRedundant();
    // A checkpoint drops the index entries of the deleted segments.
    if (log.firstPosition > firstPosition) await this.#save();
    if (archive.sizeBytes < sizeBytes) await disk.check();
  }

  /**
   * Deletes the log through damage that neither a rebuild of the ConsumeQueues nor the start of Raft
   * can pass. Nothing is applied meanwhile, so the catalog is that of the saved state, or one that the
   * only voter finds in the rest of its log.
   * @returns whether the replica reopens its data
   */
  async #unblock(): Promise<boolean> {
    const { log, state, snapshots, logger, reopen } = this.#context;
    await this.#segments.readAhead();
    const { damage } = log;
    const isBlocked = (): boolean => !this.#isClosed && this.#segments.hasArchivedDamage();
    if (!isBlocked()) return false;
    const last = log.segmentsIn(damage[0]!.fromPosition, damage[0]!.endPosition).at(-1);
    if (last === undefined || last.isActive) return false;
    // No leader will archive the rest of the segment for the only voter.
    const later = this.#segments.laterCatalog;
    const catalog = later ?? state.tables.archive.catalog;
    // A later catalog can reach beyond the entries that the state reflects, which must be replayed.
    const archivedEnd = later === null ? catalog.endPosition : damage[0]!.endPosition;
    const isCut = archivedEnd < last.end && this.#segments.blocksOnlyVoter();
    const endPosition = isCut ? archivedEnd : last.end;
    const { fromPosition: firstDamaged, throughIndex } = damage[0]!;
    const isNeededForState =
      later === null
        ? await this.#segments.isNeededForState(endPosition)
        : (await snapshots.saveThrough(throughIndex)) !== null;
    const range = { fromPosition: log.firstPosition, endPosition };
    if (isNeededForState || !(await this.#canSpare(catalog, range))) return false;
    // The damage can be repaired during the wait.
    if (!isBlocked() || log.damage[0]!.fromPosition !== firstDamaged) return false;
    if (isCut && !(await this.#cut(endPosition))) return false;
    while (!isCut && log.firstPosition < endPosition) {
      const { start, lastIndex } = log.oldestSegment;
      await log.compactThrough(lastIndex);
      if (log.firstPosition === start) break;
    }
    logger.warn(
      { endPosition },
      'archived log with damage deleted; rebuilding the ConsumeQueues again',
    );
    reopen();
    return true;
  }

  /** The copy that it takes may not fit on the disk. */
  #cut(position: number): Promise<boolean> {
    const { log, clock, logger } = this.#context;
    return log.cutAtReopen(position).catch((error: unknown) => {
      if (this.#logLimiter.pass(clock.monotonicMs()) !== null)
        logger.error(
          { position, error: errorText(error) },
          'the rest of a damaged segment cannot be copied, and the replica cannot lead until it is; check the free space and the health of the disk',
        );
      return false;
    });
  }

  async #canSpare(catalog: ArchiveCatalog, range: PositionRange): Promise<boolean> {
    const { archive } = this.#context;
    if (this.#segments.blocksOnlyVoter()) return this.#logCopies.secure(catalog, range);
    this.#quorum.reset();
    return (
      isCovered(archive, catalog, range) &&
      (await this.#isSafelyStored(catalog, range)) &&
      isCovered(archive, catalog, range)
    );
  }

  /** The checkpoint reports its own failure. */
  #save(): Promise<void> {
    return this.#context.checkpoints.saveDurably().catch(() => undefined);
  }

  async #isDurable(index: number): Promise<boolean> {
    const { checkpoints } = this.#context;
    if (checkpoints.savedIndex < index) await this.#save();
    return checkpoints.savedIndex >= index;
  }

  async #deleteRedundant(): Promise<void> {
    const { state } = this.#context;
    const { catalog } = state.tables.archive;
    const isNew = catalog !== this.#durable;
    if (isNew && (catalog.endPosition === 0 || (await this.#isDurable(state.appliedIndex))))
      this.#durable = catalog;
    if (catalog !== this.#durable) return;
    this.#quorum.reset();
    await this.#deleteSegments(catalog);
    await this.#deleteUnlisted(catalog);
    // An S3 outage must not delay the next pass.
    this.#deletingUploaded ??= this.#deleteAllUploaded(catalog)
      .catch(this.#context.onFatal)
      .finally(() => (this.#deletingUploaded = null));
  }

  async #isReplaced(segment: SegmentRange, catalog: ArchiveCatalog): Promise<boolean> {
    const { archive } = this.#context;
    const range = { fromPosition: segment.start, endPosition: segment.end };
    // The source of the snapshot has deleted the segment, so a majority has had its files.
    if (await this.#expected.mayFree(range))
      return (await this.#isDurable(segment.lastIndex)) && this.#expected.mayFree(range);
    if (!isCovered(archive, catalog, range) || this.#segments.isInDedupWindow(segment))
      return false;
    // A file can be found damaged during the wait.
    return (await this.#isSafelyStored(catalog, range)) && isCovered(archive, catalog, range);
  }

  async #isSafelyStored(catalog: ArchiveCatalog, range: PositionRange): Promise<boolean> {
    return (
      (await this.#quorum.has(catalog, range)) && this.#replacements.verify(catalog.files, range)
    );
  }

  async #deleteAllUploaded(catalog: ArchiveCatalog): Promise<void> {
    const { archive } = this.#context;
    for (const file of differences(archive, catalog).uploaded)
      if (!this.#isClosed && hasData(archive, file)) await this.#deleteUploaded(file);
  }

  /**
   * This replica verifies the object itself, directly before the deletion: the object may have changed
   * since its upload, and this may be the last copy. A restored catalog seems to own the locations of
   * the original until the replica has caught up with a leader.
   */
  async #deleteUploaded(file: ArchiveFileInfo): Promise<void> {
    const { state, objects } = this.#context;
    const mayDelete = (): boolean =>
      isInBucket(file) &&
      state.tables.archive.bucket.owns(file.location) &&
      state.tables.archive.file(file.name) === file &&
      this.#areOldProposalsDecided() &&
      !this.#isRetained(file.name);
    if (mayDelete() && (await objects.verifyData(file)) && mayDelete())
      await this.#remove(file.name, 'data');
  }

  async #deleteSegments(catalog: ArchiveCatalog): Promise<void> {
    const { log, disk, logger } = this.#context;
    for (;;) {
      const segment = log.oldestSegment;
      if (
        this.#isKept(segment) ||
        (await this.#segments.isNeededForState(segment.end)) ||
        !(await this.#isReplaced(segment, catalog)) ||
        this.#isKept(segment)
      )
        return;
      await log.compactThrough(segment.lastIndex);
      if (log.firstPosition === segment.start) return;
      logger.info({ throughIndex: segment.lastIndex }, 'old commit log segment deleted');
      await disk.check();
    }
  }

  #isKept(segment: SegmentRange): boolean {
    const { log, state } = this.#context;
    return (
      this.#isClosed ||
      segment.start === log.activeSegment.start ||
      segment.lastIndex > state.appliedIndex ||
      this.#segments.isNeededByPeers(segment) ||
      this.#currentHolds().some(({ fromIndex }) => fromIndex <= segment.lastIndex)
    );
  }

  async #deleteUnlisted(catalog: ArchiveCatalog): Promise<void> {
    const { archive, state } = this.#context;
    const isUnlisted = ({ name }: { name: string }): boolean =>
      state.tables.archive.file(name) === undefined;
    for (const file of differences(archive, catalog).unlisted) {
      // A file without its index part may have any range.
      const range = file.info ?? { fromPosition: 0, endPosition: catalog.endPosition + 1 };
      const mayDelete = (): boolean =>
        isUnlisted(file) && !this.#isRetained(file.name) && this.#isRedundant(range, catalog);
      if (!mayDelete()) continue;
      if (archive.holds(file.name, 'data') || archive.isDamaged(file.name)) {
        // A verification of the whole catalog would download the whole history.
        const replaced = file.info ?? (await archive.dataRange(file.name));
        if (replaced !== null && !(await this.#replacements.verify(catalog.files, replaced)))
          continue;
      }
      if (mayDelete()) await this.#remove(file.name);
    }
  }

  #isRedundant({ fromPosition, endPosition }: PositionRange, catalog: ArchiveCatalog): boolean {
    const { archive, log, state } = this.#context;
    if (endPosition <= catalog.startPosition) return true;
    // A replay of the log may list the file again, and other replicas may have counted this copy.
    if (state.appliedIndex < Math.min(this.#lastIndexAtStart, log.lastIndex)) return false;
    const listed = { fromPosition, endPosition: Math.min(endPosition, catalog.endPosition) };
    const rest = { fromPosition: Math.max(fromPosition, catalog.endPosition), endPosition };
    const isRestInLog =
      rest.fromPosition >= log.firstPosition &&
      endPosition <= log.endPosition &&
      !overlaps(log.damage, rest);
    return (
      isCovered(archive, catalog, listed) &&
      (endPosition <= catalog.endPosition || isRestInLog) &&
      this.#areOldProposalsDecided()
    );
  }

  /** A file that this replica proposed before a restart, or as a former leader, may yet be listed. */
  #areOldProposalsDecided(): boolean {
    const { driver, log, state } = this.#context;
    const { leaderId, term } = driver.status();
    const { appliedIndex } = state;
    return leaderId !== null && appliedIndex <= log.lastIndex && log.termAt(appliedIndex) === term;
  }

  #isRetained(name: string): boolean {
    const isHeldBack = this.#currentHolds().some(({ files }) => files.has(name));
    return this.#isClosed || this.#context.isInUse(name) || isHeldBack;
  }

  async #remove(name: string, part?: ArchivePart): Promise<void> {
    const { archive, clock, logger } = this.#context;
    if (this.#isRetained(name)) return;
    try {
      await archive.remove(name, part);
    } catch (error) {
      if (this.#logLimiter.pass(clock.monotonicMs()) !== null)
        logger.error({ file: name, error: errorText(error) }, 'archive file cannot be deleted');
    }
  }

  #currentHolds(): HeldData[] {
    const { clock, disk, settings } = this.#context;
    for (const [key, { untilMs }] of this.#holds)
      if (untilMs <= clock.monotonicMs()) this.#holds.delete(key);
    const isFull = usedPercent(disk) >= lastCleanupPercent(settings.diskRefusePercent);
    return isFull ? [] : [...this.#holds.values()];
  }
}
