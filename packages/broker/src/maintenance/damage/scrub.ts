/*
 * The scrub: reads everything that a replica stores and verifies its checksums, so that damage is
 * found while other replicas still have an intact copy (ADR 0065).
 *
 * One loop verifies a list of targets in slices, one slice at a time. It repairs nothing: a store
 * reacts to the damage as it does for any other reader. A background pass is spread over
 * `scrubIntervalMs`, and never exceeds `maxScrubBytesPerSecond`.
 */

import {
  counter,
  errorText,
  gauge,
  samplesBy,
  withLabels,
  type CancelTimer,
  type Clock,
  type Logger,
  type ProbedMetric,
  type GroupMs,
} from '@raftmq/base';
import {
  type ScrubFile,
  type ScrubPass,
  type ScrubProgress,
  type Verifiable,
} from '@raftmq/broker-store';
import { type BrokerSettings } from '../../config/settings.js';

/** A kind of stored data. */
export interface ScrubTarget extends Verifiable {
  /** Appears in the progress file, in metrics and in the admin API. */
  readonly name: string;
  /**
   * Set for at most one target. A failed read of it is no damage, and only makes the pass incomplete.
   * If it is large, background passes verify it in parts, so that it does not delay the local targets.
   */
  readonly isRemote?: boolean;
  /** The cursor after a place that cannot be read; null skips the rest of the target. */
  skip?(cursor: string): string | null;
  /** An estimate of the bytes that a pass verifies; 0 if there is none. */
  sizeBytes(): number;
  /** The number of damaged places that wait for their repair, if the store tracks them. */
  unrepaired?(): number;
}

interface ScrubOptions {
  /** At least one. */
  readonly targets: readonly ScrubTarget[];
  readonly file: Pick<ScrubFile, 'load' | 'save'>;
  /** Call {@link Scrub.reschedule} after a change. */
  readonly settings: Pick<BrokerSettings, 'scrubIntervalMs' | 'maxScrubBytesPerSecond'>;
  /** Tells the time of the group, which does not jump. */
  readonly clock: Clock<GroupMs>;
  readonly logger: Logger;
}

/** Bounds the work in one turn of the event loop to a few milliseconds. */
export const SLICE_BYTES = 512 * 1024;
/** A replica that has just started needs its disk to catch up. */
const START_DELAY_MS = 60_000;
const SAVE_INTERVAL_MS = 60_000;
const TIMER_MAX_MS = 3_600_000;
/** A slice that fails is read again, because its store may repair it meanwhile. */
const ATTEMPTS_MAX = 5;
const RETRY_MS = 1_000;
/** The next pass is planned to end this many intervals after the last complete one. */
const PLANNED_INTERVALS = 2;
/** The scrub is overdue this many intervals after the last complete pass. */
const OVERDUE_INTERVALS = 3;

/** Runs the background passes, and those that an operator requests. */
export class Scrub {
  readonly #options: ScrubOptions;
  readonly #progress: ScrubProgress;
  readonly #openedAtMs: number;
  /** The targets that could not be read to their end. */
  readonly #unreadable = new Set<string>();
  readonly #damageFound: Map<string, number>;
  #verifiedBytes = 0;
  #failedAttempts = 0;
  /** When the last slice began, in monotonic time, and its size for the rate limit. */
  #lastSlice = { atMs: -Infinity, sizeBytes: 0, hasFailed: false };
  #savedAtMs = -Infinity;
  #isSaved = true;
  #cancel: CancelTimer | null = null;
  #running: Promise<void> | null = null;
  #isClosed = false;

  private constructor(options: ScrubOptions, saved: ScrubProgress | null) {
    const { clock, targets } = options;
    const nowMs = clock.wallMs();
    this.#options = options;
    this.#openedAtMs = clock.monotonicMs();
    this.#damageFound = new Map(targets.map(({ name }) => [name, 0]));
    // A time in the future was written under a wrong clock, and would suspend the scrub.
    const isUsable =
      saved !== null &&
      Math.max(saved.verifiedAtMs, (saved.current ?? saved.last)?.startedAtMs ?? 0) <=
        nowMs + TIMER_MAX_MS;
    this.#progress = isUsable ? saved : { verifiedAtMs: nowMs, current: null, last: null };
  }

  /** Loads the saved progress. Nothing is verified before {@link reschedule}. */
  static async open(options: ScrubOptions): Promise<Scrub> {
    return new Scrub(options, await options.file.load());
  }

  /** The pass in progress, and the one that ended last. */
  get passes(): Readonly<Pick<ScrubProgress, 'current' | 'last'>> {
    return this.#progress;
  }

  /** The time since the last complete pass ended, or else since the scrub first started. */
  get ageMs(): number {
    return Math.max(0, this.#options.clock.wallMs() - this.#progress.verifiedAtMs);
  }

  /** Whether several passes should have ended by now, at the rate that the settings allow. */
  get isOverdue(): boolean {
    const { scrubIntervalMs, maxScrubBytesPerSecond } = this.#options.settings;
    const { current, last } = this.#progress;
    const passMs = (1000 * ((current ?? last)?.totalBytes ?? 0)) / maxScrubBytesPerSecond;
    const limitMs = OVERDUE_INTERVALS * Math.max(scrubIntervalMs, passMs, START_DELAY_MS);
    return maxScrubBytesPerSecond > 0 && this.ageMs > limitMs;
  }

  /** By target, the number of damaged places that are known and not repaired. */
  unrepaired(): Map<string, number> {
    return new Map(
      this.#options.targets.map((target) => [
        target.name,
        (target.unrepaired?.() ?? 0) + Number(this.#unreadable.has(target.name)),
      ]),
    );
  }

  /**
   * Replaces the background pass with one that starts now. If a requested pass is in progress, only
   * its rate changes. Resolves when a restart would continue the pass.
   */
  async request(bytesPerSecond: number): Promise<void> {
    const { current } = this.#progress;
    const pass =
      current !== null && current.requestedBytesPerSecond > 0 ? current : this.#begin(true);
    pass.requestedBytesPerSecond = bytesPerSecond;
    await this.#save();
    this.reschedule();
  }

  /** Sets the timer for the next slice. */
  reschedule(): void {
    this.#cancel?.();
    if (this.#isClosed || this.#running !== null) return;
    const delayMs = this.#delayMs();
    if (delayMs === Infinity) return;
    this.#cancel = this.#options.clock.setTimer(Math.min(delayMs, TIMER_MAX_MS), () => {
      if (delayMs > TIMER_MAX_MS) return this.reschedule();
      this.#running = this.#step().finally(() => {
        this.#running = null;
        this.reschedule();
      });
    });
  }

  /** Waits for the slice in progress, and saves the progress. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#cancel?.();
    await this.#running;
    if (!this.#isSaved) await this.#save();
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    return withLabels({ broker_group: brokerGroup }, [
      gauge(
        'raftmq_scrub_age_seconds',
        'Time since the last complete scrub of this replica ended, or else since its scrub first started.',
        () => this.ageMs / 1000,
      ),
      gauge(
        'raftmq_scrub_overdue',
        '1 if no scrub was completed in three times the duration that the settings allow for one.',
        () => Number(this.isOverdue),
      ),
      counter(
        'raftmq_scrub_verified_bytes_total',
        'Bytes that the scrub has read and verified.',
        () => this.#verifiedBytes,
      ),
      counter(
        'raftmq_scrub_damage_found_total',
        'Damaged places that the scrub has found, by kind of data.',
        () => samplesBy('target', this.#damageFound),
        ['target'],
      ),
    ]);
  }

  /** The time until the next slice is due; Infinity if there is none. */
  #delayMs(): number {
    const { clock, settings } = this.#options;
    const { scrubIntervalMs, maxScrubBytesPerSecond } = settings;
    const requestedRate = this.#progress.current?.requestedBytesPerSecond ?? 0;
    const { atMs, sizeBytes } = this.#lastSlice;
    const bytesPerSecond = requestedRate || maxScrubBytesPerSecond;
    if (bytesPerSecond === 0) return Infinity;
    const pauseMs = (1000 * sizeBytes) / bytesPerSecond;
    const allowedAtMs = atMs + Math.max(pauseMs, this.#failedAttempts > 0 ? RETRY_MS : 0);
    if (requestedRate > 0) return Math.max(0, allowedAtMs - clock.monotonicMs());
    const startsAtMs = this.#openedAtMs + Math.min(START_DELAY_MS, scrubIntervalMs);
    return Math.max(
      0,
      Math.max(allowedAtMs, startsAtMs) - clock.monotonicMs(),
      this.#plannedAtMs() - clock.wallMs(),
    );
  }

  /** When the next background slice is planned, in Unix milliseconds. */
  #plannedAtMs(): GroupMs {
    const { scrubIntervalMs } = this.#options.settings;
    const { current, last, verifiedAtMs } = this.#progress;
    if (current === null) return last === null ? 0 : last.startedAtMs + scrubIntervalMs;
    const { startedAtMs, verifiedBytes, totalBytes } = current;
    const endMs = Math.min(
      startedAtMs + scrubIntervalMs,
      verifiedAtMs + PLANNED_INTERVALS * scrubIntervalMs,
    );
    const fraction = totalBytes < SLICE_BYTES ? 0 : Math.min(1, verifiedBytes / totalBytes);
    return startedAtMs + fraction * (endMs - startedAtMs);
  }

  #begin(isRequested = false): ScrubPass {
    const { targets, clock, settings } = this.#options;
    this.#failedAttempts = 0;
    let localBytes = 0;
    let remoteBytes = 0;
    for (const target of targets)
      if (target.isRemote) remoteBytes += target.sizeBytes();
      else localBytes += target.sizeBytes();
    const intervalBytes = (settings.maxScrubBytesPerSecond * settings.scrubIntervalMs) / 1000;
    const leftBytes = isRequested
      ? Number.MAX_SAFE_INTEGER
      : Math.max(localBytes, Math.floor(intervalBytes) - localBytes);
    const cursor = isRequested ? '' : (this.#progress.remote?.cursor ?? '');
    this.#progress.remote = { cursor, leftBytes };
    return (this.#progress.current = {
      startedAtMs: clock.wallMs(),
      requestedBytesPerSecond: 0,
      totalBytes: localBytes + Math.min(remoteBytes, leftBytes),
      verifiedBytes: 0,
      target: targets[0]!.name,
      cursor: '',
      damage: {},
      isIncomplete: false,
    });
  }

  async #step(): Promise<void> {
    const { targets, clock } = this.#options;
    const pass = this.#progress.current ?? this.#begin();
    let target = targets.find(({ name }) => name === pass.target);
    // Another version of RaftMQ, with other targets, has saved this pass.
    if (target === undefined) [target, pass.cursor] = [targets[0]!, ''];
    pass.target = target.name;
    this.#lastSlice = { atMs: clock.monotonicMs(), sizeBytes: SLICE_BYTES, hasFailed: false };
    this.#isSaved = false;
    const remote = target.isRemote ? this.#progress.remote : undefined;
    pass.cursor = remote?.cursor ?? pass.cursor;
    let cursor = await this.#verify(pass, target);
    if (pass !== this.#progress.current) return;
    if (remote !== undefined) {
      // After an outage, the next pass continues at the same place.
      remote.cursor = cursor ?? (this.#lastSlice.hasFailed ? remote.cursor : '');
      if (!this.#lastSlice.hasFailed) remote.leftBytes -= this.#lastSlice.sizeBytes;
      if (remote.leftBytes <= 0) cursor = null;
    }
    pass.cursor = cursor ?? '';
    if (cursor === null) {
      const next = targets[targets.indexOf(target) + 1];
      if (next === undefined) this.#finish(pass);
      else pass.target = next.name;
    }
    if (clock.monotonicMs() - this.#savedAtMs >= SAVE_INTERVAL_MS) await this.#save();
  }

  /** Verifies one slice. @returns the next cursor, or null if the target is finished */
  async #verify(pass: ScrubPass, target: ScrubTarget): Promise<string | null> {
    const { name } = target;
    try {
      const { next, sizeBytes, damaged } = await target.verify(pass.cursor, SLICE_BYTES);
      this.#failedAttempts = 0;
      this.#lastSlice.sizeBytes = Math.max(SLICE_BYTES, sizeBytes);
      this.#verifiedBytes += sizeBytes;
      pass.verifiedBytes += sizeBytes;
      if (damaged > 0) this.#count(pass, name, damaged);
      if (next === null) this.#unreadable.delete(name);
      return next;
    } catch (error) {
      this.#lastSlice.hasFailed = true;
      if (this.#failedAttempts++ === 0 && !target.isRemote) this.#count(pass, name, 1);
      if (this.#failedAttempts < ATTEMPTS_MAX) return pass.cursor;
      this.#options.logger.error(
        { target: name, error: errorText(error) },
        'scrub cannot read stored data; skipping it',
      );
      this.#failedAttempts = 0;
      if (!target.isRemote) this.#unreadable.add(name);
      pass.isIncomplete = true;
      return target.skip?.(pass.cursor) ?? null;
    }
  }

  #count(pass: ScrubPass, target: string, damaged: number): void {
    this.#options.logger.warn({ target, damaged }, 'scrub found damaged data');
    pass.damage[target] = (pass.damage[target] ?? 0) + damaged;
    this.#damageFound.set(target, this.#damageFound.get(target)! + damaged);
    // The repair may restart the replica.
    this.#savedAtMs = -Infinity;
  }

  #finish(pass: ScrubPass): void {
    const { clock, logger } = this.#options;
    const { verifiedBytes, damage, isIncomplete } = pass;
    this.#progress.current = null;
    this.#progress.last = pass;
    if (!isIncomplete) this.#progress.verifiedAtMs = clock.wallMs();
    this.#savedAtMs = -Infinity;
    const durationMs = clock.wallMs() - pass.startedAtMs;
    logger.info({ verifiedBytes, damage, isIncomplete, durationMs }, 'scrub finished');
  }

  #save(): Promise<void> {
    this.#savedAtMs = this.#options.clock.monotonicMs();
    this.#isSaved = true;
    return this.#options.file.save(this.#progress);
  }
}
