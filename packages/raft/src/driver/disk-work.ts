import { MqError, type SchedulingClock } from '@raftmq/base';
import { type Entry } from '../core/entry.js';
import { type Effects, type HardState, type Message } from '../core/types.js';
import { type HardStateStore, type LogStorage } from '../ports.js';
import { SyncBarrier, type HeldStep } from './sync-barrier.js';
import { type RaftProbe } from './probe.js';

export interface DiskWorkOptions {
  readonly log: LogStorage;
  readonly hardState: HardStateStore;
  readonly clock: SchedulingClock;
  readonly probe: RaftProbe;
  /** Returns when an append counts as synced, given when the log has finished it. */
  readonly afterAppend: (appended: Promise<void>) => Promise<void>;
  /** Sends messages that waited for fsync. `term` is the core's term when they were created. */
  readonly send: (messages: readonly Message[], term: number) => void;
  /**
   * Reports that appends up to `throughIndex`, and all earlier writes, are durable. `term` is the
   * core's term at their step.
   */
  readonly synced: (throughIndex: number, term: number) => void;
  /** Reports that one step's term and vote, and all earlier writes, are durable. */
  readonly saved: () => void;
  /** An append finished, though earlier writes may not have. The next batch can be sealed. */
  readonly appendEnded: () => void;
  /** A write or fsync failed; nothing more may be sent (R25). */
  readonly failed: (error: unknown) => void;
}

/** Executes the disk writes in the core's effects and reports when they are durable. */
export class DiskWork {
  readonly #options: DiskWorkOptions;
  readonly #barrier = new SyncBarrier((step) => this.#release(step));
  #isSaving = false;
  /** The newest term and vote, and the steps that wait for their save, which has not begun. */
  #nextState: HardState | null = null;
  readonly #nextSteps: HeldStep[] = [];
  #appendsInFlight = 0;
  #writesInFlight = 0;
  #halted = false;
  #idle: (() => void) | null = null;

  constructor(options: DiskWorkOptions) {
    this.#options = options;
  }

  /** Calls of `append` that have not resolved. */
  get appendsInFlight(): number {
    return this.#appendsInFlight;
  }

  /**
   * Starts the writes of one step and holds back its `sendAfterSync` messages. They are sent
   * immediately if no write is new or in flight.
   * @param term the core's term right after the step
   */
  execute(effects: Effects, term: number): void {
    const { hardState, appends, sendAfterSync } = effects;
    const writes = (hardState === null ? 0 : 1) + (appends.length === 0 ? 0 : 1);
    if (writes === 0 && sendAfterSync.length === 0) return;
    const step: HeldStep = {
      pending: writes,
      messages: sendAfterSync,
      saves: hardState !== null,
      appendedThrough: appends.length === 0 ? 0 : appends[appends.length - 1]!.index,
      term,
    };
    this.#barrier.enter(step);
    if (hardState !== null) this.#save(hardState, step);
    if (appends.length > 0) this.#append(appends, step);
  }

  /**
   * Saves the term and vote again, unless a save is in flight. No message waits for it.
   * @param loaded the record on disk at the start
   */
  probe(loaded: HardState): void {
    if (this.#halted || this.#isSaving) return;
    this.#isSaving = true;
    this.#writesInFlight++;
    void this.#options.hardState
      .save(this.#nextState ?? loaded)
      .then(
        () => this.#writeEnded(),
        (error: unknown) => this.#writeFailed(error),
      )
      .then(() => this.#saveWaiting());
  }

  /** Nothing is released from now on. */
  halt(): void {
    this.#halted = true;
    this.#barrier.clear();
  }

  /** Resolves when no write is in flight. */
  async idle(): Promise<void> {
    if (this.#writesInFlight > 0) await new Promise<void>((resolve) => (this.#idle = resolve));
  }

  /**
   * Saves run sequentially, so that an older record never overwrites a newer one. Of the waiting
   * records only the newest is saved: it has a later term, or the same term and the vote (R38).
   */
  #save(hardState: HardState, step: HeldStep): void {
    this.#writesInFlight++;
    this.#nextState = hardState;
    this.#nextSteps.push(step);
    if (!this.#isSaving) void this.#saveWaiting();
  }

  async #saveWaiting(): Promise<void> {
    this.#isSaving = true;
    while (this.#nextSteps.length > 0) {
      const steps = this.#nextSteps.splice(0);
      this.#options.probe.hardStateSaves++;
      await this.#options.hardState.save(this.#nextState!).then(
        () => steps.forEach((step) => this.#wrote(step)),
        (error: unknown) => steps.forEach(() => this.#writeFailed(error)),
      );
    }
    this.#isSaving = false;
  }

  #append(entries: readonly Entry[], step: HeldStep): void {
    const { log, clock } = this.#options;
    const startedAtMs = clock.monotonicMs();
    this.#appendsInFlight++;
    this.#writesInFlight++;
    const last = entries[entries.length - 1]!;
    const appended = this.#options.afterAppend(log.append(entries));
    appended.then(
      () => {
        this.#appendsInFlight--;
        this.#countAppend(clock.monotonicMs() - startedAtMs);
        this.#wrote(step);
        if (!this.#halted) this.#options.appendEnded();
      },
      (error: unknown) => this.#writeFailed(error),
    );
    // After a background failure, the log ignores appends. It may then still show a tail that the
    // core has just replaced, so nothing may be read from it, even in this turn.
    if (log.lastIndex !== last.index || log.termAt(last.index) !== last.term) {
      throw new MqError(
        'DISK_FAILED',
        'the log no longer accepts entries: an earlier write or sync failed; restart this process',
      );
    }
  }

  #countAppend(latencyMs: number): void {
    const { probe } = this.#options;
    probe.appends++;
    probe.appendLatencySumMs += latencyMs;
    if (latencyMs > probe.appendLatencyMaxMs) probe.appendLatencyMaxMs = latencyMs;
  }

  #wrote(step: HeldStep): void {
    this.#writeEnded();
    if (this.#halted) return;
    try {
      this.#barrier.done(step);
    } catch (error) {
      this.#options.failed(error);
    }
  }

  #release(step: HeldStep): void {
    if (this.#halted) return;
    if (step.messages.length > 0) this.#options.send(step.messages, step.term);
    if (step.saves) this.#options.saved();
    if (step.appendedThrough > 0) this.#options.synced(step.appendedThrough, step.term);
  }

  #writeFailed(error: unknown): void {
    this.#writeEnded();
    this.#options.failed(error);
  }

  #writeEnded(): void {
    this.#writesInFlight--;
    if (this.#writesInFlight === 0 && this.#idle !== null) this.#idle();
  }
}
