import { runYielding, type CancelTimer, type Clock, type Logger, type Steps } from '@raftmq/base';
import { type CommitLog } from '@raftmq/broker-store';
import { type NodeId, type PeerStatus, type RaftStatus } from '@raftmq/raft';
import { type WaitingMessage } from './waiting-messages.js';
import { type BrokerSettings } from '../../config/settings.js';

export interface RetentionLoopOptions {
  readonly log: Pick<CommitLog, 'retain' | 'firstPosition' | 'endPosition'>;
  readonly status: () => RaftStatus;
  /** Entries through here are in the saved rows. */
  readonly savedIndex: () => number;
  /** Moves that on to the last entry. Who is to know of a failure has been told when it rejects. */
  readonly saveDurably: () => Promise<void>;
  /** Entries from here on are needed by replicas that are taking over the state of this one. */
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
  /** False while they may be out of date. */
  readonly mayDelete: () => boolean;
  /** Tells the time of the group. */
  readonly clock: Clock;
  readonly machineClock: Pick<Clock, 'wallMs'>;
  readonly logger: Logger;
  /** A deletion failed half-way: the process has to stop. */
  readonly onFatal: (error: unknown) => void;
}

const INTERVAL_MS = 2_000;
/** Share of `retentionBytes` by which the log may be larger while it waits for saved rows. */
const UNSAVED_SHARE = 1 / 8;
/** A replica that answered within this time is there, however far behind. */
const PRESENT_MS = 10_000;
/** So long after it is due a message waits for somebody who takes it, also where `retentionMs` is shorter. */
const WAITING_MIN_MS = 3_600_000;

/**
 * Deletes old commit log files. Entries that the next start would have to apply stay, and on the leader
 * those that a follower has not got yet, as this is the fastest way to bring it up to date. A follower that does not answer
 * is given up after a time, or when the log has grown too large: it takes over the leader's state when it is back. Messages
 * that wait for their next attempt stay on every replica, unless the log has grown too large.
 */
export class RetentionLoop {
  readonly #options: RetentionLoopOptions;
  #cancel: CancelTimer | null = null;
  #running: Promise<void> = Promise.resolve();
  #closed = false;
  readonly #givenUp = new Set<NodeId>();
  /** What a log line said last of a message that waits. */
  #noted = '';
  /** Where the log ended when rows were saved for its sake. */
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

  /** Resolves when no deletion is under way any more. */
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

  /** Rows are made durable once a minute: at 100 MB/s the log would be 6 GB too large by then. */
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
      maxAgeMs: retentionMs,
      maxTotalBytes: retentionBytes,
      nowWallMs: clock.wallMs(),
      machineWallMs: machineClock.wallMs(),
      nowMonotonicMs: clock.monotonicMs(),
      keepFromIndex: this.#keepFromIndex(),
      isNeeded: (endPosition, livedMs) => this.#isWaiting(endPosition, livedMs),
    });
    return reason !== null;
  }

  /** A message that was handed out is as old as its next attempt: its consumers have `retentionMs` from then on. */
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
    // The log cannot help it any more.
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
        'old log files are no longer kept for a replica that does not answer; when it is back it takes over the state',
      );
    }
    return false;
  }
}
