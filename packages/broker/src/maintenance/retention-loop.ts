import { type CancelTimer, type Clock, type Logger } from '@raftmq/base';
import { type CommitLog } from '@raftmq/broker-store';
import { type NodeId, type PeerStatus, type RaftStatus } from '@raftmq/raft';
import { type DiskRetention } from './disk-retention.js';
import { type DiskWatermark } from './disk-watermark.js';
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
  readonly disk: DiskWatermark;
  readonly space: Pick<DiskRetention, 'isShort' | 'mayDeleteUnarchived'>;
  readonly status: () => RaftStatus;
  /** The last index in the durable checkpoint. */
  readonly savedIndex: () => number;
  /** Writes a durable checkpoint. A failure has already been reported when this rejects. */
  readonly saveDurably: () => Promise<void>;
  /** The first index that replicas installing a snapshot still need. */
  readonly keepForInstalls: () => number;
  /** May change at any time. */
  readonly settings: Pick<
    BrokerSettings,
    'retentionMs' | 'retentionBytes' | 'segmentSizeBytes' | 'absentReplicaMs' | 'absentReplicaBytes'
  >;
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
    this.#cancel = clock.setTimer(INTERVAL_MS, () => void this.#run());
  }

  /** Starts the next pass early if disk space is short. Call it after each check of the disk. */
  diskChecked(): void {
    const { space, clock } = this.#options;
    const isIntervalOver = clock.monotonicMs() - this.#idleSinceMs >= URGENT_INTERVAL_MS;
    if (isIntervalOver && space.isShort) void this.#run();
  }

  /**
   * Runs a pass after the current pass, also outside `retentionHours`.
   * @returns the number of deleted segments
   */
  runNow(): Promise<number> {
    return this.#run();
  }

  /** Resolves when no deletion is in progress. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#cancel?.();
    await this.#running;
  }

  #run(): Promise<number> {
    this.#idleSinceMs = Infinity;
    const run = this.#running.then(async () => {
      const before = this.deletedFiles;
      this.#cancel?.();
      this.#idleSinceMs = Infinity;
      try {
        if (!this.#closed) await this.#pass();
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

  async #pass(): Promise<void> {
    const { disk, mayDelete, saveDurably } = this.#options;
    const before = this.deletedFiles;
    await this.#saveRows();
    await this.#rollIfDue();
    while (!this.#closed && mayDelete() && (await this.#deleteOne())) this.deletedFiles++;
    if (this.deletedFiles === before) return;
    // A checkpoint drops the index entries of the deleted segments.
    await saveDurably().catch(() => undefined);
    await disk.check();
  }

  #limitSegments(): void {
    const { log, disk, settings } = this.#options;
    const shareBytes = Math.min(
      (disk.totalBytes || Infinity) * DISK_SHARE,
      (settings.retentionBytes || Infinity) * BYTES_SHARE,
    );
    log.segmentLimitBytes = Math.min(
      settings.segmentSizeBytes,
      Math.max(SEGMENT_LIMIT_MIN_BYTES, Math.floor(shareBytes)),
    );
  }

  async #rollIfDue(): Promise<void> {
    const { log, disk, settings, clock } = this.#options;
    const { sizeBytes, firstStoreTimestampMs } = log.activeSegment;
    if (sizeBytes === 0 || disk.freeBytes < ROLL_FREE_MIN_BYTES) return;
    this.#limitSegments();
    const isDue =
      sizeBytes > log.segmentLimitBytes ||
      clock.wallMs() - firstStoreTimestampMs > settings.retentionMs * TIME_SHARE;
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

  async #deleteOne(): Promise<boolean> {
    const { log, space, disk, clock, machineClock, savedIndex, saveDurably } = this.#options;
    if (log.activeSegment.start === log.firstPosition) return false;
    if (log.oldestSegment.lastIndex > savedIndex()) await saveDurably().catch(() => undefined);
    const reason = await log.retain({
      maxAgeMs: Infinity,
      maxTotalBytes: 1,
      nowWallMs: clock.wallMs(),
      machineWallMs: machineClock.wallMs(),
      nowMonotonicMs: clock.monotonicMs(),
      keepFromIndex: this.#keepFromIndex(),
      isNeeded: async () => !(await space.mayDeleteUnarchived(log.oldestSegment)),
    });
    if (reason !== null) await disk.check();
    return reason !== null;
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
