/*
 * The leader's part of the archive: it moves the log into archive files, and frees the space of dead
 * messages (docs/internals/archiver.md).
 *
 *   liveness.ts        which records are live, and how much of each file
 *   log-planner.ts     when to archive the log
 *   planner.ts         which files to drop, rewrite and merge
 *   repairs.ts         the inputs for a file that is missing or damaged
 *   jobs.ts            checkpoint, write, check (output-check.ts), propose
 *   select-records.ts  the records of an entry that a job keeps
 *   job-thread.ts      the worker thread that writes the files
 *
 * Invariants: one job runs at a time. The archiver changes only the catalog: each replica decides on
 * its own when an input is redundant. No failure here stops the process: even a failed assertion, such
 * as that of the first invariant in jobs.ts, only fails its job.
 */

import { posix } from 'node:path';
import {
  Cached,
  counter,
  errorText,
  gauge,
  LogRateLimiter,
  MqError,
  Slicer,
  withLabels,
  PeriodicTask,
  type ProbedMetric,
  type GroupMs,
} from '@raftmq/base';
import {
  type ArchiveFileInfo,
  type PeerSource,
  type PositionRange,
  type ReadCopy,
} from '@raftmq/broker-store';
import { notLeading } from '../../leader/common/leadership.js';
import { Downloads } from './downloads.js';
import { Failures, type ArchiverFailure } from './failures.js';
import { Jobs, type JobPlan } from './jobs.js';
import { Liveness } from './liveness.js';
import { endOfEntry, LogPlanner } from './log-planner.js';
import { archiverLimits, type ArchiverLimits, type ArchiverOptions } from './options.js';
import { fits, nextPlanMs, planFiles, type Conditions, type FileFacts } from './planner.js';
import { hasRequiredParts, lostLogFile, planCombination, planRegeneration } from './repairs.js';

/** What the archiver remembers while it leads. */
interface Term {
  lacksSpace?: boolean;
  readonly number: number;
  readonly liveness: Liveness;
  readonly logPlanner: LogPlanner;
  readonly failures: Failures;
  /** The listed files that this replica lacks, each with the monotonic time since when. */
  missingSinceMs: ReadonlyMap<ArchiveFileInfo, number>;
  readonly missing: Cached<Term['missingSinceMs']>;
  /** Until this time, and while the inputs of the last plan stay the same, no file is to be changed. */
  readonly settled: Cached<{ untilMs: GroupMs }>;
  /** `liveness` is valid for the log through this entry. */
  updated: { readonly index: number; readonly atMs: number };
  deadBytes: number;
  logLostSinceMs?: number;
}

/** The key of failures that concern no listed file. */
const LOG = '';
/** Without new entries, the topics are read again after this many intervals. */
const IDLE_INTERVALS = 10;
/** A pass reads every topic, so the pause after one that found no work grows with their number. */
const TOPICS_PER_INTERVAL = 2_000;
/**
 * The fraction of `regenerateAfterMs` for a file whose range is in the log. While it is missing, no
 * later segment can be deleted, so every new file doubles the space of its messages.
 */
const IN_LOG_WAIT_FRACTION = 0.1;
/** Files are planned again when the free space has changed by about this fraction. */
const FREE_SPACE_STEP = 1 / 32;
/** The files of a segment that does not fit may take this fraction of the free space. */
const PARTIAL_SEGMENT_FRACTION = 7 / 8;

/** Plans, runs, checks and proposes archive jobs while this replica leads. */
export class Archiver {
  readonly #options: ArchiverOptions;
  readonly #limits: ArchiverLimits;
  readonly #jobs: Jobs;
  readonly #downloads: Downloads;
  readonly #logLimiter = new LogRateLimiter(60_000);
  readonly #completed = { archive: 0, rewrite: 0, merge: 0, regenerate: 0, salvage: 0 };
  readonly #totals = { failures: 0, writtenBytes: 0, jobMs: 0 };
  #term: Term | null = null;
  #queue: Promise<unknown> = Promise.resolve();
  readonly #passes: PeriodicTask;
  #isBusy = false;
  #isClosed = false;

  constructor(options: ArchiverOptions) {
    this.#options = options;
    this.#limits = { ...archiverLimits, ...options.limits };
    this.#jobs = new Jobs(options, (term) => this.#leads(term));
    this.#downloads = new Downloads(options.archive);
    this.#passes = new PeriodicTask({
      clock: options.clock,
      intervalMs: () => (this.#isBusy ? 0 : this.#intervalMs()),
      run: () => this.runNow(),
    });
  }

  start(): void {
    this.#passes.start(this.#limits.intervalMs);
  }

  /** Resolves when no job is running. Close the job runner meanwhile to end a job early. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#passes.stop();
    this.#downloads.close();
    await this.#queue;
  }

  /** Whether a job needs the local parts of this file, as an input or as its undecided output. */
  isInUse(name: string): boolean {
    return this.#jobs.isInUse(name) || this.#downloads.has(name);
  }

  /** A follower has no failures. */
  status(): { readonly failures: readonly ArchiverFailure[] } {
    return { failures: this.#term?.failures.all ?? [] };
  }

  /**
   * Runs one pass after the current one. It never rejects: see {@link status}.
   * @returns whether the catalog has changed, so that more work may be due
   */
  runNow(): Promise<boolean> {
    return this.#enqueue(async () => {
      const term = this.#currentTerm();
      if (term === null) this.#downloads.release();
      const mayRun = term !== null && !this.#jobs.isUndecided;
      return (this.#isBusy = mayRun && (await this.#attempt(term, [LOG], () => this.#pass(term))));
    });
  }

  /**
   * Replaces a listed file with the records that the copies of its data part, the older files and the log
   * have between them.
   * @param acceptsLoss drops the other records. Otherwise the job fails if any of them is live.
   * @param inputs the older files and the log of other replicas
   * @throws MqError HA_NOT_AVAILABLE at a follower, PRECONDITION_FAILED if the file is not listed; the
   *   errors of the copies and of the job
   */
  async repair(
    name: string,
    copies: readonly ReadCopy[],
    acceptsLoss = false,
    inputs: readonly PeerSource[] = [],
  ): Promise<void> {
    const { archive, state } = this.#options;
    const listed = (): ArchiveFileInfo => {
      const file = state.tables.archive.file(name);
      if (file !== undefined) return file;
      throw new MqError(
        'PRECONDITION_FAILED',
        `archive file ${name} was replaced; run the command again`,
      );
    };
    await archive.repair.withRemains(listed(), copies, (remains) =>
      archive.repair.withPeerInputs(inputs, (peerInputs) =>
        this.#enqueue(async () => {
          const term = this.#currentTerm();
          if (term === null || this.#jobs.isUndecided) throw notLeading();
          await this.#survey(term);
          await this.#run(
            term,
            planCombination(this.#options, listed(), { remains, acceptsLoss, peerInputs }),
          );
        }),
      ),
    );
  }

  /**
   * Writes the records of an intact range of the log into a local file that is never listed. It serves
   * as an older file does. The replica need not lead, but its tables must be those of its saved state.
   * @throws the errors of the job
   */
  copyLog(range: PositionRange): Promise<ArchiveFileInfo> {
    return this.#enqueue(() => this.#jobs.copyLog(range));
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    const totals = this.#totals;
    return withLabels({ broker_group: brokerGroup }, [
      counter(
        'raftmq_archive_jobs_total',
        'Archive files that this replica wrote as the leader, by kind: archive, rewrite, merge, regenerate or salvage.',
        () => Object.entries(this.#completed).map(([kind, value]) => ({ labels: { kind }, value })),
        ['kind'],
      ),
      counter(
        'raftmq_archive_job_failures_total',
        'Archive jobs that failed. Each is retried.',
        () => totals.failures,
      ),
      counter(
        'raftmq_archive_job_seconds_total',
        'Time spent in completed archive jobs. A rate near 1 means that archiving cannot keep up.',
        () => totals.jobMs / 1000,
      ),
      counter(
        'raftmq_archive_written_bytes_total',
        'Bytes of the files that archive jobs wrote.',
        () => totals.writtenBytes,
      ),
      gauge(
        'raftmq_archive_dead_bytes',
        'Compressed bytes of deleted records that are still in local archive files; 0 at a follower.',
        () => this.#term?.deadBytes ?? 0,
      ),
    ]);
  }

  /** Whether the last attempt to archive the log found too little free space. */
  get lacksSpace(): boolean {
    return this.#term?.lacksSpace === true;
  }

  #intervalMs(): number {
    const intervals = this.#options.state.tables.topics.size / TOPICS_PER_INTERVAL;
    return this.#limits.intervalMs * Math.max(1, Math.min(IDLE_INTERVALS, intervals));
  }

  #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(work);
    this.#queue = result.catch(() => undefined);
    return result;
  }

  #leads(term: number): boolean {
    const { role, filling } = this.#options.state;
    return !this.#isClosed && role.writable && role.term === term && !filling;
  }

  #currentTerm(): Term | null {
    const { state, clock } = this.#options;
    const number = state.role.term;
    if (!this.#leads(number)) return (this.#term = null);
    if (this.#term?.number === number) return this.#term;
    const liveness = new Liveness(this.#options);
    return (this.#term = {
      number,
      liveness,
      logPlanner: new LogPlanner(this.#options, liveness),
      failures: new Failures(clock, this.#limits),
      missingSinceMs: new Map(),
      missing: new Cached(),
      settled: new Cached(),
      updated: { index: -1, atMs: 0 },
      deadBytes: 0,
    });
  }

  /** Runs at most one job of each sort, so that none starves the others. */
  async #pass(term: Term): Promise<boolean> {
    const { state, log } = this.#options;
    term.failures.expire();
    const lost = lostLogFile(state.tables.archive.catalog, log);
    if (lost !== null) return term.failures.mayTry(LOG) && this.#listLostLog(term, lost);
    let hasChanged = false;
    let conditions = await this.#survey(term);
    for (const step of [
      () => this.#changeFiles(term, conditions),
      () => this.#regenerate(term, conditions),
      () => this.#attempt(term, [LOG], () => this.#archiveLog(term, conditions)),
    ]) {
      if (!this.#leads(term.number) || this.#jobs.isUndecided || !(await step())) continue;
      hasChanged = true;
      conditions = await this.#survey(term);
    }
    return hasChanged;
  }

  /** Extends the catalog to the start of the log. */
  async #listLostLog(term: Term, lost: ArchiveFileInfo): Promise<boolean> {
    const { clock } = this.#options;
    // A replica that has the segments takes over meanwhile.
    term.logLostSinceMs ??= clock.monotonicMs();
    if (clock.monotonicMs() - term.logLostSinceMs < this.#limits.regenerateAfterMs) return false;
    await this.#jobs.listMissing(term.number, lost);
    return true;
  }

  async #survey(term: Term): Promise<Conditions> {
    const { state, archive, disk, clock, isDiskShort } = this.#options;
    const limits = this.#limits;
    // The directory of the archive may not exist yet.
    const usage = await disk
      .usage(archive.directory)
      .catch(() => disk.usage(posix.dirname(archive.directory)));
    const conditions = {
      ...usage,
      totalBytes: Math.min(usage.totalBytes, this.#options.smallestDiskBytes?.() ?? Infinity),
      nowMs: clock.wallMs(),
      isDiskShort: isDiskShort(),
      limits,
    };
    const slicer = new Slicer(clock);
    const index = state.appliedIndex;
    const atMs = clock.monotonicMs();
    if (
      index !== term.updated.index ||
      atMs - term.updated.atMs >= IDLE_INTERVALS * limits.intervalMs
    ) {
      await term.liveness.readTimers();
      await slicer.run(term.liveness.update(conditions));
      term.updated = { index, atMs };
    }
    await slicer.run(term.liveness.measure());
    return conditions;
  }

  async #archiveLog(term: Term, conditions: Conditions): Promise<boolean> {
    const { state, log } = this.#options;
    if (!term.failures.mayTry(LOG)) return false;
    const fromPosition = state.tables.archive.catalog.endPosition;
    const range = { fromPosition, endPosition: endOfEntry(log, term.updated.index) };
    const endPosition = await term.logPlanner.plan(range, conditions);
    const isDue = endPosition > fromPosition;
    term.lacksSpace = isDue;
    if (isDue) {
      requireSpace(endPosition - fromPosition, conditions);
      requireSpaceForSegment(this.#options, conditions);
      term.lacksSpace = false;
      await this.#run(term, {
        kind: 'archive',
        fromPosition,
        endPosition,
        files: [],
        replaces: [],
      });
    }
    term.failures.delete(LOG);
    return isDue;
  }

  async #changeFiles(term: Term, conditions: Conditions): Promise<boolean> {
    const { state, archive, clock } = this.#options;
    const settled = term.settled.get(this.#planInputs(term, conditions), () => ({ untilMs: 0 }));
    if (conditions.nowMs < settled.untilMs) return false;
    const facts = await new Slicer(clock).map(state.tables.archive.catalog.files, (file) =>
      this.#factsOf(term, file),
    );
    term.deadBytes = facts.reduce(
      (total, { file, usage }) => total + (file.location === '' ? (usage?.deadBytes ?? 0) : 0),
      0,
    );
    const plan = await new Slicer(clock).run(planFiles(facts, conditions));
    if (plan === null) {
      settled.untilMs = await new Slicer(clock).run(nextPlanMs(facts, conditions));
      this.#downloads.release();
      return false;
    }
    const { kind, files } = plan;
    const names = files.map(({ name }) => name);
    const range = { fromPosition: files[0]!.fromPosition, endPosition: files.at(-1)!.endPosition };
    const remote = files.filter(
      (file) => file.location !== '' && term.liveness.usageOf(file)!.liveBytes > 0,
    );
    if (remote.some(({ name }) => !archive.holds(name, 'data'))) {
      if (this.#downloads.canStart)
        void this.#attempt(term, names, () => this.#downloads.fetch(remote));
      return false;
    }
    return this.#attempt(term, names, async () => {
      if (kind !== 'drop') return this.#run(term, { kind, ...range, files, replaces: files });
      await this.#jobs.drop(term.number, files, range.endPosition);
      for (const name of names) term.failures.delete(name);
    });
  }

  /** All that a plan depends on, except the time. */
  #planInputs({ liveness, failures }: Term, conditions: Conditions): unknown[] {
    const { state, archive } = this.#options;
    return [
      state.tables.archive.catalog,
      archive.version,
      liveness.filesVersion,
      failures.paused.join(),
      this.#downloads.canStart,
      conditions.isDiskShort,
      conditions.totalBytes,
      Math.round(Math.log(conditions.freeBytes) / FREE_SPACE_STEP),
    ];
  }

  #factsOf({ liveness, failures }: Term, file: ArchiveFileInfo): FileFacts {
    const { archive } = this.#options;
    const { name, location } = file;
    const usage = liveness.usageOf(file);
    const hasData =
      usage?.liveBytes === 0 ||
      archive.holds(name, 'data') ||
      (location !== '' && this.#downloads.canStart);
    return {
      file,
      usage,
      hasLostOffsets: liveness.hasLostOffsets(file),
      isUsable: hasData && archive.holds(name, 'index') && failures.mayTry(name),
    };
  }

  async #regenerate(term: Term, conditions: Conditions): Promise<boolean> {
    const { state, archive, log, clock } = this.#options;
    const { failures } = term;
    const { catalog } = state.tables.archive;
    const nowMs = clock.monotonicMs();
    term.missingSinceMs = term.missing.get([catalog, archive.version], () => {
      const missing = catalog.files.filter((file) => !hasRequiredParts(archive, file));
      return new Map(missing.map((file) => [file, term.missingSinceMs.get(file) ?? nowMs]));
    });
    const plans = await new Slicer(clock).map([...term.missingSinceMs], ([file, sinceMs]) => {
      const fraction = file.endPosition > log.firstPosition ? IN_LOG_WAIT_FRACTION : 1;
      const isDue = nowMs - sinceMs >= fraction * this.#limits.regenerateAfterMs;
      return isDue && failures.mayTry(file.name) ? planRegeneration(this.#options, file) : null;
    });
    const plan = plans.find((one) => one !== null);
    if (plan === undefined) return false;
    const { name, data, index } = plan.replaces[0]!;
    return this.#attempt(term, [name], () => {
      requireSpace(data.sizeBytes + index.sizeBytes, conditions);
      return this.#run(term, plan);
    });
  }

  async #run({ number, liveness, failures }: Term, plan: JobPlan): Promise<void> {
    const { state, clock, logger } = this.#options;
    const { kind, fromPosition } = plan;
    const startMs = clock.monotonicMs();
    this.#isBusy = true;
    const topics = plan.combine === undefined ? liveness.topics : liveness.topicsForRepair;
    const { name, endPosition, data, index } = await this.#jobs.run(number, plan, topics);
    const tookMs = Math.round(clock.monotonicMs() - startMs);
    const sizeBytes = data.sizeBytes + index.sizeBytes;
    this.#completed[kind]++;
    this.#totals.writtenBytes += sizeBytes;
    this.#totals.jobMs += tookMs;
    for (const replaced of plan.replaces) failures.delete(replaced.name);
    logger.info(
      { file: name, kind, fromPosition, endPosition, sizeBytes, tookMs },
      'archive file written',
    );
    const listed = state.tables.archive.file(name);
    if (listed !== undefined) await new Slicer(clock).run(liveness.written(listed));
  }

  /** @returns false if `work` returns false or fails. A failure delays further work on `files`. */
  async #attempt(
    term: Term,
    files: readonly string[],
    work: () => Promise<boolean | void>,
  ): Promise<boolean> {
    const { clock, logger } = this.#options;
    try {
      return (await work()) !== false;
    } catch (error) {
      if (!this.#leads(term.number)) return false;
      this.#totals.failures++;
      for (const file of files) term.failures.add(file, error);
      const suppressed = this.#logLimiter.pass(clock.monotonicMs());
      if (suppressed !== null)
        logger.warn(
          { file: files[0], error: errorText(error), suppressed },
          'archive job failed; will retry',
        );
      return false;
    }
  }
}

/** Only a whole segment frees space, so ever smaller jobs would otherwise fill the disk. */
function requireSpaceForSegment({ state, log }: ArchiverOptions, { freeBytes }: Conditions): void {
  const { files, endPosition } = state.tables.archive.catalog;
  const { start, end } = log.segmentsIn(endPosition, endPosition + 1)[0]!;
  const writtenBytes = files
    .filter(({ fromPosition, location }) => fromPosition >= start && location === '')
    .reduce((total, { data, index }) => total + data.sizeBytes + index.sizeBytes, 0);
  if (writtenBytes <= (writtenBytes + freeBytes) * PARTIAL_SEGMENT_FRACTION) return;
  const restBytes = Math.ceil((writtenBytes * (end - endPosition)) / (endPosition - start));
  // The estimate is unreliable for tiny files.
  if (restBytes <= Math.max(freeBytes, archiverLimits.minJobBytes)) return;
  throw new MqError(
    'DISK_FULL',
    `archiving the rest of a log segment needs about ${restBytes} bytes, and ${freeBytes} bytes are free; enlarge the disk, delete other files from it, or purge the largest topics`,
  );
}

function requireSpace(sizeBytes: number, conditions: Conditions): void {
  if (fits(sizeBytes, conditions)) return;
  throw new MqError(
    'DISK_FULL',
    `an archive file of up to ${sizeBytes} bytes needs twice that space, and ${conditions.freeBytes} bytes are free; enlarge the disk, or delete other files from it`,
  );
}
