/*
 * The loop that makes the disk of a replica match the catalog of archive files. It is their
 * replication, rebuild and repair, and the only code that shortens the log.
 *
 *   fetch/           finds what this replica lacks, and gets it from other replicas, the bucket and local copies
 *   deletion.ts      decides what may be deleted, from what holdings.ts reads
 *   cleaner.ts       takes the steps of that decision, with file-quorum.ts and log-copies.ts
 *   segments.ts      closes the active segment
 *   copies.ts        what the other replicas can read; the transfer of leadership
 *   completeness.ts  whether this replica is complete
 *   promotion.ts     whether a promotion would lose messages
 *
 * write/ and bucket/ have loops of their own, which write the files and move them to S3.
 */

import { MqError, counter, gauge, withLabels, PeriodicTask, type ProbedMetric } from '@raftmq/base';
import { type ArchiveFileInfo, type PositionRange } from '@raftmq/broker-store';
import { type StorageCondition } from '../maintenance/damage/storage-faults.js';
import { Cleaner } from './cleaner.js';
import { firstEndingAfter } from '../state/combined-log.js';
import { Completeness } from './completeness.js';
import { ArchiveCopies } from './copies.js';
import { ExpectedFiles } from './fetch/expected-files.js';
import { Fetcher } from './fetch/fetcher.js';
import { lackedFiles, type LackedFile } from './fetch/inventory.js';
import {
  SYNC_LIMITS,
  type ArchiveSyncOptions,
  type FileListing,
  type InputListing,
  type InputRequest,
  type PartRequest,
  type SyncContext,
  type VerifiedLog,
} from './fetch/options.js';
import { PartServer } from './fetch/part-server.js';
import { listInputs, readEntries } from './fetch/peer-inputs.js';
import { removeFilesAfterLog, requireNoLoss } from './promotion.js';
import { ReplacementCheck } from './fetch/replacement-check.js';
import { ReturningFiles } from './fetch/returning-files.js';
import { HoldingsReader } from './holdings.js';
import { limitSegmentSize, rollIfDue } from './segments.js';

/** What a replica lacks of the listed files. */
export interface ArchiveProgress {
  /** The undamaged files whose messages it cannot read, and the bytes that it has yet to fetch of them. */
  readonly missingFiles: number;
  readonly missingBytes: number;
  readonly damagedFiles: number;
  /** The files that it should have fetched by now, although it still has their messages. */
  readonly overdueFiles: number;
  /** Why a fetch failed; '' if none did. */
  readonly failure: string;
}

/** Combines the changes of the catalog that follow each other closely. */
const WAKE_DELAY_MS = 20;
/** The archiver waits up to 15 minutes to fill a file. */
const ARCHIVE_GRACE_MS = 30 * 60_000;
/** The archiver leaves a little log without messages. */
const ARCHIVE_REST_BYTES = 2 * 1024 * 1024;
/** A listing of this many files fits into one response. */
const LISTED_FILES_MAX = 10_000;
const PROGRESS_INTERVAL_MS = 30_000;

export class ArchiveSync {
  readonly copies: ArchiveCopies;
  readonly completeness: Completeness;
  readonly holdings: HoldingsReader;
  readonly cleaner: Cleaner;
  readonly #expected: ExpectedFiles;
  readonly #returning: ReturningFiles;
  readonly #context: SyncContext;
  readonly #fetcher: Fetcher;
  readonly #replacements: ReplacementCheck;
  readonly #server: PartServer;
  /** An earlier end of the log that is not archived yet, with its monotonic time. */
  #unarchived = { position: 0, atMs: Infinity };
  /** By the start of a file, which its replacements share. In monotonic time. */
  #lackedSinceMs = new Map<number, number>();
  /** null while no file is missing. */
  #progressLoggedAtMs: number | null = null;
  #progress: ArchiveProgress;
  readonly #passes: PeriodicTask;
  #running: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(options: ArchiveSyncOptions) {
    this.#context = {
      ...options,
      limits: { ...SYNC_LIMITS, ...options.limits },
      isInUse: (name) =>
        this.#fetcher.isFetching(name) ||
        this.#expected.has(name) ||
        options.archiver.isInUse(name),
      isExpected: (name) => this.#expected.has(name),
      installWait: () => this.#expected.wait(),
      onRepaired: () => {
        this.#server.reset();
        options.onRepaired?.();
      },
    };
    this.#server = new PartServer(this.#context);
    this.copies = new ArchiveCopies(this.#context);
    this.#fetcher = new Fetcher(this.#context, this.#wake);
    this.#replacements = new ReplacementCheck(this.#context, this.#wake);
    this.#expected = new ExpectedFiles(
      this.#context,
      this.#replacements,
      (file) => this.#fetcher.failureOf(file),
      this.#wake,
    );
    options.inbox.guard = this.#expected;
    this.#returning = new ReturningFiles(this.#context, this.#wake);
    this.completeness = new Completeness(this.#context);
    this.holdings = new HoldingsReader(this.#context, this.#expected);
    this.cleaner = new Cleaner(this.#context, this.holdings, this.#replacements);
    this.#progress = this.#summarize([]);
    const { clock, limits } = this.#context;
    this.#passes = new PeriodicTask({
      clock,
      intervalMs: limits.intervalMs,
      run: () => this.runNow(),
    });
  }

  start(): void {
    limitSegmentSize(this.#context);
    this.#context.state.tables.archive.watchers.add(this.#wake);
    this.#passes.start(WAKE_DELAY_MS);
  }

  /** Runs a pass after the current one. It does not wait for fetches, and never rejects. */
  runNow(): Promise<void> {
    return (this.#running = this.#running.then(async () => {
      try {
        if (!this.#isClosed) await this.#pass();
      } catch (error) {
        this.#isClosed = true;
        this.#context.onFatal(error);
      }
    }));
  }

  /** Resolves when no fetch and no deletion is in progress. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#passes.stop();
    this.#context.state.tables.archive.watchers.delete(this.#wake);
    this.holdings.isClosed = true;
    this.#replacements.close();
    await Promise.all([this.#fetcher.close(), this.#returning.close()]);
    await this.#running;
  }

  /** Reads for another replica; null if there is no such copy. */
  serve(request: PartRequest): Promise<Buffer | null> {
    return this.#server.read(request);
  }

  /**
   * The positions that this replica cannot read, in order. The last range has no end.
   * @param filesOnly counts only the listed files, which a snapshot install keeps
   */
  gaps(filesOnly = false): PositionRange[] {
    return filesOnly ? this.cleaner.fileGaps() : this.copies.gaps();
  }

  /** The listed files that end after a position, for a replica that needs a snapshot. */
  listFiles(fromPosition: number): FileListing {
    const { state, log } = this.#context;
    const { files, endPosition } = state.tables.archive.catalog;
    const first = firstEndingAfter(files, fromPosition);
    return {
      files: files.slice(first, first + LISTED_FILES_MAX),
      endPosition: files[first + LISTED_FILES_MAX]?.fromPosition ?? endPosition,
      logPosition: log.firstPosition,
    };
  }

  /** See {@link listInputs}. */
  listInputs(request: InputRequest): InputListing {
    return listInputs(this.#context, request);
  }

  /** See {@link readEntries}. */
  readEntries(request: InputRequest): Promise<Buffer> {
    return readEntries(this.#context, request);
  }

  /** Verifies the next entries of a range, for a replica that is about to discard its own copy. */
  async verifyLog({ fromPosition, endPosition }: PositionRange): Promise<VerifiedLog> {
    const { log, limits, driver } = this.#context;
    const bytesMax = Math.min(limits.chunkBytes, endPosition - fromPosition);
    const readEnd = await log.verify(fromPosition, bytesMax);
    // Acknowledged entries may have followed the end of an unverified log.
    const mayBeLost = readEnd <= fromPosition && driver.status().recovery === 'log-unverified';
    if (fromPosition < log.firstPosition || mayBeLost)
      return { endPosition: fromPosition, hasGap: true };
    const damage = log.damage.find((range) => range.endPosition > fromPosition);
    const hasGap = damage !== undefined && damage.fromPosition <= readEnd;
    return { endPosition: hasGap ? damage.fromPosition : readEnd, hasGap };
  }

  /** See `ExpectedFiles.hold`. */
  holdFiles(files: readonly ArchiveFileInfo[]): boolean {
    return this.#expected.hold(files);
  }

  /**
   * Makes this slave the master. The promotion is durable once the replica is writable.
   * @throws MqError PRECONDITION_FAILED if it would lose confirmed messages and that is not allowed,
   *   or if `RaftDriver.promote` refuses; ARCHIVE_UNAVAILABLE if the disk fails
   */
  async promote(request: { dryRun: boolean; allowsMessageLoss: boolean }): Promise<void> {
    const check = (dryRun: boolean): void => {
      if (!request.allowsMessageLoss) requireNoLoss(this.#context);
      const refusal = this.#context.driver.promote(dryRun);
      if (refusal !== null)
        throw new MqError(
          'PRECONDITION_FAILED',
          `this replica cannot be promoted now (${refusal})`,
        );
    };
    check(true);
    if (request.dryRun) return;
    this.#expected.cancel();
    await this.#fetcher.endUnwanted();
    await removeFilesAfterLog(this.#context);
    check(false);
  }

  /** Whether this leader has asked every source for a file, and none has some of its live records. */
  isLost(file: ArchiveFileInfo): boolean {
    return (
      this.#fetcher.isLost(file) || this.#context.state.tables.archive.file(file.name) === undefined
    );
  }

  progress(): ArchiveProgress {
    return this.#summarize(lackedFiles(this.#context));
  }

  /** The number of files that this replica has yet to fetch or repair. */
  readonly missingOrDamaged = (): number => {
    const { missingFiles, damagedFiles } = this.progress();
    return missingFiles + damagedFiles;
  };

  /** What other replicas need to know before they stop, or transfer leadership to this one. */
  get condition(): StorageCondition {
    const kind = this.completeness.awaited()?.kind;
    if (kind === undefined) return '';
    return kind === 'damaged' ? 'damaged' : 'rebuilding';
  }

  /**
   * Whether archive files will replace the damaged log without an operator: this replica fetches them
   * for an install, or is the only voter and deletes its log through the damage.
   */
  get replacesDamagedLog(): boolean {
    if (this.#expected.wait() !== null) return true;
    return this.holdings.blocksOnlyVoter && this.holdings.hasArchivedDamage;
  }

  /** A lower bound on how far archiving is behind `archiveAfterMs`; 0 while the delay is normal. */
  get overdueMs(): number {
    const { clock, settings } = this.#context;
    const lateMs = clock.monotonicMs() - this.#unarchived.atMs - settings.archiveAfterMs;
    return lateMs > ARCHIVE_GRACE_MS ? Math.round(lateMs) : 0;
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    return withLabels({ broker_group: brokerGroup }, [
      gauge(
        'raftmq_archive_missing_files',
        'Archive files that this replica must fetch before it can read their messages.',
        () => this.#progress.missingFiles,
      ),
      gauge(
        'raftmq_archive_missing_bytes',
        'Bytes of the missing archive files that remain to be fetched.',
        () => this.#progress.missingBytes,
      ),
      gauge(
        'raftmq_archive_damaged_files',
        'Damaged archive files that are not repaired yet.',
        () => this.#progress.damagedFiles,
      ),
      gauge(
        'raftmq_archive_under_replicated_files',
        'New archive files that this replica has lacked for over a minute. It keeps the data that they replace.',
        () => this.#progress.overdueFiles,
      ),
      gauge(
        'raftmq_archive_overdue_seconds',
        'How far archiving is behind archiveAfterMs; 0 if by less than 30 minutes.',
        () => this.overdueMs / 1000,
      ),
      counter(
        'raftmq_archive_fetched_bytes_total',
        'Bytes of archive files fetched from other replicas or the bucket.',
        () => this.#fetcher.fetchedBytes,
      ),
      counter(
        'raftmq_archive_fetch_failures_total',
        'Fetches of archive files that failed at every source, or for lack of disk space.',
        () => this.#fetcher.failedFetches,
      ),
    ]);
  }

  readonly #wake = (): void => this.#passes.wake(WAKE_DELAY_MS);

  async #pass(): Promise<void> {
    const { clock, state, log } = this.#context;
    const nowMs = clock.monotonicMs();
    const restBytes = this.#unarchived.position - state.tables.archive.catalog.endPosition;
    if (restBytes <= ARCHIVE_REST_BYTES)
      this.#unarchived = { position: log.endPosition, atMs: nowMs };
    const lacked = lackedFiles(this.#context);
    const before = this.#lackedSinceMs;
    this.#lackedSinceMs = new Map();
    for (const { file, isReadable } of lacked)
      if (isReadable)
        this.#lackedSinceMs.set(file.fromPosition, before.get(file.fromPosition) ?? nowMs);
    this.#progress = this.#summarize(lacked);
    this.#logProgress(nowMs);
    const isReplaying = this.#isReplaying();
    this.#fetcher.want(
      this.#returning.take(isReplaying ? [] : lacked).concat(this.#expected.check()),
    );
    this.completeness.check();
    this.copies.check(lacked.filter(({ isReadable }) => !isReadable).length);
    await rollIfDue(this.#context);
    if (!isReplaying) await this.cleaner.run();
  }

  /**
   * Whether the catalog may be older than the files, as after a rebuild of the state store. A replay
   * that waits at a damaged entry or for a snapshot does not count, because it may need a file or a deletion.
   */
  #isReplaying(): boolean {
    const isIntact = this.#context.log.damage.length === 0;
    return this.holdings.isReplaying && isIntact && this.#expected.wait() === null;
  }

  #summarize(lacked: readonly LackedFile[]): ArchiveProgress {
    const { clock, limits } = this.#context;
    const dueSinceMs = clock.monotonicMs() - limits.overdueMs;
    const total = {
      missingFiles: 0,
      missingBytes: 0,
      damagedFiles: 0,
      overdueFiles: 0,
      failure: '',
    };
    for (const { file, parts, isDamaged, isReadable } of lacked) {
      total.failure ||= this.#fetcher.failureOf(file);
      if (isDamaged) total.damagedFiles++;
      else if (!isReadable) {
        total.missingFiles++;
        for (const part of parts) total.missingBytes += file[part].sizeBytes;
      } else if ((this.#lackedSinceMs.get(file.fromPosition) ?? Infinity) <= dueSinceMs)
        total.overdueFiles++;
    }
    return total;
  }

  #logProgress(nowMs: number): void {
    const { logger } = this.#context;
    const { missingFiles, missingBytes } = this.#progress;
    if (missingFiles === 0) {
      if (this.#progressLoggedAtMs !== null) logger.info({}, 'no archive file is missing any more');
      this.#progressLoggedAtMs = null;
    } else if (nowMs - (this.#progressLoggedAtMs ?? -Infinity) >= PROGRESS_INTERVAL_MS) {
      this.#progressLoggedAtMs = nowMs;
      logger.info({ missingFiles, missingBytes }, 'fetching missing archive files');
    }
  }
}
