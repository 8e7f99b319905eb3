import {
  assert,
  errorText,
  MqError,
  schedulerOf,
  Slicer,
  type Disk,
  type Logger,
  type SchedulingClock,
} from '@raftmq/base';
import { type Entry, type LogStorage } from '@raftmq/raft';
import { type LogByPosition, type TermSink, type VerifiedSlice } from '../ports.js';
import { type OnReadFailure } from '../read-failure.js';
import { Gaps } from './gaps.js';
import { mergeCandidates, mergeRuns } from './merge.js';
import { PairBuffer } from './pair-buffer.js';
import { RunCache } from './run-cache.js';
import { RunDamaged, RunFile, type PairQuery } from './run-file.js';
import { BLOCK_SIZE_BYTES, blockCountOf, PAIR_SIZE_BYTES } from './run-layout.js';
import { RunWriter } from './run-writer.js';
import { TermCollector } from './term-collector.js';

export interface MessageIndexOptions {
  readonly disk: Disk;
  /** `<data>/index`. Created when missing. */
  readonly directory: string;
  readonly log: Pick<LogStorage, 'firstIndex' | 'lastIndex' | 'read'> & LogByPosition;
  /** The driver will apply the entries after this index. */
  readonly appliedIndex: number;
  /** Extracts the terms of a whole entry; used for reindexing. */
  readonly collect: (entry: Entry, sink: TermSink) => void;
  readonly clock: SchedulingClock;
  readonly logger: Logger;
  readonly limits?: Partial<MessageIndexLimits>;
  /** Called when a file is discarded. The index rebuilds it by itself. */
  readonly onReadFailure?: OnReadFailure;
  /** Called with DISK_FAILED when writes keep failing. The process must then stop. */
  readonly onFatal?: (error: MqError) => void;
}

/** Size limits. Tests use smaller values. */
export interface MessageIndexLimits {
  /** A run is written when it has this many pairs (12 bytes each). */
  readonly runPairs: number;
  /**
   * A run is also written when it spans this many log bytes, which bounds reindexing after a crash.
   */
  readonly runSpanBytes: number;
  /** Maximum full buffers waiting for the disk. Further buffers are dropped and reindexed later. */
  readonly waitingRunsMax: number;
}

/** Plain counters for metrics. */
export interface MessageIndexCounters {
  pairs: number;
  runsWritten: number;
  runsMerged: number;
  runsDamaged: number;
  /** Bytes of log that were indexed again. */
  reindexedBytes: number;
  failures: number;
  lookups: number;
}

/** A full buffer. Its log range ends where the next buffer's range starts. */
interface WaitingRun {
  readonly buffer: PairBuffer;
  readonly end: number;
}

const REINDEX_READ_BYTES = 512 * 1024;
/** Reindexing uses at most this fraction of the time. */
const REINDEX_FRACTION = 1 / 5;
const RETRY_AFTER_MS = 30_000;
const FAILURES_MAX = 3;
/** A full disk and a damaged log have their own remedies, after which a retry succeeds. */
const AWAITED_CODES: readonly unknown[] = ['ENOSPC', 'EDQUOT', 'LOG_CORRUPTED'];

/**
 * Manages the runs of a message index and their background work: writing full buffers, merging
 * small files, deleting obsolete files and reindexing gaps.
 */
export class RunStore {
  readonly counters: MessageIndexCounters = {
    pairs: 0,
    runsWritten: 0,
    runsMerged: 0,
    runsDamaged: 0,
    reindexedBytes: 0,
    failures: 0,
    lookups: 0,
  };
  readonly gaps = new Gaps();
  readonly #options: MessageIndexOptions;
  readonly #limits: MessageIndexLimits;
  readonly #cache = new RunCache();
  /** Ascending, disjoint. */
  #runs: RunFile[];
  /** Ascending. */
  #waiting: WaitingRun[] = [];
  /** Files to delete once they have no readers. */
  #pendingDeletion: RunFile[] = [];
  #work: Promise<void> | null = null;
  #wake: () => void = () => undefined;
  #closing = false;

  constructor(options: MessageIndexOptions, limits: MessageIndexLimits, runs: RunFile[]) {
    this.#options = options;
    this.#limits = limits;
    this.#runs = runs;
  }

  get runCount(): number {
    return this.#runs.length;
  }

  /** The size of the pairs in the runs. */
  get sizeBytes(): number {
    return this.#runs.reduce((total, run) => total + run.pairCount * PAIR_SIZE_BYTES, 0);
  }

  /** Queues a full buffer for writing, and takes ownership of it. */
  push(buffer: PairBuffer, end: number): void {
    this.counters.pairs += buffer.count;
    if (this.#waiting.length >= this.#limits.waitingRunsMax) this.gaps.add(buffer.from, end);
    else this.#waiting.push({ buffer, end });
    this.kick();
  }

  /**
   * Finds the positions of a hash in the runs, the full buffers and the growing buffer `open`.
   * @throws RunDamaged; call {@link discard} and retry
   */
  async find(query: PairQuery, open: PairBuffer, countMax: number): Promise<number[]> {
    const found: number[] = [];
    const { high, low, fromPosition, endPosition, ascending } = query;
    // Capture both lists together, so that a buffer written during the lookup is seen exactly once.
    const buffers = [...this.#waiting.map(({ buffer }) => buffer), open];
    const runs = [...this.#runs];
    const inBuffers = (): void => {
      for (const buffer of ascending ? buffers : buffers.reverse()) {
        const left = countMax - found.length;
        if (left === 0) return;
        found.push(...buffer.find(high, low, fromPosition, endPosition, ascending, left));
      }
    };
    for (const run of runs) run.readers++;
    try {
      if (!ascending) inBuffers();
      for (const run of ascending ? runs : [...runs].reverse()) {
        if (found.length === countMax) break;
        if (run.end <= fromPosition || run.from >= endPosition) continue;
        await this.#cache.use(run, () => run.find(query, found, countMax));
      }
      if (ascending) inBuffers();
    } finally {
      for (const run of runs) run.readers--;
      if (this.#pendingDeletion.length > 0) this.kick();
    }
    return found;
  }

  /**
   * Verifies a part of one run, and discards the run if it is damaged.
   * @param cursor a log position between runs, or `from/end/block` in a run
   */
  async verify(cursor: string, bytesMax: number): Promise<VerifiedSlice> {
    const [from = 0, end, nextBlock = 0] = cursor.split('/').map(Number);
    const run = this.#runs.find((one) => one.end > from);
    if (run === undefined) return { next: null, sizeBytes: 0, damaged: 0 };
    // A merge may have replaced the run of the cursor.
    const block = run.from === from && run.end === end ? nextBlock : 0;
    const count = Math.ceil(bytesMax / BLOCK_SIZE_BYTES);
    const isLast = block + count >= blockCountOf(run.pairCount);
    const next = isLast ? `${run.end}` : `${run.from}/${run.end}/${block + count}`;
    run.readers++;
    try {
      return { next, sizeBytes: await run.verify(block, count), damaged: 0 };
    } catch (error) {
      if (!(error instanceof RunDamaged)) throw error;
      // The error names the temporary copy that was read.
      this.discard({ run, failure: error.failure });
      return { next: `${run.end}`, sizeBytes: 0, damaged: 1 };
    } finally {
      run.readers--;
      if (this.#pendingDeletion.length > 0) this.kick();
    }
  }

  /** Removes a corrupted file and schedules its range for reindexing. */
  discard({ run, failure }: Pick<RunDamaged, 'run' | 'failure'>): void {
    const at = this.#runs.indexOf(run);
    if (at < 0) return;
    this.counters.runsDamaged++;
    this.#options.logger.warn(
      { file: run.path, error: failure.message },
      'message index file is damaged; reindexing its part of the log',
    );
    this.#options.onReadFailure?.(failure);
    this.#runs.splice(at, 1);
    this.#pendingDeletion.push(run);
    this.gaps.add(Math.max(run.from, this.#options.log.firstPosition), run.end);
    this.kick();
  }

  /** Retention: deletes the files that end at or before `position`. */
  dropBelow(position: number): void {
    this.gaps.dropBelow(position);
    const keep = this.#runs.findIndex((run) => run.end > position);
    const dropped = this.#runs.splice(0, keep === -1 ? this.#runs.length : keep);
    if (dropped.length === 0) return;
    this.#pendingDeletion.push(...dropped);
    this.kick();
  }

  /** Starts or wakes the background work. */
  kick(): void {
    this.#wake();
    if (this.#work !== null || this.#closing) return;
    this.#work = this.#run().finally(() => {
      this.#work = null;
    });
  }

  /** Resolves when nothing is left to be done. */
  async idle(): Promise<void> {
    while (this.#work !== null) await this.#work;
  }

  /** Stops the background work, and abandons an unfinished merge or reindex. */
  async stop(): Promise<void> {
    this.#closing = true;
    this.#wake();
    await this.#work;
  }

  /** Writes the waiting buffers and closes the files. Call after {@link stop}. */
  async close(): Promise<void> {
    try {
      await this.#writeWaiting();
    } catch (error) {
      this.#failed(error);
    }
    await this.#cache.close();
  }

  async #run(): Promise<void> {
    // Do not run in the event loop turn that applies the entry.
    await schedulerOf(this.#options.clock).wait('background');
    let failures = 0;
    while (!this.#closing) {
      try {
        if (!(await this.#step())) return;
      } catch (error) {
        if (error instanceof RunDamaged) this.discard(error);
        else {
          this.#failed(error);
          const isAwaited = AWAITED_CODES.includes((error as NodeJS.ErrnoException).code);
          if (!isAwaited && ++failures === FAILURES_MAX) this.#giveUp(error);
          await this.#pause(RETRY_AFTER_MS);
        }
      }
    }
  }

  /** Does the most urgent piece of work; false when there is none. */
  async #step(): Promise<boolean> {
    if (this.#waiting.length > 0) {
      await this.#writeWaiting();
      return true;
    }
    const removable = this.#pendingDeletion.findIndex((run) => run.readers === 0);
    if (removable >= 0) {
      const [run] = this.#pendingDeletion.splice(removable, 1);
      await this.#cache.drop(run!);
      if (await this.#options.disk.exists(run!.path)) await this.#options.disk.unlink(run!.path);
      return true;
    }
    if (this.#pendingDeletion.length > 0) {
      // A rebuilt file may get the name of one that is still open. Its last reader ends the pause.
      await this.#pause(RETRY_AFTER_MS);
      return true;
    }
    const group = mergeCandidates(this.#runs);
    if (group.length > 0) {
      await this.#merge(group);
      return true;
    }
    this.gaps.dropBelow(this.#options.log.firstPosition);
    const gap = this.gaps.latest;
    if (gap === null) return false;
    await this.#reindex(gap.from, gap.end);
    return true;
  }

  async #writeWaiting(): Promise<void> {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      let run: RunFile;
      try {
        run = await this.#write(next.buffer, next.end);
      } catch (error) {
        // Drop the buffer, so that a failing disk does not exhaust memory.
        this.#waiting.shift();
        this.gaps.add(next.buffer.from, next.end);
        throw error;
      }
      this.#waiting.shift();
      this.#insert(run);
    }
  }

  async #write(buffer: PairBuffer, end: number): Promise<RunFile> {
    const { disk, directory } = this.#options;
    const pairs = await new Slicer(this.#options.clock).run(buffer.sorted());
    await disk.makeDirectory(directory);
    const writer = await RunWriter.open(disk, directory, buffer.from, end, buffer.count);
    try {
      await writer.addAll(pairs);
      const path = await writer.finish(false);
      this.counters.runsWritten++;
      return await this.#opened(path);
    } catch (error) {
      await writer.abandon();
      throw error;
    }
  }

  async #merge(group: readonly RunFile[]): Promise<void> {
    const { disk, directory } = this.#options;
    for (const run of group) run.readers++;
    let path: string | null;
    try {
      const wanted = (): boolean => !this.#closing && this.#waiting.length === 0;
      path = await mergeRuns(disk, directory, group, this.#cache, wanted);
    } finally {
      for (const run of group) run.readers--;
    }
    if (path === null) return;
    const merged = await this.#opened(path);
    const at = this.#runs.indexOf(group[0]!);
    if (at < 0 || this.#runs[at + group.length - 1] !== group[group.length - 1]) {
      // Retention deleted the oldest input run during the merge.
      this.#pendingDeletion.push(merged);
      return;
    }
    this.#runs.splice(at, group.length, merged);
    this.#pendingDeletion.push(...group);
    this.counters.runsMerged += group.length;
  }

  /** Indexes the log from `from` on, at most through `end`, as one run. */
  async #reindex(from: number, end: number): Promise<void> {
    const { log, collect, clock } = this.#options;
    const { runPairs, runSpanBytes } = this.#limits;
    const collector = new TermCollector(new PairBuffer(from));
    let at = from;
    while (at < end && at - from < runSpanBytes && collector.buffer.count < runPairs) {
      if (this.#closing) return;
      const startedMs = clock.monotonicMs();
      if (at < log.firstPosition) return; // Retention deleted this range.
      for (const entry of log.read(log.indexAt(at), log.lastIndex, REINDEX_READ_BYTES)) {
        if (entry.position >= end) break;
        collect(entry, collector);
        at = entry.position + entry.frame.length;
      }
      if (this.#waiting.length > 0) await this.#writeWaiting();
      const tookMs = clock.monotonicMs() - startedMs;
      await this.#pause(Math.max(1, tookMs * (1 / REINDEX_FRACTION - 1)));
    }
    const run = await this.#write(collector.buffer, at);
    this.counters.reindexedBytes += at - from;
    this.counters.pairs += collector.buffer.count;
    this.gaps.fill(from, at);
    if (run.end > log.firstPosition) this.#insert(run);
    else this.#pendingDeletion.push(run);
    if (this.gaps.sizeBytes === 0)
      this.#options.logger.info({}, 'the message index is complete again');
  }

  async #opened(path: string): Promise<RunFile> {
    const { disk, directory } = this.#options;
    const run = await RunFile.open(disk, directory, path.slice(directory.length + 1));
    assert(run !== null, 'a run that was just written can be read');
    return run;
  }

  #insert(run: RunFile): void {
    const behind = this.#runs.findIndex((other) => other.from > run.from);
    this.#runs.splice(behind === -1 ? this.#runs.length : behind, 0, run);
  }

  #failed(error: unknown): void {
    this.counters.failures++;
    this.#options.logger.warn(
      { error: errorText(error), retryAfterMs: RETRY_AFTER_MS },
      'message index write failed; queries by ID and key miss recent messages until a ' +
        'retry succeeds',
    );
  }

  #giveUp(cause: unknown): void {
    const { directory, onFatal } = this.#options;
    const message = `writing the message index in ${directory} failed ${FAILURES_MAX} times: ${errorText(cause)}`;
    onFatal?.(new MqError('DISK_FAILED', message, { cause }));
  }

  /** Sleeps for `delayMs`, or until {@link kick} or {@link stop} is called. */
  async #pause(delayMs: number): Promise<void> {
    const { clock } = this.#options;
    await new Promise<void>((resolve) => {
      const cancel = clock.setTimer(delayMs, resolve);
      this.#wake = () => {
        cancel();
        resolve();
      };
    });
    this.#wake = () => undefined;
  }
}
