import { runYielding, type CancelTimer, type Clock, type Logger, type Steps } from '@raftmq/base';
import { type CommitLog } from '@raftmq/broker-store';
import { type NodeId, type PeerStatus, type RaftStatus } from '@raftmq/raft';
import { cleanupPercent, type DiskPlan, type DiskRetention } from './disk-retention.js';
import { type RetentionLimits } from './group-retention.js';
import { type WaitingMessage } from './waiting-messages.js';
import { type BrokerSettings } from '../config/settings.js';

export interface RetentionLoopOptions {
  readonly log: Pick<
    CommitLog,
    | 'retain'
    | 'firstPosition'
    | 'endPosition'
    | 'roll'
    | 'segmentLimitBytes'
    | 'oldestSegment'
    | 'activeSegment'
  >;
  readonly space: Pick<DiskRetention, 'disk' | 'isShort' | 'isHeld' | 'plan' | 'noteLoss'>;
  readonly status: () => RaftStatus;
  /** The last index in the durable checkpoint. */
  readonly savedIndex: () => number;
  /** Writes a durable checkpoint. A failure has already been reported when this rejects. */
  readonly saveDurably: () => Promise<void>;
  /** The first index that replicas installing a snapshot still need. */
  readonly keepForInstalls: () => number;
  /** See `findWaiting`. */
  readonly findWaiting: (endPosition: number, sinceMs: number) => Steps<WaitingMessage | null>;
  /** May change at any time. */
  readonly settings: Pick<
    BrokerSettings,
    | 'retentionMs'
    | 'retentionBytes'
    | 'segmentSizeBytes'
    | 'absentReplicaMs'
    | 'absentReplicaBytes'
    | 'waitingMessagesBytes'
  >;
  /** The limits for the oldest segment, once it is closed. Default: those of `settings`. */
  readonly oldestLimits?: () => RetentionLimits;
  /** Whether files may be deleted for their age at this time. Default: always. */
  readonly isDue?: (wallMs: number) => boolean;
  /** Awaited before the segment that ends at this position is deleted; false keeps it. */
  readonly beforeDeletion?: (endPosition: number) => Promise<boolean>;
  /** Called after each pass, whether or not it has deleted a segment. */
  readonly afterPass?: () => void;
  /** False while the settings may be out of date. */
  readonly mayDelete: () => boolean;
  /** Tells the time of the group. */
  readonly clock: Clock;
  readonly machineClock: Pick<Clock, 'wallMs'>;
  readonly logger: Logger;
  /** A deletion failed half-way: the process has to stop. */
  readonly onFatal: (error: unknown) => void;
}

const INTERVAL_MS = 2_000;
/** The shortest pause between passes while disk space is short. */
const URGENT_INTERVAL_MS = 200;
/**
 * Retention deletes whole segments, so a segment is closed at these shares of the disk, of
 * `retentionBytes` and of `retentionMs`.
 */
const [DISK_SHARE, BYTES_SHARE, TIME_SHARE] = [1 / 32, 1 / 8, 1 / 20];
const SEGMENT_LIMIT_MIN_BYTES = 1024 * 1024;
/** A new segment needs a header. Without space for it, the write would stop the process. */
const ROLL_FREE_MIN_BYTES = 64 * 1024;
/** How far the log may exceed `retentionBytes`, as a share of it, before a checkpoint is forced. */
const UNSAVED_SHARE = 1 / 8;
/** A replica that responded within this time counts as present, however far behind it is. */
const PRESENT_MS = 10_000;
/** The minimum time that a message is kept after its redelivery is due. */
const WAITING_MIN_MS = 3_600_000;

/** Whether expired files are deleted now: in one of `retentionHours`, or because the disk fills. */
export function isRetentionDue(
  settings: Pick<BrokerSettings, 'retentionHours' | 'retentionDiskPercent' | 'diskRefusePercent'>,
  wallMs: number,
  diskUsedPercent: number,
): boolean {
  const { retentionHours } = settings;
  return (
    retentionHours === '' ||
    diskUsedPercent >= cleanupPercent(settings) ||
    retentionHours.split(';').map(Number).includes(new Date(wallMs).getHours())
  );
}

/**
 * Retention: closes the active segment in time, and deletes old segments. Keeps entries after the
 * last checkpoint and, on the leader, entries that a follower still needs. An unreachable follower
 * is waited for up to a time and size limit while the disk has space, and later installs a
 * snapshot. Messages that await redelivery are kept on every replica, up to a size limit.
 */
export class RetentionLoop {
  readonly #options: RetentionLoopOptions;
  #cancel: CancelTimer | null = null;
  #running: Promise<unknown> = Promise.resolve();
  /** When the last pass ended; Infinity during a pass. */
  #idleSinceMs = Infinity;
  #closed = false;
  readonly #ignoredFollowers = new Set<NodeId>();
  /** The last logged message that awaits redelivery, to avoid repeating the line. */
  #lastLogKey = '';
  /** The end of the log at the last forced checkpoint. */
  #savedEnd = 0;
  deletedFiles = 0;

  constructor(options: RetentionLoopOptions) {
    this.#options = options;
  }

  start(): void {
    if (this.#closed) return;
    const { clock } = this.#options;
    this.#limitSegments();
    this.#idleSinceMs = clock.monotonicMs();
    this.#cancel = clock.setTimer(INTERVAL_MS, () => void this.#run(false));
  }

  /** Starts the next pass early if disk space is short. Call it after each check of the disk. */
  diskChecked(): void {
    const { space, clock } = this.#options;
    const isIntervalOver = clock.monotonicMs() - this.#idleSinceMs >= URGENT_INTERVAL_MS;
    if (isIntervalOver && space.isShort && !space.isHeld) void this.#run(false);
  }

  /**
   * Runs a pass after the current pass, also outside `retentionHours`.
   * @returns the number of deleted segments
   */
  runNow(): Promise<number> {
    return this.#run(true);
  }

  /** Resolves when no deletion is in progress. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#cancel?.();
    await this.#running;
  }

  #run(isRequested: boolean): Promise<number> {
    this.#idleSinceMs = Infinity;
    const run = this.#running.then(async () => {
      const before = this.deletedFiles;
      this.#cancel?.();
      this.#idleSinceMs = Infinity;
      try {
        if (!this.#closed) await this.#pass(isRequested);
        if (!this.#closed) this.#options.afterPass?.();
        this.start();
      } catch (error) {
        this.#closed = true;
        this.#options.onFatal(error);
      }
      return this.deletedFiles - before;
    });
    this.#running = run;
    return run;
  }

  async #pass(isRequested: boolean): Promise<void> {
    const { space, mayDelete, saveDurably } = this.#options;
    const before = this.deletedFiles;
    await this.#saveRows();
    // The plan also learns the limits of the other replicas, so nothing is deleted without it.
    if (!mayDelete()) return this.#rollIfDue(null);
    const plan = await space.plan();
    await this.#rollIfDue(plan);
    while (!this.#closed && (await this.#deleteOne(plan, isRequested))) this.deletedFiles++;
    if (this.deletedFiles === before) return;
    // A checkpoint drops the index entries of the deleted segments.
    await saveDurably().catch(() => undefined);
    await space.disk.check();
  }

  #limitSegments(): void {
    const { log, space, settings } = this.#options;
    const shareBytes = Math.min(
      (space.disk.totalBytes || Infinity) * DISK_SHARE,
      (settings.retentionBytes || Infinity) * BYTES_SHARE,
    );
    log.segmentLimitBytes = Math.min(
      settings.segmentSizeBytes,
      Math.max(SEGMENT_LIMIT_MIN_BYTES, Math.floor(shareBytes)),
    );
  }

  async #rollIfDue(plan: DiskPlan | null): Promise<void> {
    const { log, space, settings, clock } = this.#options;
    const { start, sizeBytes, firstStoreTimestampMs } = log.activeSegment;
    if (sizeBytes === 0 || space.disk.freeBytes < ROLL_FREE_MIN_BYTES) return;
    this.#limitSegments();
    const isDue =
      sizeBytes > log.segmentLimitBytes ||
      clock.wallMs() - firstStoreTimestampMs > settings.retentionMs * TIME_SHARE ||
      (plan?.wantsOldest === true && start === log.firstPosition);
    if (isDue) await log.roll();
  }

  /**
   * Forces a checkpoint early: at 100 MB/s, the regular one-minute interval would add 6 GB of log.
   */
  async #saveRows(): Promise<void> {
    const { log, saveDurably } = this.#options;
    const { retentionBytes } = this.#options.settings;
    const { firstPosition, endPosition } = log;
    if (retentionBytes === 0 || endPosition - firstPosition <= retentionBytes) return;
    if (endPosition - this.#savedEnd < retentionBytes * UNSAVED_SHARE) return;
    this.#savedEnd = endPosition;
    await saveDurably().catch(() => undefined);
  }

  async #deleteOne(plan: DiskPlan | null, isRequested: boolean): Promise<boolean> {
    if (!this.#options.mayDelete()) return false;
    const { log, space, clock, machineClock, savedIndex, saveDurably } = this.#options;
    const { settings, oldestLimits } = this.#options;
    const isClosed = log.activeSegment.start > log.firstPosition;
    const { retentionMs, retentionBytes } =
      isClosed && oldestLimits !== undefined ? oldestLimits() : settings;
    // Without this checkpoint, a segment would wait up to a minute for the regular one.
    if (isClosed && log.oldestSegment.lastIndex > savedIndex())
      await saveDurably().catch(() => undefined);
    const isDue = isRequested || this.#options.isDue?.(machineClock.wallMs()) !== false;
    const isForced = log.firstPosition < (plan?.forcedEnd ?? 0);
    const reason = await log.retain({
      maxAgeMs: isDue ? retentionMs : Infinity,
      maxTotalBytes: retentionBytes,
      nowWallMs: clock.wallMs(),
      machineWallMs: machineClock.wallMs(),
      nowMonotonicMs: clock.monotonicMs(),
      keepFromIndex: this.#keepFromIndex(),
      earlyReason: plan?.reasonFor,
      isNeeded: async (endPosition, livedMs) => {
        if (!isForced && (await this.#isWaiting(endPosition, livedMs))) return true;
        return (await this.#options.beforeDeletion?.(endPosition)) === false;
      },
    });
    if (reason === 'unconsumed') space.noteLoss();
    return reason !== null;
  }

  /** The retention time of a delivered message starts at its next attempt. */
  async #isWaiting(endPosition: number, livedMs: number): Promise<boolean> {
    const { log, findWaiting } = this.#options;
    const { retentionMs, waitingMessagesBytes } = this.#options.settings;
    const steps = findWaiting(endPosition, livedMs - Math.max(retentionMs, WAITING_MIN_MS));
    const message = await runYielding(steps);
    if (message === null) return false;
    const isKept = log.endPosition - log.firstPosition <= waitingMessagesBytes;
    this.#logWaiting(message, isKept);
    return isKept;
  }

  #logWaiting(message: WaitingMessage, isKept: boolean): void {
    const { logger } = this.#options;
    const { waitingMessagesBytes } = this.#options.settings;
    const logKey = `${isKept} ${Object.values(message).join('/')}`;
    if (logKey === this.#lastLogKey) return;
    this.#lastLogKey = logKey;
    if (isKept)
      logger.info(
        { ...message, waitingMessagesBytes },
        'old log files are kept: a message waits for its next attempt',
      );
    else
      logger.error(
        { ...message, waitingMessagesBytes },
        'a message that waits for its next attempt is deleted: the log is larger than waitingMessagesBytes',
      );
  }

  #keepFromIndex(): number {
    const { status, savedIndex, keepForInstalls } = this.#options;
    let keepFrom = Math.min(savedIndex() + 1, keepForInstalls());
    for (const peer of status().peers) {
      if (this.#isWaitedFor(peer)) keepFrom = Math.min(keepFrom, peer.matchIndex + 1);
    }
    return keepFrom;
  }

  #isWaitedFor({ id, state, contactMs, matchIndex }: PeerStatus): boolean {
    const { clock, log, space, logger } = this.#options;
    const { absentReplicaMs, absentReplicaBytes } = this.#options.settings;
    // This follower needs a snapshot anyway.
    if (state === 'needs-install') return false;
    const silentMs = clock.monotonicMs() - contactMs;
    const logBytes = log.endPosition - log.firstPosition;
    const isPresent = silentMs < PRESENT_MS;
    if (isPresent) this.#ignoredFollowers.delete(id);
    const isAffordable = logBytes <= absentReplicaBytes && !space.isShort;
    if (isPresent || (silentMs < absentReplicaMs && isAffordable)) return true;
    if (!this.#ignoredFollowers.has(id)) {
      this.#ignoredFollowers.add(id);
      logger.warn(
        { peer: id, matchIndex, silentMs: Math.round(silentMs), logBytes },
        'old log files are no longer kept for an unreachable replica; it will install a snapshot when it returns',
      );
    }
    return false;
  }
}
