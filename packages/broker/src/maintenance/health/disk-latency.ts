import { performance } from 'node:perf_hooks';
import {
  gauge,
  withLabels,
  type Clock,
  type Disk,
  type DiskFile,
  type ProbedMetric,
} from '@raftmq/base';

/** The typical sync time is the median of the last syncs within the window, if there are enough. */
const SYNCS_MIN = 5;
const SYNCS_MAX = 9;
const WINDOW_MS = 60_000;
/** A replica that waits for its disk leaves the event loop idle for more than this fraction of a sync. */
const IDLE_FRACTION_MIN = 0.15;

/**
 * Times the writes and syncs of a disk. The values are computed when they are read, so they also
 * show an operation that never returns.
 */
export class DiskLatency {
  /** The given disk, with timed operations. */
  readonly disk: Disk;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  /** Oldest first. */
  readonly #pending = new Set<{ readonly startedMs: number; readonly idleBeforeMs: number }>();
  /** The last syncs, oldest first. */
  readonly #syncs: {
    readonly endedMs: number;
    readonly tookMs: number;
    readonly idleMs: number;
  }[] = [];
  readonly #idleMs: () => number;

  /** @param idleMs how long the event loop has been idle so far */
  constructor(
    disk: Disk,
    clock: Pick<Clock, 'monotonicMs'>,
    idleMs = (): number => performance.nodeTiming.idleTime,
  ) {
    this.#idleMs = idleMs;
    this.#clock = clock;
    this.disk = {
      ...disk,
      open: async (path, options) => this.#timedFile(await disk.open(path, options)),
      syncDirectory: (directory) => this.#timed(disk.syncDirectory(directory), true),
    };
  }

  /** How long the oldest write or sync in flight has waited; 0 if there is none. */
  get waitMs(): number {
    const [oldest] = this.#pending;
    return oldest === undefined ? 0 : this.#clock.monotonicMs() - oldest.startedMs;
  }

  /** The typical duration of the recent syncs; 0 if there were too few in the last minute. */
  get syncMs(): number {
    const sinceMs = this.#clock.monotonicMs() - WINDOW_MS;
    const recent = this.#syncs.filter(({ endedMs }) => endedMs >= sinceMs);
    if (recent.length < SYNCS_MIN) return 0;
    return recent.map(({ tookMs }) => tookMs).sort((a, b) => a - b)[recent.length >> 1]!;
  }

  /**
   * Whether the event loop was busy for nearly all of the last syncs, and of the operation in flight. They then seem slow because
   * their completions wait for the loop, and say nothing about the disk.
   */
  get isLoopSaturated(): boolean {
    const [oldest] = this.#pending;
    let tookMs = this.waitMs;
    let idleMs = oldest === undefined ? 0 : this.#idleMs() - oldest.idleBeforeMs;
    for (const sync of this.#syncs) {
      tookMs += sync.tookMs;
      idleMs += sync.idleMs;
    }
    return idleMs < IDLE_FRACTION_MIN * tookMs;
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    return withLabels({ broker_group: brokerGroup }, [
      gauge(
        'raftmq_disk_sync_seconds',
        'Median duration of the last 9 syncs of the commit log and the vote; 0 with fewer than 5 in the last minute.',
        () => this.syncMs / 1000,
      ),
      gauge(
        'raftmq_disk_wait_seconds',
        'Age of the oldest unfinished write or sync of the commit log or the vote. It keeps growing while the disk hangs.',
        () => this.waitMs / 1000,
      ),
    ]);
  }

  #timedFile(file: DiskFile): DiskFile {
    return {
      path: file.path,
      sizeBytes: () => file.sizeBytes(),
      read: (position, lengthBytes, scratch) => file.read(position, lengthBytes, scratch),
      readSync: (position, lengthBytes, scratch) => file.readSync(position, lengthBytes, scratch),
      write: (buffers, position, mayBlock) => {
        const written = file.write(buffers, position, mayBlock);
        // Nothing can read the values while a write blocks the event loop.
        return mayBlock === true ? written : this.#timed(written, false);
      },
      truncate: (sizeBytes) => this.#timed(file.truncate(sizeBytes), false),
      sync: () => this.#timed(file.sync(), true),
      close: () => file.close(),
    };
  }

  /** Returns `operation` itself, so that the caller continues as early as without timing. */
  #timed(operation: Promise<void>, isSync: boolean): Promise<void> {
    const pending = { startedMs: this.#clock.monotonicMs(), idleBeforeMs: this.#idleMs() };
    this.#pending.add(pending);
    const ended = (): void => {
      this.#pending.delete(pending);
      if (!isSync) return;
      const endedMs = this.#clock.monotonicMs();
      const idleMs = this.#idleMs() - pending.idleBeforeMs;
      if (this.#syncs.push({ endedMs, tookMs: endedMs - pending.startedMs, idleMs }) > SYNCS_MAX)
        this.#syncs.shift();
    };
    operation.then(ended, ended);
    return operation;
  }
}
