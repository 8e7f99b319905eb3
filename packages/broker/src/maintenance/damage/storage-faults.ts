/*
 * The one handler for failed reads and writes of local storage
 * (docs/internals/adr/0064-storage-faults.md).
 *
 *   damaged state store     reopen the data, which sets the store aside and rebuilds it
 *   damaged ConsumeQueue    delete the file, and reopen the data, which rebuilds the queue
 *   other failed read       reopen the data
 *   damaged message index   remember it; the index rebuilds itself
 *   damaged log             remember it; the Raft driver repairs it
 *   failed write or sync    remember it, and stop the process (R25)
 *
 * Invariant: no checkpoint is written once the replica is to reopen its data.
 * storage-faults.test.ts checks that a failed read ends the checkpoints at once.
 */

import {
  errorText,
  gauge,
  isMqError,
  LogRateLimiter,
  MqError,
  withLabels,
  PeriodicTask,
  type Clock,
  type Logger,
  type ProbedMetric,
  type WallMs,
} from '@raftmq/base';
import {
  ReadFailure,
  type CommitLog,
  type DerivedStore,
  type FaultFile,
  type FaultRecord,
} from '@raftmq/broker-store';
import { type HealthFinding } from '@raftmq/protocol';
import { REBUILD_ADVICE, type RaftStatus } from '@raftmq/raft';
import { storageFindings, storageNotices } from './storage-findings.js';

export interface StorageFaultsOptions {
  readonly file: Pick<FaultFile, 'path' | 'record' | 'update' | 'updateNow' | 'flush'>;
  /** Deletes a file before it returns, if the file exists. */
  readonly deleteFile: (path: string) => void;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Stops the process. */
  readonly onFatal: (error: unknown) => void;
}

/** The open replica, as the handler needs it. */
export interface WatchedReplica {
  readonly status: () => Pick<RaftStatus, 'role' | 'commitIndex' | 'leaderCommitIndex'>;
  /** The last entry that both the tables and the ConsumeQueues reflect; 0 during a queue fill. */
  readonly completeIndex: () => number;
  readonly abandonCheckpoints: () => void;
  /** Transfers leadership, closes the data and opens it again. Without it, the process stops. */
  readonly reopen: (() => void) | undefined;
}

type WatchedLog = Pick<CommitLog, 'durablePosition' | 'damage' | 'verify'>;

/** `damaged` if damage is not repaired, else `rebuilding` if a store is incomplete, else empty. */
export type StorageCondition = '' | 'damaged' | 'rebuilding';

/** A disk that fails again after this many reopenings in a row must be replaced. */
const REOPENINGS_MAX = 5;
/** The reopenings are counted from 0 again when a complete replica has had no fault for this long. */
const STABLE_MS = 60_000;
const CHECK_INTERVAL_MS = 250;
const LOG_INTERVAL_MS = 10_000;
/** Further damaged parts of the log are left to the next read or scrub. */
const REMEMBERED_RANGES_MAX = 1_024;
const VERIFY_BYTES_MAX = 1024 * 1024;

/** Decides what follows from a storage failure, remembers it across restarts, and reports it. */
export class StorageFaults {
  readonly #options: StorageFaultsOptions;
  readonly #file: StorageFaultsOptions['file'];
  readonly #logLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  #log: WatchedLog | null = null;
  #replica: WatchedReplica | null = null;
  /** The failure for which the data is about to be reopened. */
  #reopensFor: ReadFailure | null = null;
  /** A rebuild is complete at this index: the first commit index that it has seen. */
  #rebuiltAtIndex = 0;
  #stableSinceMs = 0;
  /** A check never runs within the failed read, whose caller is still running. */
  readonly #checks: PeriodicTask;

  /** @throws MqError DISK_FAILED if the last process gave up on this disk */
  constructor(options: StorageFaultsOptions) {
    const { file, clock } = options;
    const { reopenings, lastError } = file.record;
    if (reopenings > REOPENINGS_MAX) throw keepsFailing(file.path, lastError?.reason ?? '');
    this.#options = options;
    this.#file = file;
    this.#checks = new PeriodicTask({ clock, intervalMs: Infinity, run: () => this.#check() });
  }

  /** Verifies the parts of the log that were damaged before the restart, and then follows it. */
  async watchLog(log: WatchedLog): Promise<void> {
    for (const [fromPosition, endPosition] of this.#file.record.logDamage) {
      for (let at = fromPosition; at < Math.min(endPosition, log.durablePosition);)
        at = await log.verify(at, Math.min(endPosition - at, VERIFY_BYTES_MAX));
    }
    this.#log = log;
    this.logChanged();
  }

  /** Called when the stores are open. From now on, a failed read leads to reopening them. */
  watchReplica(replica: WatchedReplica): void {
    this.#replica = replica;
  }

  /** Called when the broker has started, and can be stopped. */
  start(): void {
    this.#stableSinceMs = this.#options.clock.monotonicMs();
    this.#checks.start(0);
  }

  /** Ends the reactions; failures are still remembered. Resolves when the record is durable. */
  close(): Promise<void> {
    this.#checks.stop();
    return this.#file.flush();
  }

  /** For `CommitLogOptions.onDamage`. */
  readonly logChanged = (): void => {
    if (this.#log === null) return;
    const before = this.#file.record.logDamage;
    const logDamage = this.#log.damage
      .slice(0, REMEMBERED_RANGES_MAX)
      .map(({ fromPosition, endPosition }) => [fromPosition, endPosition] as const);
    if (logDamage.join() === before.join()) return;
    this.#file.update({ logDamage, ...(logDamage.length === 0 && this.#repairOf('commitlog')) });
  };

  /** For `CommitLogOptions.onFileRestored`. */
  readonly logFileRestored = (): void => this.#file.update(this.#repairOf('commitlog'));

  /** Records that the scrub has written the identity or a file in `raft/` again. */
  readonly smallFileRestored = (): void => this.#file.update(this.#repairOf('raft'));

  /** Records that a damaged or missing local snapshot was written again. */
  readonly snapshotRepaired = (): void => this.#file.update(this.#repairOf('install'));

  /** For `ArchiveSyncOptions.onRepaired`. */
  readonly archiveRepaired = (): void => this.#file.update(this.#repairOf('archive'));

  /** For `CommitLogOptions.onLoss`. */
  readonly lossAccepted = (): void =>
    this.#file.update({ lastLossAtMs: Math.round(this.#options.clock.wallMs()) });

  /** For `RaftDriverOptions.onPossibleLoss`. */
  readonly lossPossible = (): void =>
    this.#file.update({ lastPossibleLossAtMs: Math.round(this.#options.clock.wallMs()) });

  /** For the `onReadFailure` of every store. */
  readonly readFailed = (failure: ReadFailure): void => {
    const { store, isDamage, message } = failure;
    const { clock, logger } = this.#options;
    if (!isDamage) this.#file.update(this.#errorOf(message));
    if (store === 'index') {
      if (isDamage) this.#file.update(this.#repairOf(store));
      return;
    }
    const suppressed = this.#logLimiter.pass(clock.monotonicMs());
    if (suppressed !== null)
      logger.error({ store, error: message, isDamage, suppressed }, 'local read failed');
    if (isDamage && store === 'queues') this.#deleteQueueFile(failure.path);
    this.#reopenFor(failure);
    this.#checks.wake();
  };

  /** For every `onFatal`. Stops the process, unless reopening the data deals with the error. */
  readonly failed = (error: unknown): void => {
    if (error instanceof ReadFailure && this.#reopensFor !== null) return;
    const isOfDisk = isMqError(error)
      ? error.code === 'DISK_FAILED'
      : (error as NodeJS.ErrnoException | null)?.syscall !== undefined;
    if (isOfDisk) this.#file.updateNow(this.#errorOf(errorText(error)));
    this.#options.onFatal(error);
  };

  /** Records that the damaged files of a store are gone. */
  rebuilds(store: DerivedStore): void {
    const { rebuilding } = this.#file.record;
    if (!rebuilding.includes(store)) this.#file.update({ rebuilding: [...rebuilding, store] });
  }

  get record(): FaultRecord {
    return this.#file.record;
  }

  /** What other replicas need to know before they stop, or transfer leadership to this one. */
  get condition(): StorageCondition {
    const { logDamage, rebuilding } = this.#file.record;
    if (logDamage.length > 0 || this.#isStateDamaged) return 'damaged';
    return rebuilding.length > 0 ? 'rebuilding' : '';
  }

  findings(): Iterable<HealthFinding> {
    const { rebuilding } = this.#file.record;
    return storageFindings({
      rebuilding: this.#isStateDamaged
        ? [...new Set([...rebuilding, 'state' as const])]
        : rebuilding,
      isLeader: this.#replica?.status().role === 'leader',
    });
  }

  notices(): Iterable<HealthFinding> {
    return storageNotices(this.#file.record, this.#options.clock.wallMs());
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    const seconds = (event: { atMs: WallMs } | null): number => (event?.atMs ?? 0) / 1000;
    return withLabels({ broker_group: brokerGroup }, [
      gauge(
        'raftmq_store_rebuilding',
        '1 while the state store or a ConsumeQueue is rebuilt after damage.',
        () => Number(this.record.rebuilding.length > 0),
      ),
      gauge(
        'raftmq_store_last_repair_timestamp_seconds',
        'When damage to any file was last resolved, in Unix seconds; 0 if never. Survives restarts.',
        () => seconds(this.record.lastRepair),
      ),
      gauge(
        'raftmq_store_last_error_timestamp_seconds',
        'When a write, a sync or a read of undamaged data last failed, in Unix seconds; 0 if never. Survives restarts.',
        () => seconds(this.record.lastError),
      ),
    ]);
  }

  /** True only until the data is reopened. */
  get #isStateDamaged(): boolean {
    return this.#reopensFor?.store === 'state' && this.#reopensFor.isDamage;
  }

  #deleteQueueFile(path: string): void {
    this.rebuilds('queues');
    try {
      this.#options.deleteFile(path);
    } catch (error) {
      this.#file.update(this.#errorOf(errorText(error)));
    }
  }

  #reopenFor(failure: ReadFailure): void {
    if (this.#replica === null) return;
    this.#reopensFor ??= failure;
    this.#replica.abandonCheckpoints();
  }

  #check(): void {
    if (this.#reopensFor !== null) return this.#reopen(this.#reopensFor);
    const nowMs = this.#options.clock.monotonicMs();
    const { rebuilding, reopenings } = this.#file.record;
    if (rebuilding.length > 0) this.#checkRebuild(rebuilding);
    if (rebuilding.length > 0) this.#stableSinceMs = nowMs;
    else if (reopenings === 0) return;
    else if (nowMs - this.#stableSinceMs >= STABLE_MS) return this.#file.update({ reopenings: 0 });
    this.#checks.wake(CHECK_INTERVAL_MS);
  }

  #checkRebuild(stores: readonly DerivedStore[]): void {
    const { status, completeIndex } = this.#replica!;
    const { commitIndex, leaderCommitIndex } = status();
    this.#rebuiltAtIndex ||= Math.max(commitIndex, leaderCommitIndex);
    if (this.#rebuiltAtIndex === 0 || completeIndex() < this.#rebuiltAtIndex) return;
    this.#options.logger.info({ stores }, 'rebuild after damage complete');
    this.#file.update({ rebuilding: [], ...this.#repairOf(stores[0]!) });
  }

  #reopen(failure: ReadFailure): void {
    const { logger, onFatal } = this.#options;
    const { reopen } = this.#replica!;
    const reopenings = this.#file.record.reopenings + 1;
    this.#checks.stop();
    if (reopen !== undefined && reopenings <= REOPENINGS_MAX) {
      this.#file.update({ reopenings });
      logger.warn({ store: failure.store, reopenings }, 'reopening the data after a failed read');
      return reopen();
    }
    // A new process may get rid of a failure that is not damage, so its start is not refused.
    const givesUp = reopen !== undefined && failure.isDamage;
    this.#file.updateNow({ ...this.#errorOf(failure.message), ...(givesUp && { reopenings }) });
    onFatal(givesUp ? keepsFailing(this.#file.path, failure.message) : failure);
  }

  #repairOf(store: NonNullable<FaultRecord['lastRepair']>['store']): Partial<FaultRecord> {
    return { lastRepair: { atMs: Math.round(this.#options.clock.wallMs()), store } };
  }

  #errorOf(reason: string): Partial<FaultRecord> {
    return { lastError: { atMs: Math.round(this.#options.clock.wallMs()), reason } };
  }
}

function keepsFailing(path: string, reason: string): MqError {
  return new MqError(
    'DISK_FAILED',
    `the disk keeps failing: data was damaged again after ${REOPENINGS_MAX} rebuilds in a row (${reason}). ` +
      `Replace the disk. ${REBUILD_ADVICE} To try this disk again, delete ${path}`,
  );
}
