import { PeriodicTask, Slicer, type Clock, type Logger, type GroupMs } from '@raftmq/base';
import {
  type CommitLogReader,
  type MessageIndex,
  type ConsumeQueueStore,
  type RowChanges,
  type StateStore,
} from '@raftmq/broker-store';
import { type StateSettings } from './settings.js';
import { type BrokerStateMachine } from './state-machine.js';

export interface CheckpointsOptions {
  readonly state: BrokerStateMachine;
  readonly consumeQueues: ConsumeQueueStore;
  readonly messageIndex?: Pick<MessageIndex, 'dropBelow'>;
  readonly stateStore: StateStore;
  readonly log: Pick<CommitLogReader, 'firstPosition' | 'makeDurable'>;
  readonly clock: Clock<GroupMs>;
  readonly logger: Logger;
  readonly settings: Omit<
    StateSettings,
    'sendDedupWindowMs' | 'maxSendDedupEntries' | 'sendDedupRebuildBytes'
  >;
  /** Awaited before the state store writes, which cannot be repeated after a failure. */
  readonly beforeWrite?: () => Promise<unknown>;
  /** Called after each checkpoint is in the state store. */
  readonly saved?: () => void;
  /** Called if a checkpoint fails. It must stop the process, or call `abandon`. */
  readonly onFatal: (error: unknown) => void;
}

/** The most changed rows that are encoded without yielding, about a millisecond of work. */
const ROWS_AT_ONCE_MAX = 512;
/** The maximum number of rounds that pre-encode rows. Each round normally leaves fewer changes. */
const ROUNDS_AHEAD_MAX = 4;

/**
 * Writes checkpoints: the changed rows together with the applied index. A checkpoint is written
 * periodically, earlier if much log was applied or many rows changed, and at a clean shutdown.
 *
 * The order matters: capture the rows as of one entry, sync the log and the ConsumeQueues, then
 * save the rows and the index atomically. The ConsumeQueues and the log therefore always reach at
 * least as far as the saved rows. The log needs the sync because an entry may be applied before it
 * is on this replica's disk.
 */
export class Checkpoints {
  readonly #options: CheckpointsOptions;
  /** The index of the last checkpoint in the store, which may not be durable yet. */
  #savedIndex: number;
  #durableIndex = 0;
  /** The first checkpoint of a process is made durable, since retention waits for it. */
  #flushedAtMs = -Infinity;
  #savedAppliedBytes = 0;
  #droppedBelow = 0;
  #running: Promise<void> | null = null;
  readonly #checks: PeriodicTask;
  #intervalStartedAtMs = 0;
  #stopped = false;
  #isAbandoned = false;

  constructor(options: CheckpointsOptions) {
    this.#options = options;
    this.#savedIndex = options.state.appliedIndex;
    // Check the log's growth more often than the checkpoint interval, because it may grow fast.
    const intervalMs = (): number => Math.min(options.settings.checkpointIntervalMs, 1_000);
    this.#checks = new PeriodicTask({ clock: options.clock, intervalMs, run: () => this.#check() });
    options.state.setUnsavedLimit(options.settings.maxCheckpointRows, () => this.#saveEarly());
  }

  /**
   * The index of the last checkpoint that survives a power loss. A restart needs no log up to this
   * index. It lags behind the checkpoints, because syncing the store costs more than writing to it.
   */
  get savedIndex(): number {
    return this.#durableIndex;
  }

  start(): void {
    this.#intervalStartedAtMs = this.#options.clock.monotonicMs();
    if (!this.#stopped) this.#checks.start();
  }

  /**
   * Writes a checkpoint if anything changed, after waiting for a checkpoint in progress.
   * @throws the store's error, after passing it to `onFatal`
   */
  async save(): Promise<void> {
    const { state } = this.#options;
    while (this.#running !== null) await this.#running;
    // During a queue fill the rows do not change, and the store must keep its "incomplete" mark.
    if (state.filling || this.#isAbandoned) return;
    this.#running = this.#saveWhatIsDue();
    try {
      await this.#running;
    } catch (error) {
      this.#options.onFatal(error);
      throw error;
    } finally {
      this.#running = null;
    }
  }

  /** Writes a checkpoint and syncs it immediately, so that it survives a power loss. */
  async saveDurably(): Promise<void> {
    this.#flushedAtMs = -Infinity;
    await this.save();
  }

  /**
   * Writes no further checkpoint, not even at the stop. A failed read may have interrupted a
   * checkpoint that had taken the changed rows, and the next one would lack them.
   */
  abandon(): void {
    this.#isAbandoned = true;
  }

  /** Writes a final checkpoint and stops. No entry may be applied afterwards. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#checks.stop();
    await this.save();
  }

  /** Skipped while a checkpoint is in progress; the next applied entries trigger it again. */
  #saveEarly(): void {
    if (this.#running !== null || this.#stopped) return;
    this.#options.state.probe.checkpointsEarly++;
    this.save().catch(() => undefined);
  }

  async #check(): Promise<void> {
    const { clock, settings, state } = this.#options;
    state.recentSends?.forgetOld(clock.wallMs());
    const isDue = clock.monotonicMs() - this.#intervalStartedAtMs >= settings.checkpointIntervalMs;
    if (!isDue && state.appliedBytes - this.#savedAppliedBytes < settings.checkpointLogBytes)
      return;
    await this.save().catch(() => this.#checks.stop());
    this.#intervalStartedAtMs = clock.monotonicMs();
  }

  async #saveWhatIsDue(): Promise<void> {
    const { state, log } = this.#options;
    if (log.firstPosition > this.#droppedBelow) await this.#followRetention();
    if (state.appliedIndex !== this.#savedIndex) await this.#saveNow();
    else if (this.#durableIndex !== this.#savedIndex && this.#flushIsDue()) await this.#flush();
  }

  async #saveNow(): Promise<void> {
    const { state, consumeQueues, stateStore, log, clock, logger } = this.#options;
    const startedAtMs = clock.monotonicMs();
    const { unsaved } = state.tables;
    for (
      let round = 0;
      round < ROUNDS_AHEAD_MAX && unsaved.unencodedCount > ROWS_AT_ONCE_MAX;
      round++
    )
      await new Slicer(clock).run(unsaved.encodeAhead());
    this.#savedAppliedBytes = state.appliedBytes;
    const capture = state.capture();
    await log.makeDurable();
    await consumeQueues.flush();
    const cold = await new Slicer(clock).run(capture.cold);
    const rows = await new Slicer(clock).run(capture.rows);
    if (this.#options.beforeWrite !== undefined) await this.#options.beforeWrite();
    if (this.#isAbandoned) return;
    await stateStore.save(capture.appliedIndex, rows, cold);
    this.#savedIndex = capture.appliedIndex;
    if (this.#flushIsDue()) await this.#flush();
    state.captureSaved(capture);
    this.#options.saved?.();
    const tookMs = clock.monotonicMs() - startedAtMs;
    state.probe.checkpoints++;
    logger.debug(
      {
        appliedIndex: capture.appliedIndex,
        rows: rowCount(rows),
        coldRows: rowCount(cold),
        tookMs,
      },
      'checkpoint saved',
    );
  }

  async #followRetention(): Promise<void> {
    const { log, consumeQueues, messageIndex } = this.#options;
    this.#droppedBelow = log.firstPosition;
    messageIndex?.dropBelow(log.firstPosition);
    await new Slicer(this.#options.clock).run(consumeQueues.dropBelow(log.firstPosition));
  }

  #flushIsDue(): boolean {
    const { clock, settings } = this.#options;
    return (
      this.#stopped || clock.monotonicMs() - this.#flushedAtMs >= settings.stateFlushIntervalMs
    );
  }

  /**
   * Syncs the store. This must also run while no entries are applied: with a full disk, sends wait
   * for retention, and retention waits for a durable checkpoint.
   */
  async #flush(): Promise<void> {
    const { stateStore, clock } = this.#options;
    if (this.#options.beforeWrite !== undefined) await this.#options.beforeWrite();
    await stateStore.flush();
    this.#flushedAtMs = clock.monotonicMs();
    this.#durableIndex = this.#savedIndex;
  }
}

function rowCount(changes: RowChanges): number {
  return changes.puts.size + changes.deletes.size;
}
