/* Deletes segments, archive files and their parts. It only takes the steps that deletion.ts decides. */

import { assert, errorText, LogRateLimiter } from '@raftmq/base';
import {
  type ArchiveCatalog,
  type ArchivePart,
  type PositionRange,
  type SegmentRange,
} from '@raftmq/broker-store';
import { decide, type Deletion, type Item, type Reason } from './deletion.js';
import { differences, overlapping } from './fetch/inventory.js';
import { type SyncContext } from './fetch/options.js';
import { type ReplacementCheck } from './fetch/replacement-check.js';
import { majorityHas, type PeerGaps } from './file-quorum.js';
import { type Holdings, type HoldingsReader, type Step } from './holdings.js';
import { secureEntries } from './log-copies.js';

const CHECK_DISK = 'check the free space and the health of the disk';

export class Cleaner {
  /** Why the oldest segment is kept although it is archived, and since when in monotonic time. */
  #kept: { readonly reason: Reason; readonly sinceMs: number } | null = null;
  readonly #context: SyncContext;
  readonly #holdings: HoldingsReader;
  readonly #replacements: ReplacementCheck;
  readonly #gaps: PeerGaps = new Map();
  readonly #errorLimiter = new LogRateLimiter(30_000);
  readonly #warningLimiter = new LogRateLimiter(60_000);
  /** A restart loads this catalog or a later one. */
  #durable: ArchiveCatalog | null = null;
  #deletingUploaded: Promise<void> | null = null;

  constructor(context: SyncContext, holdings: HoldingsReader, replacements: ReplacementCheck) {
    this.#context = context;
    this.#holdings = holdings;
    this.#replacements = replacements;
  }

  /** The ranges for which this replica has no file that its durable catalog lists, in order. */
  fileGaps(): PositionRange[] {
    const catalog = this.#durable;
    const end = catalog?.endPosition ?? 0;
    return (catalog === null ? [] : differences(this.#context.archive, catalog).unheld)
      .map(({ fromPosition, endPosition }) => ({ fromPosition, endPosition }))
      .concat({ fromPosition: end, endPosition: Number.MAX_SAFE_INTEGER });
  }

  /** Why the oldest segment has outlasted its archiving by `overdueMs`; null if it has not. */
  get keptReason(): Reason | null {
    const { clock, limits } = this.#context;
    const { reason = null, sinceMs = Infinity } = this.#kept ?? {};
    return clock.monotonicMs() - sinceMs >= limits.overdueMs ? reason : null;
  }

  /** @throws if a segment cannot be deleted */
  async run(): Promise<void> {
    const { state, log, archive, checkpoints, disk, onFatal } = this.#context;
    const { filling } = state;
    this.#gaps.clear();
    if ((filling || this.#holdings.blocksOnlyVoter) && (await this.#cleanDamagedLog())) return;
    const { firstPosition } = log;
    const { sizeBytes } = archive;
    const isRebuilding = filling || state.appliedIndex + 1 < log.firstIndex;
    const catalog = isRebuilding ? null : await this.#saveCatalog();
    while (await this.#clean(catalog, { kind: 'segment', segment: log.oldestSegment }));
    if (catalog === null) return;
    const { unlisted } = differences(archive, catalog);
    await this.#cleanAll(catalog, unlisted, (file) => ({ kind: 'unlisted', ...file }));
    const { uploaded } = differences(archive, catalog);
    // An S3 outage must not delay the next pass.
    this.#deletingUploaded ??= this.#cleanAll(catalog, uploaded, (file) => ({ kind: 'data', file }))
      .catch(onFatal)
      .finally(() => (this.#deletingUploaded = null));
    // A checkpoint drops the index entries of the deleted segments.
    if (log.firstPosition > firstPosition) await checkpoints.saveDurably().catch(() => undefined);
    if (archive.sizeBytes < sizeBytes) await disk.check();
  }

  /** Nothing is applied meanwhile, so the catalog is that of the saved state, or a later one. */
  async #cleanDamagedLog(): Promise<boolean> {
    const { log, state } = this.#context;
    await this.#holdings.readAhead();
    const [damage] = log.damage;
    const later = this.#holdings.laterCatalog;
    if (damage === undefined) return false;
    const item = { kind: 'damaged-log', damage, isCatalogLater: later !== null } as const;
    return this.#clean(later ?? state.tables.archive.catalog, item);
  }

  /** Thousands of files can be kept for long, so those are skipped with one reading of the holdings. */
  async #cleanAll<T>(catalog: ArchiveCatalog, files: readonly T[], itemOf: (file: T) => Item) {
    const holdings = this.#holdings.read(catalog, []);
    const items = files.map(itemOf).filter((item) => decide(holdings, item).action !== 'keep');
    for (const item of items) await this.#clean(catalog, item);
  }

  /** No `await` separates the last decision from the deletion. @returns whether the item was deleted */
  async #clean(catalog: ArchiveCatalog | null, item: Item): Promise<boolean> {
    const steps = [];
    for (;;) {
      const decision = decide(this.#holdings.read(catalog, steps), item);
      if (decision.action === 'delete') {
        assertReplaced(item, steps);
        return this.#delete(item, decision);
      }
      if (decision.action === 'keep') {
        if (item.kind === 'segment') this.#noteKept(item.segment, decision.reason);
        return false;
      }
      steps.push({ step: decision, hasSucceeded: await this.#take(decision, catalog!) });
    }
  }

  async #take(step: Step, catalog: ArchiveCatalog): Promise<boolean> {
    const { archive, snapshots, objects } = this.#context;
    const { isSpaceShort, hasArchivedDamage } = this.#holdings;
    switch (step.what) {
      case 'checkpoint':
        return this.#isDurable(step.index);
      case 'state':
        return (await snapshots.saveThrough(step.index)) === null;
      case 'snapshot':
        return snapshots.covers(step.range.endPosition, isSpaceShort || hasArchivedDamage);
      case 'entries':
        return secureEntries(this.#context, this.#replacements, catalog, step.range).catch(
          this.#failed('the intact entries of a damaged log cannot be copied', step.range),
        );
      case 'majority':
        return majorityHas(this.#context, this.#gaps, step.files, hasArchivedDamage);
      case 'files':
        return this.#replacements.verify(step.files);
      case 'object':
        return objects.verifyData(step.file);
      case 'unindexed': {
        // A verification of the whole catalog would download the whole history.
        const range = await archive.dataRange(step.name);
        return range === null || this.#replacements.verify(overlapping(catalog.files, range));
      }
    }
  }

  #delete(item: Item, { endPosition, isCut = false }: Deletion): Promise<boolean> {
    if (item.kind === 'segment') return this.#deleteSegment(item.segment);
    if (item.kind === 'damaged-log') return this.#deleteDamagedLog(endPosition!, isCut);
    return item.kind === 'data' ? this.#remove(item.file.name, 'data') : this.#remove(item.name);
  }

  async #deleteSegment({ start, lastIndex }: SegmentRange): Promise<boolean> {
    const { log, disk, driver, clock, logger } = this.#context;
    const { peers } = driver.status();
    const peer = peers.find((one) => one.state !== 'needs-install' && one.matchIndex < lastIndex);
    await log.compactThrough(lastIndex);
    if (log.firstPosition === start) return false;
    this.#kept = null;
    logger.info({ throughIndex: lastIndex }, 'old commit log segment deleted');
    if (peer !== undefined && this.#warningLimiter.pass(clock.monotonicMs()) !== null)
      logger.warn({ peer: peer.id }, 'deleted log that a replica lacks; it will need a snapshot');
    await disk.check();
    return true;
  }

  /** @returns whether the replica reopens its data */
  async #deleteDamagedLog(endPosition: number, isCut: boolean): Promise<boolean> {
    const { log, logger, reopen } = this.#context;
    const failed = this.#failed('the rest of a damaged segment cannot be copied', { endPosition });
    if (isCut && !(await log.cutAtReopen(endPosition).catch(failed))) return false;
    while (!isCut && log.firstPosition < endPosition) {
      const { start, lastIndex } = log.oldestSegment;
      await log.compactThrough(lastIndex);
      if (log.firstPosition === start) break;
    }
    logger.warn({ endPosition }, 'archived log with damage deleted; reopening the data');
    reopen();
    return true;
  }

  #remove(file: string, part?: ArchivePart): Promise<boolean> {
    const failed = this.#failed('archive file cannot be deleted', { file });
    return this.#context.archive.remove(file, part).then(() => true, failed);
  }

  /** @returns the applied catalog, once it is durable */
  async #saveCatalog(): Promise<ArchiveCatalog | null> {
    const { state } = this.#context;
    const { catalog } = state.tables.archive;
    const isNew = catalog !== this.#durable;
    if (isNew && (catalog.endPosition === 0 || (await this.#isDurable(state.appliedIndex))))
      this.#durable = catalog;
    return catalog === this.#durable ? catalog : null;
  }

  /** Saves a checkpoint unless the last one has the entry. The checkpoint reports its own failure. */
  async #isDurable(index: number): Promise<boolean> {
    const { checkpoints } = this.#context;
    if (checkpoints.savedIndex < index) await checkpoints.saveDurably().catch(() => undefined);
    return checkpoints.savedIndex >= index;
  }

  #noteKept({ start, end }: SegmentRange, reason: Reason): void {
    const { state, log, clock } = this.#context;
    const isDue =
      start < log.activeSegment.start && end <= state.tables.archive.catalog.endPosition;
    this.#kept = isDue ? { reason, sinceMs: this.#kept?.sinceMs ?? clock.monotonicMs() } : null;
  }

  #failed(event: string, fields: object): (error: unknown) => false {
    const { clock, logger } = this.#context;
    return (error) => {
      if (this.#errorLimiter.pass(clock.monotonicMs()) !== null)
        logger.error({ ...fields, error: errorText(error) }, `${event}; ${CHECK_DISK}`);
      return false;
    };
  }
}

/** Checks the invariants of deletion.ts and snapshot-writer.ts, apart from the decision. */
function assertReplaced({ kind }: Item, steps: Holdings['steps']): void {
  // An unlisted file may have nothing to replace.
  if (kind === 'unlisted') return;
  const hasDone = (...names: Step['what'][]): boolean =>
    steps.some(({ step, hasSucceeded }) => hasSucceeded && names.includes(step.what));
  assert(hasDone('files', 'entries', 'object'), 'what replaces deleted data is verified');
  if (kind !== 'data') assert(hasDone('snapshot', 'state'), 'a snapshot covers deleted log');
}
