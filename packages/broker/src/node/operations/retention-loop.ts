import { runYielding, type CancelTimer, type Clock, type Logger, type Steps } from '@raftmq/base';
import { type CommitLog } from '@raftmq/broker-store';
import { type NodeId, type PeerStatus, type RaftStatus } from '@raftmq/raft';
import { type WaitingMessage } from './waiting-messages.js';
import { type BrokerSettings } from '../../config/settings.js';

export interface RetentionLoopOptions {
  readonly log: Pick<CommitLog, 'retain' | 'firstPosition' | 'endPosition'>;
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
    | 'absentReplicaMs'
    | 'absentReplicaBytes'
    | 'waitingMessagesBytes'
  >;
  /** Whether files may be deleted for their age at this time. Default: always. */
  readonly isDue?: (wallMs: number) => boolean;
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
  const { retentionHours, retentionDiskPercent, diskRefusePercent } = settings;
  return (
    retentionHours === '' ||
    diskUsedPercent >= Math.min(retentionDiskPercent, diskRefusePercent - 1) ||
    retentionHours.split(';').map(Number).includes(new Date(wallMs).getHours())
  );
}

/**
 * Retention: deletes old commit log files. Keeps entries after the last checkpoint and, on the
 * leader, entries that a follower still needs. An unreachable follower is waited for up to a time
 * and size limit, and later installs a snapshot. Messages that await redelivery are kept on every
 * replica, up to a size limit.
 */
export class RetentionLoop {
  readonly #options: RetentionLoopOptions;
  #cancel: CancelTimer | null = null;
  #running: Promise<void> = Promise.resolve();
  #closed = false;
  readonly #givenUp = new Set<NodeId>();
  /** The last logged message that awaits redelivery, to avoid repeating the line. */
  #noted = '';
  /** The end of the log at the last forced checkpoint. */
  #savedEnd = 0;
  deletedFiles = 0;

  constructor(options: RetentionLoopOptions) {
    this.#options = options;
  }

  start(): void {
    if (this.#closed) return;
    this.#cancel = this.#options.clock.setTimer(INTERVAL_MS, () => {
      this.#running = this.#pass();
    });
  }

  /** Resolves when no deletion is in progress. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#cancel?.();
    await this.#running;
  }

  async #pass(): Promise<void> {
    await this.#saveRows();
    try {
      while (!this.#closed && (await this.#deleteOne())) this.deletedFiles++;
    } catch (error) {
      this.#options.onFatal(error);
      return;
    }
    this.start();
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
    if (!this.#options.mayDelete()) return false;
    const { log, clock, machineClock } = this.#options;
    const { retentionMs, retentionBytes } = this.#options.settings;
    const reason = await log.retain({
      maxAgeMs: this.#options.isDue?.(machineClock.wallMs()) === false ? Infinity : retentionMs,
      maxTotalBytes: retentionBytes,
      nowWallMs: clock.wallMs(),
      machineWallMs: machineClock.wallMs(),
      nowMonotonicMs: clock.monotonicMs(),
      keepFromIndex: this.#keepFromIndex(),
      isNeeded: (endPosition, livedMs) => this.#isWaiting(endPosition, livedMs),
    });
    return reason !== null;
  }

  /** The retention time of a delivered message starts at its next attempt. */
  async #isWaiting(endPosition: number, livedMs: number): Promise<boolean> {
    const { log, findWaiting } = this.#options;
    const { retentionMs, waitingMessagesBytes } = this.#options.settings;
    const steps = findWaiting(endPosition, livedMs - Math.max(retentionMs, WAITING_MIN_MS));
    const message = await runYielding(steps, () => new Promise((resolve) => setImmediate(resolve)));
    if (message === null) return false;
    const isKept = log.endPosition - log.firstPosition <= waitingMessagesBytes;
    this.#note(message, isKept);
    return isKept;
  }

  #note(message: WaitingMessage, isKept: boolean): void {
    const { logger } = this.#options;
    const { waitingMessagesBytes } = this.#options.settings;
    const noted = `${isKept} ${Object.values(message).join('/')}`;
    if (noted === this.#noted) return;
    this.#noted = noted;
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
    const { clock, log, logger } = this.#options;
    const { absentReplicaMs, absentReplicaBytes } = this.#options.settings;
    // This follower needs a snapshot anyway.
    if (state === 'needs-install') return false;
    const silentMs = clock.monotonicMs() - contactMs;
    const logBytes = log.endPosition - log.firstPosition;
    const isPresent = silentMs < PRESENT_MS;
    if (isPresent) this.#givenUp.delete(id);
    if (isPresent || (silentMs < absentReplicaMs && logBytes <= absentReplicaBytes)) return true;
    if (!this.#givenUp.has(id)) {
      this.#givenUp.add(id);
      logger.warn(
        { peer: id, matchIndex, silentMs: Math.round(silentMs), logBytes },
        'old log files are no longer kept for an unreachable replica; it will install a snapshot when it returns',
      );
    }
    return false;
  }
}
