import { isMqError, type Steps, type SchedulingClock } from '@raftmq/base';
import { entryEnd, entryType, type Entry } from '../core/entry.js';
import { type LogStorage, type StateMachine } from '../ports.js';
import { type RaftProbe } from './probe.js';
import { type WaitingEntries } from './waiting-entries.js';

/** Maximum bytes per log read; a slice consists of several reads. */
const READ_BYTES_MAX = 1024 * 1024;

export interface ApplierOptions {
  readonly log: LogStorage;
  readonly stateMachine: StateMachine;
  readonly waiting: WaitingEntries;
  /** Whether the log has damage that is being repaired. */
  readonly isRepairing: () => boolean;
  /** Called once, when a tombstone has made the state missing. */
  readonly reachedLostEntry: () => void;
  readonly probe: RaftProbe;
  readonly clock: SchedulingClock;
  readonly applySliceBytes: number;
  readonly applySliceMs: number;
}

/** Applies committed entries in log order, one slice per event loop turn, and settles proposals. */
export class Applier {
  readonly #options: ApplierOptions;
  #appliedIndex: number;
  #appliedEndPosition = 0;
  /** The time of all runs since the last yield. One socket read can commit a thousand times. */
  #spentMs = 0;
  #waitsForRepair = false;
  #isAtLostEntry = false;
  /** A large entry that is not applied yet. The log's cache may be too small for it. */
  #kept: Entry | null = null;
  /** The next entry, while the state machine stages it. */
  #staging: { readonly entry: Entry; readonly steps: Steps<void> } | null = null;

  constructor(options: ApplierOptions) {
    this.#options = options;
    this.#appliedIndex = options.stateMachine.appliedIndex;
  }

  /** The last applied index. After a power loss it can exceed the log's last index. */
  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /**
   * Whether the log lacks the next entry to apply: it starts later, or has a tombstone for an entry
   * that another replica has applied (R41). Nothing can then be applied until the replica restarts
   * from a snapshot (R14). Retention never causes this.
   */
  get stateMissing(): boolean {
    return this.#isAtLostEntry || this.#appliedIndex + 1 < this.#options.log.firstIndex;
  }

  /** Position after the last entry that this process applied; 0 before the first. */
  get appliedEndPosition(): number {
    return this.#appliedEndPosition;
  }

  /** Call with the first entry of each append, which replaces any entries from its index on. */
  appended(entry: Entry): void {
    if (this.#kept !== null && this.#kept.index < entry.index) return;
    const isWanted = entry.frame.length > READ_BYTES_MAX && entry.index > this.#appliedIndex;
    this.#kept = isWanted ? entry : null;
  }

  /**
   * Applies entries up to `throughIndex`, or fewer if the slice is full. Stops before a damaged
   * entry, until {@link repaired} is called.
   * @returns false if the caller must yield, and then call again
   * @throws any error of the state machine, and LOG_CORRUPTED that no repair covers; both are fatal
   */
  run(throughIndex: number): boolean {
    if (this.#appliedIndex >= throughIndex || this.stateMissing || this.#waitsForRepair)
      return true;
    const { stateMachine, clock, applySliceBytes, applySliceMs } = this.#options;
    const startMs = clock.monotonicMs();
    const endsAtMs = startMs + applySliceMs;
    const largeBytes = Math.min(READ_BYTES_MAX, applySliceBytes);
    let leftBytes = applySliceBytes;
    while (this.#appliedIndex < throughIndex && leftBytes > 0 && !this.#isAtLostEntry) {
      const entries = this.#read(throughIndex, Math.min(READ_BYTES_MAX, leftBytes));
      if (entries.length === 0) break;
      // The rest of an interrupted read is read again, so each read gets a longer time of its own.
      const breaksAtMs = entries.length > 1 ? clock.monotonicMs() + 3 * applySliceMs : null;
      for (const entry of entries) {
        if (entry.type === entryType.appliedTombstone)
          this.#isAtLostEntry = entry.index > (stateMachine.tablesIndex ?? 0);
        if (this.#isAtLostEntry) break;
        // The last entry that a snapshot covers ends the rebuild of all derived data.
        const isCostly =
          entry.frame.length > largeBytes || entry.index === stateMachine.tablesIndex;
        if (isCostly && !this.#stage(entry, endsAtMs)) break;
        this.#apply(entry);
        leftBytes -= entry.frame.length;
        if (breaksAtMs !== null && clock.monotonicMs() >= breaksAtMs) break;
      }
      if (clock.monotonicMs() >= endsAtMs) break;
    }
    stateMachine.applied();
    if (this.#isAtLostEntry) this.#options.reachedLostEntry();
    this.#spentMs += clock.monotonicMs() - startMs;
    if (this.#appliedIndex >= throughIndex && this.#spentMs < applySliceMs) return true;
    this.#spentMs = 0;
    return false;
  }

  /** The damaged entry that {@link run} stopped at may be readable now. */
  repaired(): void {
    this.#waitsForRepair = false;
    // A tombstone may have replaced it.
    this.#kept = null;
  }

  /** @returns false if the slice ended before the entry was staged */
  #stage(entry: Entry, endsAtMs: number): boolean {
    const { stateMachine, clock } = this.#options;
    if (stateMachine.stage === undefined) return true;
    this.#staging ??= { entry, steps: stateMachine.stage(entry) };
    while (this.#staging.steps.next().done !== true)
      if (clock.monotonicMs() >= endsAtMs) return false;
    this.#staging = null;
    return true;
  }

  #read(throughIndex: number, bytesMax: number): readonly Entry[] {
    const { log, isRepairing } = this.#options;
    if (this.#staging !== null) return [this.#staging.entry];
    if (this.#kept?.index === this.#appliedIndex + 1 && !isRepairing()) return [this.#kept];
    try {
      return log.read(this.#appliedIndex + 1, throughIndex, bytesMax);
    } catch (error) {
      this.#waitsForRepair = isMqError(error) && error.code === 'LOG_CORRUPTED' && isRepairing();
      if (this.#waitsForRepair) return [];
      throw error;
    }
  }

  #apply(entry: Entry): void {
    const { stateMachine, waiting, probe, clock } = this.#options;
    const results: unknown[] | null = !waiting.isEmpty && waiting.expects(entry) ? [] : null;
    stateMachine.apply(entry, results);
    this.#appliedIndex = entry.index;
    if (this.#kept?.index === entry.index) this.#kept = null;
    this.#appliedEndPosition = entryEnd(entry);
    probe.appliedEntries++;
    probe.appliedBytes += entry.frame.length;
    if (waiting.isEmpty) return;
    const settled = waiting.applied(entry, results);
    probe.rejectedLost += settled.lostProposals;
    if (settled.committedEntries === 0) return;
    const latencyMs = clock.monotonicMs() - settled.sealedAtMs;
    probe.settledEntries++;
    probe.commitLatencySumMs += latencyMs;
    if (latencyMs > probe.commitLatencyMaxMs) probe.commitLatencyMaxMs = latencyMs;
  }
}
