import {
  assert,
  errorText,
  MqError,
  RingQueue,
  type CancelTimer,
  type Clock,
  type Disk,
  type DiskFile,
  type Logger,
} from '@raftmq/base';
import { type EntryId } from '@raftmq/raft';
import {
  pushFrames,
  type TruncateOperation,
  type Operation,
  type RepairOperation,
  type RestoreOperation,
  type SyncOperation,
  type WriteOperation,
} from './log-operations.js';
import { storeSidecar } from './sealed-index.js';
import { unlinkIfPresent } from './segment-copy.js';
import { createSegmentFile, writeMark } from './segment-file.js';
import { encodeHeaderCopy, encodeSegmentHeader, HEADER_COPY_OFFSET } from './segment-head.js';
import { type Segment } from './segment.js';
import { type CommitLogConfig } from './settings.js';
import { sidecarPath } from './sidecar.js';
import { type TermRanges } from './term-ranges.js';

/** Maximum bytes per write and fdatasync. A single larger operation is written alone. */
const BATCH_SIZE_BYTES_MAX = 16 * 1024 * 1024;
/**
 * With SYNC_FLUSH, a batch up to this size is copied to the page cache on the event loop, so that
 * only its fdatasync uses the thread pool (`docs/internals/adr/0055-small-log-writes.md`).
 */
const BLOCKING_WRITE_BYTES_MAX = 64 * 1024;
/** After a batch that took this long, the disk may stall, so the next one uses the thread pool. */
const SLOW_BATCH_MS = 20;

/** What the writer needs from the log. */
export interface LogWriterOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly config: CommitLogConfig;
  readonly logger: Logger;
  readonly clock: Clock<number>;
  readonly terms: TermRanges;
  /** The segment that crash recovery left open, which is fully durable. */
  readonly active: Segment;
  /** Whether the positions and terms of some entries in memory are not the real ones. */
  readonly hasPlaceholders: boolean;
  /** Entries through `index` are in the page cache, or on disk. */
  readonly written: (epoch: number, index: number, sizeBytes: number) => void;
  readonly failed: (error: MqError) => void;
}

/** Counters that are copied when metrics are scraped. */
export interface LogWriterCounters {
  appendedBytes: number;
  batches: number;
  syncs: number;
  /** Total time spent in fdatasync. */
  syncMs: number;
  pendingBytes: number;
}

/**
 * The only writer of an open log's segment files. Operations run sequentially, in queue order.
 * Appends that arrive while the disk is busy share one write and one fdatasync (group commit).
 *
 *   SYNC_FLUSH   entries -> mark -> fdatasync -> resolve (one batch in flight at a time)
 *   ASYNC_FLUSH  entries -> resolve; in the background, every flushIntervalMs or flushBytes:
 *                mark -> fdatasync
 *   roll         old segment durable -> create, header, fdatasync, directory fsync
 *                -> mark old segment as followed, fdatasync -> entries
 *   truncate     for each dropped segment, newest first: mark, fdatasync, unlink, directory fsync;
 *                then truncate -> fdatasync
 *   repair       entries, in place -> fdatasync
 *   restore      rest of the copy -> fdatasync -> rename -> directory fsync
 *
 * After the first failed write or fsync, no file is touched again and all operations are rejected
 * (R25).
 */
export class LogWriter {
  readonly counters: LogWriterCounters = {
    appendedBytes: 0,
    batches: 0,
    syncs: 0,
    syncMs: 0,
    pendingBytes: 0,
  };
  /** The number of finished operations that changed bytes of existing entries. */
  overwrites = 0;
  readonly #options: LogWriterOptions;
  readonly #strict: boolean;
  readonly #operations = new RingQueue<Operation>();
  #active: Segment;
  /** The positions up to which the active segment is written, and durable. */
  #writtenEnd: number;
  #durableEnd: number;
  /** The lowest position of a pending truncation; Infinity if there is none. */
  #truncateFrom = Infinity;
  /** How long the writes and the fdatasync of the last SYNC_FLUSH batch took. */
  #lastBatchMs = 0;
  #busy = false;
  #run: Promise<void> = Promise.resolve();
  /** Set during a roll, truncation or explicit sync, to block background flushes. */
  #exclusive = false;
  #background: Promise<void> | null = null;
  #cancelTimer: CancelTimer | null = null;
  #failure: MqError | null = null;
  #closed = false;

  constructor(options: LogWriterOptions) {
    this.#options = options;
    this.#strict = options.config.flushDiskType === 'SYNC_FLUSH';
    this.#active = options.active;
    this.#writtenEnd = options.active.end;
    this.#durableEnd = options.active.end;
  }

  get failure(): MqError | null {
    return this.#failure;
  }

  /** The segment that is written to. The files of all earlier segments are complete. */
  get active(): Segment {
    return this.#active;
  }

  /** Everything below this position is durable. Never above a pending truncation. */
  get durableEnd(): number {
    return Math.min(this.#durableEnd, this.#truncateFrom);
  }

  enqueue(operation: Exclude<Operation, { kind: 'mark' }>): void {
    assert(this.#failure === null && !this.#closed, 'a failed or closed log takes no operations');
    if (operation.kind === 'write') this.counters.pendingBytes += operation.sizeBytes;
    else if (operation.kind === 'truncate')
      this.#truncateFrom = Math.min(this.#truncateFrom, operation.position);
    this.#operations.push(operation);
    this.#start();
  }

  /** Finishes the queued operations, makes them durable and writes the mark. Never rejects. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    while (this.#busy || this.#background !== null) {
      await this.#run;
      await this.#background;
    }
    if (this.#failure !== null || this.#active.mark.durableEnd === this.#writtenEnd) return;
    try {
      await this.#makeDurable();
      await this.#markDurable();
    } catch (error) {
      this.#fail(error, 'closing');
    }
  }

  #start(): void {
    if (this.#busy) return;
    this.#busy = true;
    this.#run = this.#work();
  }

  async #work(): Promise<void> {
    try {
      for (
        let next = this.#operations.shift();
        next !== undefined;
        next = this.#operations.shift()
      ) {
        if (next.kind === 'write') await this.#write(next);
        else if (next.kind === 'truncate') await this.#exclusively(() => this.#truncate(next));
        else if (next.kind === 'sync') await this.#syncAll(next);
        else if (next.kind === 'repair') await this.#repair(next);
        else if (next.kind === 'restore') await this.#restore(next);
        else if (this.#durableEnd === this.#writtenEnd) await this.#markDurable();
      }
      this.#armTimer();
    } catch (error) {
      this.#fail(error, 'writing to');
    } finally {
      this.#busy = false;
    }
  }

  async #write(first: WriteOperation): Promise<void> {
    const batch: WriteOperation[] = [first];
    let sizeBytes = first.sizeBytes;
    try {
      const { segment } = first;
      if (segment !== this.#active) await this.#exclusively(() => this.#roll(segment));
      const frames: Buffer[] = [];
      pushFrames(frames, first);
      for (
        let next = this.#operations.peek();
        next?.kind === 'write';
        next = this.#operations.peek()
      ) {
        if (next.segment !== segment || sizeBytes + next.sizeBytes > BATCH_SIZE_BYTES_MAX) break;
        batch.push(next);
        pushFrames(frames, next);
        sizeBytes += next.sizeBytes;
        this.#operations.shift();
      }
      assert(first.position === this.#writtenEnd, 'a batch continues where the one before ended');
      const { entries, end } = batch[batch.length - 1]!;
      await this.#put(segment, frames, first.position, sizeBytes, entries[end - 1]!);
    } catch (error) {
      this.#fail(error, 'writing to', batch);
      return;
    }
    this.counters.batches++;
    this.counters.appendedBytes += sizeBytes;
    this.counters.pendingBytes -= sizeBytes;
    const last = batch[batch.length - 1]!;
    this.#options.written(last.epoch, last.entries[last.end - 1]!.index, sizeBytes);
    this.#armTimer();
    for (const operation of batch) operation.resolve?.();
    if (!this.#strict && this.#writtenEnd - this.#durableEnd >= this.#options.config.flushBytes) {
      this.#flushInBackground();
    }
  }

  async #put(
    segment: Segment,
    frames: readonly Buffer[],
    position: number,
    sizeBytes: number,
    { index, term }: EntryId,
  ): Promise<void> {
    const { file } = segment;
    assert(file !== null, 'the active segment has an open file');
    const end = position + sizeBytes;
    const offset = segment.offsetOf(position);
    if (!this.#strict) {
      await file.write(frames, offset);
      this.#writtenEnd = end;
      return;
    }
    const { clock } = this.#options;
    const startedMs = clock.monotonicMs();
    const mayBlock = this.#lastBatchMs < SLOW_BATCH_MS;
    await file.write(frames, offset, mayBlock && sizeBytes <= BLOCKING_WRITE_BYTES_MAX);
    // The mark comes second, so that a killed process leaves none for an incomplete batch (R40).
    const mark = { durableEnd: this.#durableEnd, batchEnd: end, strict: true, followed: false };
    await writeMark(segment, { ...mark, batchLast: { index, term } }, mayBlock);
    this.#writtenEnd = end;
    await this.#sync(segment);
    this.#durableEnd = end;
    this.#lastBatchMs = clock.monotonicMs() - startedMs;
  }

  async #sync(segment: Segment): Promise<void> {
    const { clock } = this.#options;
    const startedMs = clock.monotonicMs();
    await segment.file!.sync();
    this.counters.syncs++;
    this.counters.syncMs += clock.monotonicMs() - startedMs;
  }

  /** Persists that everything written is durable, which a batch's own mark cannot state. */
  async #markDurable(): Promise<void> {
    const end = this.#durableEnd;
    await writeMark(this.#active, {
      durableEnd: end,
      batchEnd: end,
      strict: this.#strict,
      followed: false,
    });
    await this.#sync(this.#active);
  }

  async #makeDurable(): Promise<void> {
    if (this.#durableEnd === this.#writtenEnd) return;
    const end = this.#writtenEnd;
    await this.#sync(this.#active);
    this.#durableEnd = end;
  }

  async #syncAll({ next, resolve, reject }: SyncOperation): Promise<void> {
    try {
      await this.#exclusively(() => (next === undefined ? this.#makeDurable() : this.#roll(next)));
    } catch (error) {
      this.#fail(error, 'syncing');
      reject(this.#failure!);
      return;
    }
    resolve();
  }

  async #repair({ segment, entries, resolve, reject }: RepairOperation): Promise<void> {
    const frames = entries.map(({ frame }) => frame);
    const write = async (file: DiskFile): Promise<void> => {
      if (entries.length > 0) await file.write(frames, segment.offsetOf(entries[0]!.position));
      else {
        await file.write([encodeSegmentHeader(segment)], 0);
        await file.write([encodeHeaderCopy(segment)], HEADER_COPY_OFFSET);
        // Each write goes to the other page.
        await writeMark(segment, segment.mark);
        await writeMark(segment, segment.mark);
      }
      await file.sync();
    };
    try {
      // Retention may have deleted the segment.
      await this.#exclusively(async () => void (await segment.withFile(write)));
      this.overwrites++;
    } catch (error) {
      this.#fail(error, 'repairing');
      reject(this.#failure!);
      return;
    }
    resolve();
  }

  async #restore({ copy, overwrites, resolve, reject }: RestoreOperation): Promise<void> {
    const { disk, directory } = this.#options;
    const { segment } = copy;
    try {
      await this.#exclusively(async () => {
        // A failure before the rename leaves the log as it was, so the log continues.
        const isRestored = await copy.finish(overwrites !== this.overwrites).catch(reject);
        if (isRestored === true) {
          await disk.syncDirectory(directory);
          await segment.replaceFile(await disk.open(segment.path, { create: false }));
        }
        resolve(isRestored === true);
      });
    } catch (error) {
      this.#fail(error, 'restoring a file of');
      reject(this.#failure);
    }
  }

  /** Waits for the background flush, then runs `work` while blocking the next flush. */
  async #exclusively(work: () => Promise<void>): Promise<void> {
    this.#exclusive = true;
    try {
      while (this.#background !== null) await this.#background;
      if (this.#failure !== null) throw this.#failure;
      await work();
    } finally {
      this.#exclusive = false;
    }
  }

  async #roll(next: Segment): Promise<void> {
    const old = this.#active;
    const { disk, directory, terms, logger } = this.#options;
    await this.#makeDurable();
    assert(next.start === this.#writtenEnd, 'a segment begins where the one before ended');
    await createSegmentFile(disk, directory, next, this.#strict);
    const end = this.#durableEnd;
    await writeMark(old, { durableEnd: end, batchEnd: end, strict: this.#strict, followed: true });
    await this.#sync(old);
    this.#active = next;
    logger.info({ file: next.path, index: next.firstIndex }, 'new commit log segment');
    // A pending truncation can make the in-memory index shorter than the file, so skip the sidecar.
    // A sidecar would also make placeholders pass for real entries. Startup rebuilds a missing one.
    if (this.#truncateFrom === Infinity && !this.#options.hasPlaceholders)
      old.sidecarWork = storeSidecar(this.#options, old, terms);
  }

  /** Returns the lowest position of a queued truncation; Infinity if there is none. */
  #lowestQueuedTruncation(): number {
    let position = Infinity;
    for (let i = 0; i < this.#operations.size; i++) {
      const operation = this.#operations.at(i);
      if (operation?.kind === 'truncate') position = Math.min(position, operation.position);
    }
    return position;
  }

  async #truncate({ keep, position, dropped }: TruncateOperation): Promise<void> {
    const { disk, directory, logger } = this.#options;
    for (let i = dropped.length - 1; i >= 0; i--) {
      const before = i === 0 ? keep : dropped[i - 1]!;
      const end = i === 0 ? position : before.mark.durableEnd;
      await writeMark(before, {
        durableEnd: end,
        batchEnd: end,
        strict: this.#strict,
        followed: false,
      });
      await this.#sync(before);
      await this.#removeFiles(dropped[i]!);
    }
    await keep.releaseSidecar();
    if (await disk.exists(sidecarPath(keep.path))) {
      await disk.unlink(sidecarPath(keep.path));
      await disk.syncDirectory(directory);
    }
    if (dropped.length === 0) {
      const end = Math.min(position, this.#durableEnd);
      await writeMark(keep, {
        durableEnd: end,
        batchEnd: end,
        strict: this.#strict,
        followed: false,
      });
      await this.#sync(keep);
    }
    await keep.file!.truncate(keep.offsetOf(position));
    await this.#sync(keep);
    this.overwrites++;
    this.#active = keep;
    this.#writtenEnd = position;
    this.#durableEnd = position;
    this.#truncateFrom = this.#lowestQueuedTruncation();
    logger.info(
      { file: keep.path, position, segmentsRemoved: dropped.length },
      'conflicting tail of the commit log truncated',
    );
  }

  async #removeFiles(segment: Segment): Promise<void> {
    const { disk, directory } = this.#options;
    await segment.releaseSidecar();
    await segment.closeAfterReads();
    if (await disk.exists(sidecarPath(segment.path))) await disk.unlink(sidecarPath(segment.path));
    await unlinkIfPresent(disk, segment.path);
    await disk.syncDirectory(directory);
  }

  /** Sets the timer that flushes unsynced data or, if the log is idle, updates the durable mark. */
  #armTimer(): void {
    if (this.#cancelTimer !== null || this.#closed || this.#failure !== null) return;
    if (this.#active.mark.durableEnd === this.#writtenEnd) return;
    const batchesBefore = this.counters.batches;
    this.#cancelTimer = this.#options.clock.setTimer(this.#options.config.flushIntervalMs, () => {
      this.#cancelTimer = null;
      if (this.#closed || this.#failure !== null) return;
      if (this.#durableEnd < this.#writtenEnd && !this.#strict) this.#flushInBackground();
      else if (this.#busy || this.counters.batches !== batchesBefore) this.#armTimer();
      else {
        this.#operations.push({ kind: 'mark' });
        this.#start();
      }
    });
  }

  #flushInBackground(): void {
    if (this.#background !== null || this.#exclusive) return;
    this.#background = this.#flush()
      .catch((error: unknown) => {
        this.#fail(error, 'syncing');
      })
      .finally(() => {
        this.#background = null;
        this.#armTimer();
      });
  }

  /** ASYNC_FLUSH: everything written before this call becomes durable. */
  async #flush(): Promise<void> {
    const segment = this.#active;
    const end = this.#writtenEnd;
    await writeMark(segment, {
      durableEnd: this.#durableEnd,
      batchEnd: end,
      strict: false,
      followed: false,
    });
    await this.#sync(segment);
    this.#durableEnd = end;
  }

  /** Records the first failure, and rejects `batch` and all queued operations. */
  #fail(error: unknown, action: string, batch: readonly WriteOperation[] = []): void {
    const first = this.#failure === null;
    const failure = this.#failure ?? this.#describe(error, action);
    this.#failure = failure;
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    for (const operation of batch) operation.reject?.(failure);
    for (let next = this.#operations.shift(); next !== undefined; next = this.#operations.shift()) {
      if (next.kind === 'write') next.reject?.(failure);
      else if ('reject' in next) next.reject(failure);
    }
    if (!first) return;
    this.#options.logger.fatal(
      { file: this.#active.path, error: errorText(error) },
      'commit log failed',
    );
    this.#options.failed(failure);
  }

  #describe(error: unknown, action: string): MqError {
    return new MqError(
      'DISK_FAILED',
      `${action} the commit log at ${this.#active.path} failed: ${errorText(error)}. The ` +
        'process must stop; check the disk, then restart it. Only unacknowledged writes may ' +
        'be missing.',
      { cause: error },
    );
  }
}
