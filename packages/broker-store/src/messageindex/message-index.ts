/*
 * The message index (RocketMQ's IndexFile): queries by message ID and by key, and lookup of the
 * commands that affect a queue offset (`docs/internals/formats/message-index.md`). It is a small LSM tree of
 * (hash, position) pairs in sorted, immutable files called runs. Here a "term" is a search term,
 * not a Raft term.
 *
 * Invariants: the index is derived from the CommitLog, and missing or corrupted runs are rebuilt in
 * the background. Indexing never delays applying an entry. Hashes can collide, so callers must
 * compare the actual record.
 *
 * The broker's state machine adds terms as it applies entries; message queries call `find`.
 */

import { type StoredView } from '@raftmq/protocol';
import { counter, gauge, withLabels, type ProbedMetric } from '@raftmq/base';
import { type TermSink, type Verifiable, type VerifiedSlice } from '../ports.js';
import { PairBuffer } from './pair-buffer.js';
import { RunDamaged, RunFile, type PairQuery } from './run-file.js';
import { parseRunFileName } from './run-layout.js';
import {
  RunStore,
  type MessageIndexCounters,
  type MessageIndexLimits,
  type MessageIndexOptions,
} from './run-store.js';
import { TermCollector, type Term } from './term-collector.js';

export interface FindRange {
  readonly fromPosition: number;
  readonly endPosition: number;
  /** True for oldest first, false for newest first. */
  readonly ascending: boolean;
  readonly countMax: number;
}

export interface Found {
  /**
   * Candidate positions in the requested order. Only hashes were compared, so verify each record.
   */
  readonly positions: readonly number[];
  /**
   * Bytes of the range that are not indexed yet, as after lost files. Matches there are missing.
   */
  readonly missingBytes: number;
}

const defaults: MessageIndexLimits = {
  runPairs: 256 * 1024,
  runSpanBytes: 64 * 1024 * 1024,
  waitingRunsMax: 4,
};

/**
 * Maps 64-bit hashes of message IDs, keys and queue offset ranges to log positions.
 *
 *   0 .. | run | run | run | waiting | waiting | open ) applied
 *            files, sorted      full, in memory   grows while entries are applied
 *
 * A full buffer is sorted and written as one immutable file, and 16 adjacent small files are merged
 * into one. If the disk is too slow, a buffer is dropped and its gap is reindexed in the
 * background.
 */
export class MessageIndex implements TermSink, Verifiable {
  readonly #store: RunStore;
  readonly #collector: TermCollector;
  readonly #limits: MessageIndexLimits;
  /** Every position below this value is covered by a file, a buffer or a gap. */
  #end: number;
  /** The pairs of the open buffer below `#end`. Any others belong to an entry that is being staged. */
  #appliedPairs = 0;

  /** Loads the files that match the log. Uncovered ranges are indexed in the background. */
  static async open(options: MessageIndexOptions): Promise<MessageIndex> {
    const { disk, directory, log } = options;
    const appliedEnd = appliedEndOf(options);
    await disk.makeDirectory(directory);
    const runs: RunFile[] = [];
    const obsolete: string[] = [];
    const names = (await disk.list(directory)).filter((name) => isIndexFile(name));
    for (const name of names.sort(longestFirst)) {
      const run = await RunFile.open(disk, directory, name).catch(() => null);
      const coveredEnd = runs[runs.length - 1]?.end ?? 0;
      const fits =
        run !== null &&
        run.from >= coveredEnd &&
        run.from < appliedEnd &&
        run.end > log.firstPosition &&
        run.end <= log.endPosition;
      if (fits) runs.push(run);
      else obsolete.push(name);
    }
    for (const name of obsolete) await disk.unlink(`${directory}/${name}`);
    return new MessageIndex(options, runs, appliedEnd);
  }

  private constructor(options: MessageIndexOptions, runs: RunFile[], appliedEnd: number) {
    this.#limits = { ...defaults, ...options.limits };
    const store = new RunStore(options, this.#limits, runs);
    this.#store = store;
    let covered = options.log.firstPosition;
    for (const run of runs) {
      store.gaps.add(covered, run.from);
      covered = Math.max(covered, run.end);
    }
    store.gaps.add(covered, appliedEnd);
    this.#end = Math.max(covered, appliedEnd);
    this.#collector = new TermCollector(new PairBuffer(this.#end));
    if (store.gaps.sizeBytes > 0) {
      options.logger.info(
        { bytes: store.gaps.sizeBytes },
        'message index is incomplete; reindexing in the background',
      );
    }
    store.kick();
  }

  /** Plain counters for metrics. */
  get counters(): Readonly<MessageIndexCounters> {
    return this.#store.counters;
  }

  /** Bytes of log that wait to be indexed again: a gauge. */
  get missingBytes(): number {
    return this.#store.gaps.sizeBytes;
  }

  /** Whether a file was damaged, and the index is not complete again. */
  get isRepairing(): boolean {
    return this.counters.runsDamaged > 0 && this.missingBytes > 0;
  }

  /** The size of the pairs in the run files. */
  get filesSizeBytes(): number {
    return this.#store.sizeBytes;
  }

  /** Number of run files. */
  get runCount(): number {
    return this.#store.runCount;
  }

  message(message: StoredView, position: number): void {
    if (position >= this.#end) this.#collector.message(message, position);
  }

  hashed(high: number, low: number, position: number): void {
    if (position >= this.#end) this.#collector.hashed(high, low, position);
  }

  messageId(messageId: string, position: number): void {
    if (position >= this.#end) this.#collector.messageId(messageId, position);
  }

  queueRange(
    topic: string,
    queueId: number,
    fromOffset: number,
    count: number,
    position: number,
  ): void {
    if (position >= this.#end)
      this.#collector.queueRange(topic, queueId, fromOffset, count, position);
  }

  /** The entry that ends at `end` is applied, and everything in it was given to this sink. */
  applied(end: number): void {
    if (end <= this.#end) return;
    this.#end = end;
    const { buffer } = this.#collector;
    this.#appliedPairs = buffer.count;
    const { runPairs, runSpanBytes } = this.#limits;
    if (buffer.count >= runPairs || end - buffer.from >= runSpanBytes) this.#pushFull();
  }

  /** Returns the candidate positions for a term. */
  async find(term: Term, range: FindRange): Promise<Found> {
    const store = this.#store;
    store.counters.lookups++;
    const { fromPosition, ascending, countMax } = range;
    const endPosition = Math.min(range.endPosition, this.#end);
    const query: PairQuery = { ...term, fromPosition, endPosition, ascending };
    for (;;) {
      const missingBytes = store.gaps.missingBytes(fromPosition, endPosition);
      try {
        const positions = await store.find(query, this.#collector.buffer, countMax);
        return { positions, missingBytes };
      } catch (error) {
        if (!(error instanceof RunDamaged)) throw error;
        store.discard(error);
      }
    }
  }

  /** A damaged file is deleted, and its range of the log is indexed again. */
  verify(cursor: string, bytesMax: number): Promise<VerifiedSlice> {
    return this.#store.verify(cursor, bytesMax);
  }

  /** Retention: deletes the files that end at or before `position`. */
  dropBelow(position: number): void {
    this.#store.dropBelow(position);
  }

  /** Resolves when nothing is left to be written, merged or indexed again. */
  idle(): Promise<void> {
    return this.#store.idle();
  }

  /** Writes the buffered pairs and closes the files. No entry may be applied afterward. */
  async close(): Promise<void> {
    await this.#store.stop();
    this.#pushFull();
    await this.#store.close();
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    return withLabels({ broker_group: brokerGroup }, [
      gauge('raftmq_index_files', 'Files of the message index.', () => this.runCount),
      gauge(
        'raftmq_index_missing_bytes',
        'Bytes of log that wait to be indexed again; queries by id and key miss what is in them.',
        () => this.missingBytes,
      ),
      counter(
        'raftmq_index_pairs_total',
        'Ids, keys and queue ranges flushed from memory to index files.',
        () => this.counters.pairs,
      ),
      counter(
        'raftmq_index_reindexed_bytes_total',
        'Bytes of log that were indexed again.',
        () => this.counters.reindexedBytes,
      ),
      counter(
        'raftmq_index_damaged_files_total',
        'Index files that were missing or had a checksum mismatch.',
        () => this.counters.runsDamaged,
      ),
      counter(
        'raftmq_index_failures_total',
        'Failed attempts to write a file; they are repeated.',
        () => this.counters.failures,
      ),
      counter(
        'raftmq_index_lookups_total',
        'Lookups by id, key or queue range.',
        () => this.counters.lookups,
      ),
    ]);
  }

  #pushFull(): void {
    const { buffer } = this.#collector;
    if (this.#end === buffer.from) return;
    buffer.count = this.#appliedPairs;
    this.#appliedPairs = 0;
    const expectedCount = Math.min(buffer.count, this.#limits.runPairs);
    this.#collector.begin(new PairBuffer(this.#end, expectedCount));
    this.#store.push(buffer, this.#end);
  }
}

/** Returns the position after the last applied entry, limited to the end of the log. */
function appliedEndOf({ log, appliedIndex }: MessageIndexOptions): number {
  if (appliedIndex >= log.lastIndex) return log.endPosition;
  return log.positionOf(Math.max(appliedIndex + 1, log.firstIndex));
}

function isIndexFile(name: string): boolean {
  return parseRunFileName(name.replace(/\.tmp$/, '')) !== null;
}

/** Sorts by start position, with a merged run before the runs that it replaces. */
function longestFirst(a: string, b: string): number {
  const [fromA, endA = ''] = a.split('-');
  const [fromB, endB = ''] = b.split('-');
  if (fromA !== fromB) return fromA! < fromB! ? -1 : 1;
  return endA > endB ? -1 : 1;
}
