import { runYielding, type CancelTimer, type Clock, type Logger } from '@raftmq/base';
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
  readonly clock: Clock;
  readonly logger: Logger;
  readonly settings: Omit<
    StateSettings,
    'sendDedupWindowMs' | 'maxSendDedupEntries' | 'sendDedupRebuildBytes'
  >;
  /** What was applied until now is in the store. */
  readonly saved?: () => void;
  /** A save failed: the process has to stop. */
  readonly onFatal: (error: unknown) => void;
}

/** Changed rows that are encoded in one go, about a millisecond of work. */
const ROWS_AT_ONCE_MAX = 512;
/** More are encoded ahead; those that change meanwhile are fewer each time, unless the broker does nothing else. */
const ROUNDS_AHEAD_MAX = 4;

/**
 * Saves the changed rows together with the applied index: every now and then, early after much log or when many rows
 * have changed, and at a clean stop.
 * Order of a checkpoint: rows are taken as of one entry, log and queue index are synced, then rows and index are saved, all
 * or none. So the queue files always reach at least as far as the saved rows say, and so does the log: an entry may be
 * applied before it is on this replica's own disk, and rows that outlive it would count one that is gone.
 */
export class Checkpoints {
  readonly #options: CheckpointsOptions;
  /** In the store, perhaps only in its buffers. */
  #savedIndex: number;
  #durableIndex: number;
  /** The first checkpoint of a process is made durable, since retention waits for it. */
  #flushedAtMs = -Infinity;
  #savedAppliedBytes = 0;
  #droppedBelow = 0;
  #running: Promise<void> | null = null;
  #cancelTimer: CancelTimer = () => undefined;
  /** Ends a pause between steps: timers alone do not keep a process alive. */
  #goOn: () => void = () => undefined;
  #stopped = false;

  constructor(options: CheckpointsOptions) {
    this.#options = options;
    this.#savedIndex = options.state.appliedIndex;
    this.#durableIndex = 0;
    options.state.setUnsavedLimit(options.settings.maxCheckpointRows, () => this.#saveEarly());
  }

  /**
   * Entries through here are in rows that survive a power cut: the log before is not needed to start again. Follows the
   * checkpoints at a distance, as making the store durable costs more than writing to it.
   */
  get savedIndex(): number {
    return this.#durableIndex;
  }

  start(): void {
    if (!this.#stopped) this.#armTimer();
  }

  /**
   * Saves what has changed. Calls while one is running wait for it, and for one more when there is something new.
   * @throws what the store threw; `onFatal` was told then
   */
  async save(): Promise<void> {
    const { state } = this.#options;
    while (this.#running !== null) await this.#running;
    // The rows do not change, and the mark that queues are not complete has to stay with them.
    if (state.filling) return;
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

  /** Saves what has changed, and lets it survive a power cut, before its time. */
  async saveDurably(): Promise<void> {
    this.#flushedAtMs = -Infinity;
    await this.save();
  }

  /** Ends the loop with a last checkpoint. Nothing may be applied any more. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#cancelTimer();
    this.#goOn();
    await this.save();
  }

  /** Whatever comes in while rows are being saved is looked at again with the next entries. */
  #saveEarly(): void {
    if (this.#running !== null || this.#stopped) return;
    this.#options.state.probe.checkpointsEarly++;
    this.save().catch(() => undefined);
  }

  #armTimer(): void {
    const { clock, settings } = this.#options;
    // The size of the log is looked at more often than the interval asks for: it may grow fast.
    const delayMs = Math.min(settings.checkpointIntervalMs, 1_000);
    const startedAtMs = clock.monotonicMs();
    const check = (): void => {
      this.#options.state.recentSends?.forgetOld(clock.wallMs());
      const intervalOver = clock.monotonicMs() - startedAtMs >= settings.checkpointIntervalMs;
      const newBytes = this.#options.state.appliedBytes - this.#savedAppliedBytes;
      if (!intervalOver && newBytes < settings.checkpointLogBytes) {
        this.#cancelTimer = clock.setTimer(delayMs, check);
        return;
      }
      this.save().then(
        () => {
          if (!this.#stopped) this.#armTimer();
        },
        () => undefined,
      );
    };
    this.#cancelTimer = clock.setTimer(delayMs, check);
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
      await runYielding(unsaved.encodeAhead(), () => this.#pause());
    this.#savedAppliedBytes = state.appliedBytes;
    const capture = state.capture();
    await log.makeDurable();
    await consumeQueues.flush();
    const cold = await runYielding(capture.cold, () => this.#pause());
    const rows = await runYielding(capture.rows, () => this.#pause());
    await stateStore.save(capture.appliedIndex, rows, cold);
    this.#savedIndex = capture.appliedIndex;
    if (this.#flushIsDue()) await this.#flush();
    state.captureSaved(capture);
    this.#options.saved?.();
    const tookMs = clock.monotonicMs() - startedAtMs;
    const { probe } = state;
    probe.checkpoints++;
    probe.checkpointRows += rowCount(rows) + rowCount(cold);
    if (tookMs > probe.checkpointMsMax) probe.checkpointMsMax = tookMs;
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
    await runYielding(consumeQueues.dropBelow(log.firstPosition), () => this.#pause());
  }

  #flushIsDue(): boolean {
    const { clock, settings } = this.#options;
    return (
      this.#stopped || clock.monotonicMs() - this.#flushedAtMs >= settings.stateFlushIntervalMs
    );
  }

  /** Also when nothing is applied any more: a full disk that refuses sends waits for retention, and that for this. */
  async #flush(): Promise<void> {
    const { stateStore, clock } = this.#options;
    await stateStore.flush();
    this.#flushedAtMs = clock.monotonicMs();
    this.#durableIndex = this.#savedIndex;
  }

  /** Entries are applied and peers answered meanwhile. In the end there is nobody to wait for. */
  async #pause(): Promise<void> {
    if (this.#stopped) return;
    await new Promise<void>((resolve) => {
      this.#goOn = resolve;
      this.#options.clock.setTimer(0, resolve);
    });
  }
}

function rowCount(changes: RowChanges): number {
  return changes.puts.size + changes.deletes.size;
}
