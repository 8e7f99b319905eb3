/*
 * Decides when the local snapshot is written (`docs/internals/adr/0077-local-snapshot.md`).
 *
 * Invariant: the snapshot and the log that follows it can rebuild the state store. Log is deleted
 * only if the catalog in the snapshot lists the files that replace it. When damage breaks the
 * invariant, a new snapshot is written at once.
 * archive/cleaner.ts asserts that it has asked before it deletes log, and snapshot-writer.test.ts
 * checks the responses.
 */

import {
  counter,
  errorText,
  gauge,
  withLabels,
  PeriodicTask,
  within,
  type Logger,
  type ProbedMetric,
  type SchedulingClock,
} from '@raftmq/base';
import { type CommitLog, type LocalSnapshot, type SavedStateSource } from '@raftmq/broker-store';
import { finding, type HealthFinding } from '@raftmq/protocol';
import { type Checkpoints } from '../../state/checkpoints.js';
import { type BrokerStateMachine } from '../../state/state-machine.js';
import { type StorageFaults } from './storage-faults.js';

export interface SnapshotWriterOptions {
  readonly snapshot: LocalSnapshot;
  readonly stateSource: Pick<SavedStateSource, 'openLocal'>;
  readonly checkpoints: Pick<Checkpoints, 'saveDurably'>;
  readonly state: Pick<BrokerStateMachine, 'tables' | 'tablesIndex'>;
  readonly log: Pick<CommitLog, 'firstIndex' | 'firstPosition' | 'damage'>;
  readonly faults: Pick<StorageFaults, 'record' | 'snapshotRepaired'>;
  readonly clock: SchedulingClock;
  readonly logger: Logger;
}

/** A snapshot of this size is written whenever it frees a segment. */
const SMALL_BYTES = 1024 * 1024;
/** On an idle broker, a larger one is written at this average rate, so that the log does shrink. */
const IDLE_BYTES_PER_MS = 16;
/** The caller of `covers` has other work, so a longer write continues in the background. */
const WAIT_MS = 250;
const CHECK_MS = 1_000;
/** The pause after a failure, as a multiple of the time that the attempt took. */
const RETRY_FACTOR = 10;

export class SnapshotWriter {
  readonly #options: SnapshotWriterOptions;
  /** The end of the catalog in the snapshot with this index, or an earlier position. */
  #archived = { index: 0, endPosition: 0 };
  #writtenAtMs: number;
  #writtenBytes = 0;
  #failure: { readonly reason: string; readonly retryAtMs: number } | null = null;
  #isLost = false;
  #writing: Promise<void> | null = null;
  readonly #checks: PeriodicTask;
  #isClosed = false;

  constructor(options: SnapshotWriterOptions) {
    this.#options = options;
    const { clock } = options;
    this.#writtenAtMs = clock.monotonicMs();
    this.#checks = new PeriodicTask({ clock, intervalMs: CHECK_MS, run: () => this.#check() });
    options.snapshot.onLost.add(() => {
      this.#isLost = true;
      this.#checks.wake();
    });
  }

  start(): void {
    this.#checks.start(0);
  }

  /** Abandons a write in progress. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#checks.stop();
    await this.#writing;
  }

  /**
   * Whether the log before `endPosition` is not needed to rebuild the state. Writes a snapshot if
   * that frees about as much log as the last one was large. Never rejects.
   * @param isUrgent writes it however little log it frees
   */
  async covers(endPosition: number, isUrgent: boolean): Promise<boolean> {
    const { snapshot, log, clock } = this.#options;
    if (this.#catalogEnd() < endPosition) return false;
    await this.#checkPresence();
    if (this.#coveredEnd() >= endPosition) return true;
    const freedBytes = this.#catalogEnd() - log.firstPosition;
    const idleBytes = (clock.monotonicMs() - this.#writtenAtMs) * IDLE_BYTES_PER_MS;
    if (!isUrgent && snapshot.sizeBytes > SMALL_BYTES + freedBytes + idleBytes) return false;
    await within(clock, WAIT_MS, this.#writeUnlessPaused());
    return this.#coveredEnd() >= endPosition;
  }

  /**
   * Writes a snapshot unless the present one reflects the entry at `index`.
   * @returns why it still does not; null if it does
   */
  async saveThrough(index: number): Promise<string | null> {
    const { snapshot } = this.#options;
    await this.#writing;
    if (snapshot.index < index) await this.#write();
    if (snapshot.index >= index) return null;
    return this.#failure?.reason ?? 'the state is not complete yet';
  }

  /** Whether the snapshot and the log cannot rebuild the state store now. */
  get isOutdated(): boolean {
    const { snapshot, state, log, faults } = this.#options;
    const { tablesIndex } = state;
    if (tablesIndex <= snapshot.index || tablesIndex + 1 < log.firstIndex) return false;
    const mayHaveTombstone = faults.record.lastLossAtMs !== undefined;
    return (
      !snapshot.reaches(log.firstIndex) ||
      (snapshot.index === 0 && (this.#isLost || mayHaveTombstone)) ||
      log.damage.some((one) => one.throughIndex > snapshot.index && one.fromIndex <= tablesIndex)
    );
  }

  *findings(): Iterable<HealthFinding> {
    if (this.#failure === null) return;
    const { reason } = this.#failure;
    yield finding(
      'snapshot-failing',
      { reason },
      `it cannot write a snapshot of its state, and deletes no log until it can (${reason})`,
      'free space on its disk, or enlarge it; if it has space, check the health of the disk',
    );
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    return withLabels({ broker_group: brokerGroup }, [
      gauge(
        'raftmq_store_snapshot_bytes',
        'Size of the local snapshot, from which a damaged state store is rebuilt; 0 if there is none.',
        () => this.#options.snapshot.sizeBytes,
      ),
      counter(
        'raftmq_store_snapshot_written_bytes_total',
        'Bytes of local snapshots written.',
        () => this.#writtenBytes,
      ),
      gauge(
        'raftmq_store_snapshot_failing',
        '1 while the local snapshot cannot be written. The log is not shortened meanwhile.',
        () => Number(this.#failure !== null),
      ),
    ]);
  }

  #catalogEnd(): number {
    return this.#options.state.tables.archive.catalog.endPosition;
  }

  #coveredEnd(): number {
    const { snapshot, state } = this.#options;
    if (snapshot.index === state.tablesIndex) return this.#catalogEnd();
    return snapshot.index === this.#archived.index ? this.#archived.endPosition : 0;
  }

  /** The scrub reports a file that cannot be read for another reason than damage. */
  #checkPresence(): Promise<void> {
    return this.#options.snapshot.checkPresence().catch(() => undefined);
  }

  async #check(): Promise<void> {
    await this.#checkPresence();
    if (this.isOutdated || this.#failure !== null) await this.#writeUnlessPaused();
  }

  #writeUnlessPaused(): Promise<void> {
    const isPaused = this.#options.clock.monotonicMs() < (this.#failure?.retryAtMs ?? -Infinity);
    return isPaused ? Promise.resolve() : this.#write();
  }

  /** Joins a write in progress. Never rejects: the state store reports its own failures. */
  #write(): Promise<void> {
    const { clock, logger } = this.#options;
    if (this.#isClosed) return Promise.resolve();
    const startedAtMs = clock.monotonicMs();
    return (this.#writing ??= this.#copyState()
      .catch((error: unknown) => {
        if (this.#isClosed) return;
        const reason = errorText(error);
        if (this.#failure === null) logger.error({ reason }, 'local snapshot cannot be written');
        const nowMs = clock.monotonicMs();
        const pauseMs = Math.max(CHECK_MS, RETRY_FACTOR * (nowMs - startedAtMs));
        this.#failure = { reason, retryAtMs: nowMs + pauseMs };
      })
      .finally(() => (this.#writing = null)));
  }

  async #copyState(): Promise<void> {
    const { snapshot, stateSource, checkpoints, clock, logger, state } = this.#options;
    const startedAtMs = clock.monotonicMs();
    const { tablesIndex } = state;
    const endPosition = this.#catalogEnd();
    const reader = await stateSource.openLocal();
    if (reader === null) return;
    try {
      // Checkpoints have ended, because the replica is about to reopen its data.
      if (reader.appliedIndex < tablesIndex) return;
      const next = (): Promise<Buffer | null> =>
        this.#isClosed ? Promise.reject(new Error('the replica stops')) : reader.next();
      // A state store that is older than the snapshot after a power loss would count as damaged.
      await snapshot.write({ next }, () => checkpoints.saveDurably());
    } finally {
      await reader.close();
    }
    const { index, sizeBytes } = snapshot;
    // The new file can already be lost. The next check then writes another.
    if (index < reader.appliedIndex) return;
    this.#archived = { index, endPosition };
    this.#writtenAtMs = clock.monotonicMs();
    this.#writtenBytes += sizeBytes;
    this.#failure = null;
    if (this.#isLost) this.#options.faults.snapshotRepaired();
    this.#isLost = false;
    const tookMs = Math.round(this.#writtenAtMs - startedAtMs);
    logger.info({ index, sizeBytes, tookMs }, 'local snapshot written');
  }
}
