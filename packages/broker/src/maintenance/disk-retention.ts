/*
 * Retention by disk usage (ADR 0050): decides which segments are deleted before they expire, and
 * predicts when the disk will be full.
 *
 * Invariants: a segment with an unconsumed message is deleted only with `diskRetention=all`, and
 * only after a warning. A plan is based on a scan that began after the previous pass.
 *
 * Callers: the retention loop, which deletes; the findings and metrics, which report.
 */

import {
  runYielding,
  type Clock,
  type Logger,
  type Steps,
  counter,
  gauge,
  type ProbedMetric,
} from '@raftmq/base';
import { type CommitLog, type RetentionRequest } from '@raftmq/broker-store';
import { type BrokerSettings } from '../config/settings.js';
import { DiskForecast } from './disk-forecast.js';
import { HYSTERESIS_PERCENT, type DiskWatermark } from './disk-watermark.js';
import { type GroupRetention, type RetentionLimits } from './group-retention.js';
import { type RemoteReaders } from './remote-readers.js';
import { type RetainedMessages, type UnconsumedTopic } from './retained-messages.js';

type Thresholds = Pick<BrokerSettings, 'retentionDiskPercent' | 'diskRefusePercent'>;

interface DiskRetentionOptions {
  readonly log: Pick<CommitLog, 'firstPosition' | 'endPosition' | 'oldestSegment'>;
  readonly disk: Pick<DiskWatermark, 'usedPercent' | 'totalBytes' | 'freeBytes' | 'check'>;
  /** See `findRetained`; null while the ConsumeQueues are incomplete. */
  readonly scan: (withRemoteReaders: boolean) => Steps<RetainedMessages> | null;
  readonly remoteReaders: Pick<RemoteReaders, 'refresh' | 'unreachable'>;
  readonly group: GroupRetention;
  readonly appliedIndex: () => number;
  /** May change at any time. */
  readonly settings: Thresholds &
    Pick<BrokerSettings, 'diskRetention' | 'retentionMs' | 'retentionBytes'>;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
}

/** What one pass of retention deletes because of the disk. */
export interface DiskPlan {
  readonly reasonFor: NonNullable<RetentionRequest['earlyReason']>;
  /** Whether some part of the oldest segment may be deleted, so that it is worth closing. */
  readonly wantsOldest: boolean;
  /** Segments that start before this position are deleted even if they are unconsumed. */
  readonly forcedEnd: number;
}

/** A topic whose unconsumed messages keep old segments. */
export interface Holder {
  readonly topic: string;
  /** The consumer groups that are behind; empty if no group reads the topic. */
  readonly groups: readonly string[];
}

/** What `raftmq doctor` and the metrics report. */
export interface DiskOutlook {
  /** The topics that keep retention from freeing space now, oldest first. */
  readonly holders: readonly Holder[];
  /** The broker groups that keep retention from freeing space, because no leader responds. */
  readonly unreachable: readonly string[];
  /** The time until sends are refused or unconsumed messages are deleted; null = not in sight. */
  readonly fullInMs: number | null;
  /** The topic of the oldest unconsumed message. */
  readonly oldest: Holder | null;
  /** The topics whose unconsumed messages were deleted in the last hour. */
  readonly lostTopics: readonly string[];
  /** Whether the disk would be full even without the commit log. */
  readonly isFilledByOthers: boolean;
}

const GIB = 1024 ** 3;
/** With `diskRetention=all`, unconsumed messages are deleted this far below the refusal. */
const FORCED_MARGIN_PERCENT = 5;
/**
 * A log below this share of the disk, and below 1 GiB, is not deleted early. That would free almost
 * nothing, and would end replay on a workstation whose disk is full of other files.
 */
const SMALL_LOG_SHARE = 1 / 128;
const SCAN_INTERVAL_MS = 5_000;
/** A scan waits this many times the duration of the last scan: while space is short, otherwise. */
const [URGENT_SCAN_PAUSE, SCAN_PAUSE] = [4, 100];
const LOSS_REPORT_MS = 3_600_000;
const NAMES_MAX = 5;

/** The disk usage in percent from which retention frees space. */
export function cleanupPercent({ retentionDiskPercent, diskRefusePercent }: Thresholds): number {
  return Math.min(retentionDiskPercent, diskRefusePercent - HYSTERESIS_PERCENT);
}

/** Plans the deletions that keep the disk from filling, and reports what prevents them. */
export class DiskRetention {
  /** Segments that were deleted with unconsumed messages. */
  unconsumedDeleted = 0;
  /** See {@link DiskOutlook.unreachable}. Read-only for other classes. */
  unreachable: readonly string[] = [];
  readonly #options: DiskRetentionOptions;
  readonly #forecast = new DiskForecast();
  /** When unconsumed messages of a topic were last deleted. */
  readonly #lostAtMs = new Map<string, number>();
  #retained: RetainedMessages = { unconsumed: [], purgedEnd: 0 };
  #holders: readonly Holder[] = [];
  /** Whether the last scan included the readers that only other brokers know. */
  #hasAllReaders = false;
  #scan = { endedAtMs: -Infinity, tookMs: 0, appliedIndex: -1, firstPosition: -1 };

  constructor(options: DiskRetentionOptions) {
    this.#options = options;
  }

  /** Whether the disk is above the cleanup threshold, and the log is large enough to matter. */
  get isShort(): boolean {
    return !this.#isLogSmall && this.#bytesAbove(cleanupPercent(this.#options.settings)) > 0;
  }

  /** Whether unconsumed messages or unknown readers keep retention from freeing space. */
  get isHeld(): boolean {
    return this.#holders.length + this.unreachable.length > 0;
  }

  /** This replica's own limits if the oldest segment is known to be consumed; else the group's. */
  get oldestLimits(): RetentionLimits {
    const { end, lastIndex } = this.#options.log.oldestSegment;
    const consumedEnd = this.#retained.unconsumed[0]?.position ?? Infinity;
    const isConsumed = lastIndex <= this.#scan.appliedIndex && end <= consumedEnd;
    return isConsumed && this.#hasAllReaders ? this.#options.settings : this.#options.group.limits;
  }

  /** The size of the disk and its free space, as of the last check. */
  get disk(): DiskRetentionOptions['disk'] {
    return this.#options.disk;
  }

  get outlook(): DiskOutlook {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [topic, atMs] of this.#lostAtMs)
      if (nowMs - atMs > LOSS_REPORT_MS) this.#lostAtMs.delete(topic);
    const [oldest] = this.#retained.unconsumed;
    return {
      holders: this.#holders,
      unreachable: this.unreachable,
      fullInMs: this.#fullInMs(),
      oldest: oldest === undefined ? null : holderOf(oldest, oldest.position + 1),
      lostTopics: [...this.#lostAtMs.keys()].sort().slice(0, NAMES_MAX),
      isFilledByOthers: this.#isFilledByOthers,
    };
  }

  /** Scans the queues if that is due. @returns null if nothing is to be deleted early */
  async plan(): Promise<DiskPlan | null> {
    const { log, settings, remoteReaders, group, logger } = this.#options;
    const wasShort = this.isShort;
    await group.refresh();
    const withRemoteReaders = wasShort || group.isRaised;
    await remoteReaders.refresh(withRemoteReaders);
    if (!(await this.#scanIfDue(wasShort, withRemoteReaders))) return null;
    this.#hasAllReaders = withRemoteReaders && remoteReaders.unreachable.length === 0;
    const { appliedIndex } = this.#scan;
    const { unconsumed, purgedEnd } = this.#retained;
    const frees = wasShort && this.isShort && settings.diskRetention !== 'off';
    const endAt = (percent: number): number =>
      frees ? log.firstPosition + this.#bytesAbove(percent) : 0;
    const wantedEnd = endAt(cleanupPercent(settings));
    const forces = group.diskRetention === 'all' && !this.#isFilledByOthers;
    const forcedEnd = forces ? endAt(this.#limitPercent) : 0;
    const consumedEnd = unconsumed[0]?.position ?? Infinity;
    const unreachable = frees ? remoteReaders.unreachable : [];
    if (unreachable.length > this.unreachable.length)
      logger.warn({ unreachable }, 'retention frees no disk space until broker groups respond');
    this.unreachable = unreachable;
    const freedEnd = unreachable.length > 0 ? 0 : Math.min(wantedEnd, consumedEnd);
    this.#updateHolders(frees && consumedEnd < log.oldestSegment.end ? wantedEnd : 0);
    if (this.#isLogSmall) return null;
    return {
      forcedEnd,
      wantsOldest: Math.max(freedEnd, forcedEnd, purgedEnd) > log.firstPosition,
      reasonFor: ({ start, end, lastIndex }) => {
        // The scan may have missed the messages of later entries.
        if (lastIndex > appliedIndex) return null;
        if (end <= purgedEnd) return 'purged';
        if (end <= consumedEnd) return start < Math.max(freedEnd, forcedEnd) ? 'consumed' : null;
        return start < forcedEnd ? 'unconsumed' : null;
      },
    };
  }

  /** Records that a segment with unconsumed messages was deleted. */
  noteLoss(): void {
    const { log, clock, logger } = this.#options;
    const lost = this.#retained.unconsumed.filter(({ position }) => position < log.firstPosition);
    for (const { topic } of lost) this.#lostAtMs.set(topic, clock.monotonicMs());
    this.unconsumedDeleted++;
    logger.error(
      { topics: lost.slice(0, NAMES_MAX).map(({ topic }) => topic), count: lost.length },
      'unconsumed messages deleted to free disk space, because diskRetention is "all"',
    );
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_disk_held',
        '1 while the disk is above retentionDiskPercent and unconsumed messages or an unreachable broker group keep the oldest segment.',
        () => (this.isHeld ? 1 : 0),
      ),
      gauge(
        'raftmq_disk_full_in_seconds',
        'Predicted time until sends are refused or unconsumed messages are deleted. +Inf beyond 24 hours.',
        () => (this.outlook.fullInMs ?? Infinity) / 1_000,
      ),
      counter(
        'raftmq_disk_unconsumed_segments_deleted_total',
        'Segments that were deleted with unconsumed messages to free disk space (diskRetention=all).',
        () => this.unconsumedDeleted,
      ),
    ];
  }

  async #scanIfDue(isShort: boolean, withRemoteReaders: boolean): Promise<boolean> {
    const { log, clock, settings } = this.#options;
    const { endedAtMs, tookMs } = this.#scan;
    const startedAtMs = clock.monotonicMs();
    const pauseMs = isShort
      ? tookMs * URGENT_SCAN_PAUSE
      : Math.max(SCAN_INTERVAL_MS, tookMs * SCAN_PAUSE);
    const steps = startedAtMs - endedAtMs < pauseMs ? null : this.#options.scan(withRemoteReaders);
    if (steps === null) return false;
    const appliedIndex = this.#options.appliedIndex();
    const { firstPosition, endPosition } = log;
    const isCurrent =
      // Remote readers appear without a log entry.
      !withRemoteReaders &&
      this.#retained.isVolatile !== true &&
      appliedIndex === this.#scan.appliedIndex &&
      (this.#retained.unconsumed[0]?.position ?? Infinity) >= firstPosition &&
      firstPosition === this.#scan.firstPosition;
    if (!isCurrent) this.#retained = await runYielding(steps);
    const nowMs = clock.monotonicMs();
    this.#scan = { endedAtMs: nowMs, tookMs: nowMs - startedAtMs, appliedIndex, firstPosition };
    const consumedEnd = this.#retained.unconsumed[0]?.position ?? endPosition;
    const keptFrom = settings.diskRetention === 'off' ? firstPosition : consumedEnd;
    this.#forecast.add(startedAtMs, endPosition - Math.max(keptFrom, firstPosition));
    return true;
  }

  /** @param wantedEnd the position up to which the log should be deleted; 0 = nothing holds it */
  #updateHolders(wantedEnd: number): void {
    const { log, disk, group, logger } = this.#options;
    const wasHeld = this.#holders.length > 0;
    const end = wantedEnd === 0 ? 0 : Math.max(wantedEnd, log.oldestSegment.end);
    this.#holders = this.#retained.unconsumed
      .filter(({ position }) => position < end)
      .slice(0, NAMES_MAX)
      .map((one) => holderOf(one, end));
    if (this.#holders.length === 0 || wasHeld) return;
    logger.warn(
      {
        holders: this.#holders,
        percent: Math.floor(disk.usedPercent),
        limitPercent: this.#limitPercent,
        atLimit: group.diskRetention === 'all' ? 'delete them' : 'refuse sends',
      },
      'unconsumed messages keep retention from freeing disk space',
    );
  }

  /** Only the part of the log that retention may not delete fills the disk. */
  #fullInMs(): number | null {
    const { retentionMs, retentionBytes } = this.#options.group.limits;
    const capacityBytes = this.#logBytes - this.#bytesAbove(this.#limitPercent);
    const limitBytes = Math.min(
      this.#forecast.bytesPerMs * retentionMs,
      retentionBytes || Infinity,
    );
    return limitBytes < capacityBytes ? null : this.#forecast.reachesInMs(capacityBytes);
  }

  /** The disk usage at which sends are refused, or unconsumed messages are deleted. */
  get #limitPercent(): number {
    const { settings, group } = this.#options;
    if (group.diskRetention !== 'all') return settings.diskRefusePercent;
    return Math.max(cleanupPercent(settings), settings.diskRefusePercent - FORCED_MARGIN_PERCENT);
  }

  get #isFilledByOthers(): boolean {
    const percent = this.#options.settings.diskRefusePercent - HYSTERESIS_PERCENT;
    return this.#bytesAbove(percent) >= this.#logBytes;
  }

  get #isLogSmall(): boolean {
    return this.#logBytes <= Math.min(GIB, this.#options.disk.totalBytes * SMALL_LOG_SHARE);
  }

  get #logBytes(): number {
    return this.#options.log.endPosition - this.#options.log.firstPosition;
  }

  /** Negative below that usage. */
  #bytesAbove(percent: number): number {
    const { usedPercent, totalBytes } = this.#options.disk;
    return ((usedPercent - percent) / 100) * totalBytes;
  }
}

/** The topic with the groups that have an unconsumed message before `end`. */
function holderOf({ topic, groups }: UnconsumedTopic, end: number): Holder {
  const behind = [...groups].filter(([, position]) => position < end).map(([group]) => group);
  return { topic, groups: behind.sort().slice(0, NAMES_MAX) };
}
