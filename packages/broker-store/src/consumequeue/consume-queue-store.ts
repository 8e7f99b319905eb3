/*
 * The ConsumeQueue: per topic and queue, an array that maps each queue offset to the message's
 * CommitLog position, size and tag hash (`docs/internals/formats/consume-queue.md`).
 *
 * Invariants: queue offsets are dense, and every entry read from disk is verified against its
 * checksum. The files are derived from the CommitLog and are fsynced only by `flush`; crash
 * recovery truncates them to the checkpoint and replays the log. With a journal, `flush` syncs only
 * the journal and the files of the queues with many new entries.
 *
 * The broker's state machine appends an entry for each applied message, consumers read them, and
 * retention advances `minOffset`.
 */

import {
  assert,
  crc32,
  type Disk,
  type DiskFile,
  type Steps,
  counter,
  gauge,
  withLabels,
  type ProbedMetric,
} from '@raftmq/base';
import {
  type ConsumeQueueStore,
  type QueueSlice,
  type Verifiable,
  type VerifiedSlice,
} from '../ports.js';
import { ioFailure, ReadFailure, type OnReadFailure } from '../read-failure.js';
import { QUEUE_ENTRY_SIZE_BYTES } from './entry-layout.js';
import { QueueJournal, type QueueRecord } from './queue-journal.js';
import { Queue, type QueueFiles } from './queue.js';
import { ReadAhead } from './read-ahead.js';

export interface FileConsumeQueueStoreOptions {
  readonly disk: Disk;
  /** `<data>/queues`: one directory per topic, with one subdirectory per queue. */
  readonly directory: string;
  /** Entries per file. Default: 300,000 as in RocketMQ (6 MB); tests use fewer. */
  readonly entriesPerFile?: number;
  /** Files kept open at a time. */
  readonly openFilesMax?: number;
  readonly journalLimits?: Partial<JournalLimits>;
  /**
   * Called before a read throws, and when `open` ignores a damaged journal. If it deletes a damaged
   * file, the next `open` finds the queue too short, and crash recovery rebuilds it.
   */
  readonly onReadFailure?: OnReadFailure;
}

/** Limits on what only the journal and the memory hold. Tests use smaller values. */
export interface JournalLimits {
  /** A flush writes the files of a queue once they lack this many entries. */
  readonly queueEntries: number;
  /** While all files together lack more entries, a flush writes those that lack the most. */
  readonly totalEntries: number;
  /** The journal is rewritten when it exceeds twice the size of its base by this much. */
  readonly slackBytes: number;
}

const JOURNAL_LIMITS: JournalLimits = {
  queueEntries: 1024,
  totalEntries: 1024 * 1024,
  slackBytes: 1024 * 1024,
};

const EMPTY_SLICE: QueueSlice = {
  fromOffset: 0,
  count: 0,
  positions: [],
  sizesBytes: [],
  tagHashes: [],
};

/** {@link ConsumeQueueStore} in files, see `docs/internals/formats/consume-queue.md`. */
export class FileConsumeQueueStore implements ConsumeQueueStore, Verifiable {
  /** Plain counters for metrics. */
  readonly counters = { queueWrites: 0, journalRewrites: 0 };
  readonly #files: OpenFiles;
  readonly #directory: string;
  readonly #limits: JournalLimits;
  readonly #journal: QueueJournal;
  #usesJournal = false;
  readonly #topics = new Map<string, Map<number, Queue>>();
  #last: Queue | null = null;
  /** The queues with a tail in memory; only these need a flush. */
  readonly #withTail = new Set<Queue>();
  #flushing: Promise<void> = Promise.resolve();

  private constructor(options: FileConsumeQueueStoreOptions) {
    const { disk, directory, entriesPerFile = 300_000, openFilesMax = 128 } = options;
    this.#directory = directory;
    this.#limits = { ...JOURNAL_LIMITS, ...options.journalLimits };
    const { slackBytes } = this.#limits;
    this.#journal = new QueueJournal({ disk, directory, entriesPerFile, slackBytes });
    this.#files = new OpenFiles({ ...options, entriesPerFile, openFilesMax });
  }

  /**
   * Loads the queues from the journal, or from their directories if there is none. What is damaged
   * or missing is left out, so the queues may be shorter than at the last flush.
   */
  static async open(options: FileConsumeQueueStoreOptions): Promise<FileConsumeQueueStore> {
    const store = new FileConsumeQueueStore(options);
    await options.disk.makeDirectory(options.directory);
    if (await options.disk.exists(store.#journal.path)) await store.#loadJournal();
    else await store.#scanDirectories();
    return store;
  }

  async #loadJournal(): Promise<void> {
    this.#usesJournal = true;
    const { path } = this.#journal;
    const failure = await this.#journal
      .replay((record) => this.#queueOf(record.topic, record.queueId).restore(record))
      .then(
        (isIntact) => (isIntact ? null : new ReadFailure('queues', path, 'the file is damaged')),
        (error: unknown) => ioFailure('queues', path, error),
      );
    if (failure !== null) {
      this.#files.onReadFailure?.(failure);
      if (!failure.isDamage) throw failure;
      this.#topics.clear();
    }
    this.#last = null;
    const topicsWithFiles = new Set<string>();
    for (const queue of this.#allQueues()) {
      if (queue.hasFiles) await queue.dropMissingFiles();
      if (queue.hasFiles) topicsWithFiles.add(queue.topic);
      if (queue.tailSizeBytes > 0) this.#withTail.add(queue);
    }
    // A crash can leave the files of a deleted topic behind.
    for (const topic of await this.#topicsWithDirectory())
      if (!topicsWithFiles.has(topic)) await this.#removeDirectory(topic);
  }

  async #scanDirectories(): Promise<void> {
    for (const topic of await this.#topicsWithDirectory()) {
      for (const name of await this.#files.disk.list(`${this.#directory}/${topicDirectory(topic)}`))
        if (/^\d+$/.test(name)) await this.#queueOf(topic, Number(name)).scanFiles();
    }
  }

  /** Uses the journal from the next flush on, and after restarts. */
  useJournal(): void {
    this.#usesJournal = true;
  }

  minOffset(topic: string, queueId: number): number {
    return this.#topics.get(topic)?.get(queueId)?.minOffset ?? 0;
  }

  maxOffset(topic: string, queueId: number): number {
    return this.#topics.get(topic)?.get(queueId)?.maxOffset ?? 0;
  }

  append(
    topic: string,
    queueId: number,
    queueOffset: number,
    position: number,
    sizeBytes: number,
    tagHash: number,
  ): void {
    const queue = this.#queueOf(topic, queueId);
    if (queueOffset < queue.maxOffset) return;
    if (queue.empty && queueOffset > queue.maxOffset) queue.startAt(queueOffset);
    assert(queueOffset === queue.maxOffset, `queue offsets of ${topic}/${queueId} are dense`);
    if (queue.tailSizeBytes === 0) this.#withTail.add(queue);
    queue.append(position, sizeBytes, tagHash);
  }

  appendEncoded(topic: string, queueId: number, fromOffset: number, entries: Buffer): void {
    const queue = this.#queueOf(topic, queueId);
    if (queue.empty && fromOffset > queue.maxOffset) queue.startAt(fromOffset);
    assert(fromOffset <= queue.maxOffset, `queue offsets of ${topic}/${queueId} are dense`);
    queue.appendEncoded(entries.subarray((queue.maxOffset - fromOffset) * QUEUE_ENTRY_SIZE_BYTES));
    if (queue.tailSizeBytes > 0) this.#withTail.add(queue);
  }

  startAt(topic: string, queueId: number, offset: number): void {
    const queue = this.#queueOf(topic, queueId);
    // A placeholder entry persists the start offset. Its position 0 is before the start of any
    // compacted log.
    queue.startAt(offset - 1);
    this.#withTail.add(queue);
    queue.append(0, 0, 0);
    queue.minOffset = offset;
  }

  read(topic: string, queueId: number, fromOffset: number, countMax: number): QueueSlice {
    return this.#topics.get(topic)?.get(queueId)?.read(fromOffset, countMax) ?? EMPTY_SLICE;
  }

  countTags(
    topic: string,
    queueId: number,
    fromOffset: number,
    endOffset: number,
    tagHashes: ReadonlySet<number>,
  ): number {
    const queue = this.#topics.get(topic)?.get(queueId);
    return queue?.countTags(fromOffset, endOffset, tagHashes) ?? 0;
  }

  flush(): Promise<void> {
    // Capture the queues now: a topic recreated meanwhile must be flushed after its old files are
    // deleted.
    const queues = [...this.#withTail];
    this.#flushing = this.#flushing.then(() => this.#flushAll(queues));
    return this.#flushing;
  }

  async truncate(topic: string, queueId: number, endOffset: number): Promise<void> {
    const queue = this.#topics.get(topic)?.get(queueId);
    if (queue === undefined || queue.maxOffset <= endOffset) return;
    this.#journal.markOutdated();
    await queue.truncate(endOffset);
  }

  *dropBelow(firstPosition: number): Steps<void> {
    for (const [topic, queues] of this.#topics) {
      for (const queue of queues.values()) {
        if (this.#topics.get(topic) !== queues) break;
        const dropped = queue.dropBelow(firstPosition);
        if (dropped.length > 0)
          this.#flushing = this.#flushing.then(() => queue.removeExpired(dropped));
        yield;
      }
    }
  }

  async deleteTopic(topic: string): Promise<void> {
    const queues = this.#topics.get(topic);
    if (queues === undefined) return;
    this.#topics.delete(topic);
    this.#last = null;
    this.#journal.markOutdated();
    for (const queue of queues.values()) this.#withTail.delete(queue);
    this.#flushing = this.#flushing.then(async () => {
      for (const queue of queues.values()) await queue.remove();
      await this.#removeDirectory(topic);
    });
    await this.#flushing;
  }

  *queues(): Iterable<readonly [topic: string, queueId: number]> {
    for (const { topic, queueId } of this.#allQueues()) yield [topic, queueId];
  }

  mayLackFirstFile(topic: string, queueId: number): boolean {
    return this.#topics.get(topic)?.get(queueId)?.mayLackFirstFile ?? false;
  }

  /** The size of the retained entries in the queue files. */
  filesSizeBytes(): number {
    let count = 0;
    for (const queue of this.#allQueues()) count += queue.fileEntries;
    return count * QUEUE_ENTRY_SIZE_BYTES;
  }

  /**
   * Verifies the queue files, in the order of topics and queue IDs. The journal is read only at
   * startup, and every process rewrites it from memory.
   * @param cursor `topic/queueId/offset`
   */
  async verify(cursor: string, bytesMax: number): Promise<VerifiedSlice> {
    const [topic = '', queueId = '0', offset = '0'] = cursor.split('/');
    const queue = this.#firstWithFiles(topic, Number(queueId));
    if (queue === null) return { next: null, sizeBytes: 0, damaged: 0 };
    const isSame = queue.topic === topic && queue.queueId === Number(queueId);
    const countMax = Math.ceil(bytesMax / QUEUE_ENTRY_SIZE_BYTES);
    const read = await queue.verify(isSame ? Number(offset) : 0, countMax);
    const isDone = read === null || read.endOffset >= queue.minOffset + queue.fileEntries;
    const place = isDone ? `${queue.queueId + 1}/0` : `${queue.queueId}/${read.endOffset}`;
    const sizeBytes = (read?.count ?? 0) * QUEUE_ENTRY_SIZE_BYTES;
    return { next: `${queue.topic}/${place}`, sizeBytes, damaged: 0 };
  }

  /** The first queue from this one on, by topic and queue ID, that reads entries from files. */
  #firstWithFiles(fromTopic: string, fromQueueId: number): Queue | null {
    let first: Queue | null = null;
    for (const [topic, queues] of this.#topics) {
      if (topic < fromTopic || (first !== null && topic > first.topic)) continue;
      for (const queue of queues.values()) {
        if (queue.fileEntries === 0 || (topic === fromTopic && queue.queueId < fromQueueId))
          continue;
        if (first?.topic !== topic || queue.queueId < first.queueId) first = queue;
      }
    }
    return first;
  }

  /** The size of the journal, once this process has written it: a gauge. */
  get journalSizeBytes(): number {
    return this.#journal.sizeBytes;
  }

  /** Memory held by tails, in bytes: a gauge. */
  tailSizeBytes(): number {
    let totalBytes = 0;
    for (const queue of this.#withTail) totalBytes += queue.tailSizeBytes;
    return totalBytes;
  }

  async close(): Promise<void> {
    await this.#flushing;
    await this.#journal.close();
    await this.#files.closeAll();
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    return withLabels({ broker_group: brokerGroup }, [
      gauge(
        'raftmq_store_queue_memory_bytes',
        'Memory that holds the newest ConsumeQueue entries.',
        () => this.tailSizeBytes(),
      ),
      gauge(
        'raftmq_store_queue_journal_bytes',
        'Size of the ConsumeQueue journal; 0 until the first checkpoint.',
        () => this.journalSizeBytes,
      ),
      counter(
        'raftmq_store_queue_writes_total',
        'Times that a checkpoint wrote and synced the files of one queue.',
        () => this.counters.queueWrites,
      ),
      counter(
        'raftmq_store_queue_journal_rewrites_total',
        'Times that the ConsumeQueue journal was replaced by a compacted copy.',
        () => this.counters.journalRewrites,
      ),
    ]);
  }

  async #flushAll(queues: readonly Queue[]): Promise<void> {
    const journal = this.#usesJournal ? this.#journal : null;
    // First, so that the journal never describes a deleted queue whose successor has files.
    if (journal?.needsRewrite === true) {
      await journal.rewrite(this.#baseRecords());
      this.counters.journalRewrites++;
    }
    for (const queue of queues) {
      queue.releaseWritten();
      if (queue.tailSizeBytes === 0) this.#withTail.delete(queue);
    }
    for (const queue of journal === null ? queues : queuesToWrite(queues, this.#limits)) {
      if (!this.#withTail.has(queue) || queue.waitingEntries === 0) continue;
      await queue.writeFiles();
      this.counters.queueWrites++;
    }
    await journal?.append(this.#newRecords(queues));
  }

  *#baseRecords(): Iterable<QueueRecord> {
    for (const queue of [...this.#allQueues()]) {
      const record = queue.baseRecord();
      if (record !== null) yield record;
    }
  }

  *#newRecords(queues: readonly Queue[]): Iterable<QueueRecord> {
    for (const queue of queues) {
      const record = this.#withTail.has(queue) ? queue.takeRecord() : null;
      if (record !== null) yield record;
    }
  }

  *#allQueues(): Iterable<Queue> {
    for (const queues of this.#topics.values()) yield* queues.values();
  }

  /** Caches the last lookup, because messages of one queue arrive in batches. */
  #queueOf(topic: string, queueId: number): Queue {
    const last = this.#last;
    if (last !== null && last.queueId === queueId && last.topic === topic) return last;
    const queues = this.#queuesOf(topic);
    let queue = queues.get(queueId);
    if (queue === undefined) {
      queue = new Queue(topic, queueId, this.#files);
      queues.set(queueId, queue);
    }
    this.#last = queue;
    return queue;
  }

  #queuesOf(topic: string): Map<number, Queue> {
    const known = this.#topics.get(topic);
    if (known !== undefined) return known;
    const queues = new Map<number, Queue>();
    this.#topics.set(topic, queues);
    return queues;
  }

  async #topicsWithDirectory(): Promise<string[]> {
    const names = await this.#files.disk.list(this.#directory);
    return names.flatMap((name) => topicOfDirectory(name) ?? []);
  }

  #removeDirectory(topic: string): Promise<void> {
    return this.#files.disk.removeDirectory(`${this.#directory}/${topicDirectory(topic)}`);
  }
}

/** Chooses the queues whose files a flush writes; the journal gets the entries of the others. */
function queuesToWrite(queues: readonly Queue[], limits: JournalLimits): Queue[] {
  const chosen: Queue[] = [];
  const others: Queue[] = [];
  let excess = -limits.totalEntries;
  for (const queue of queues) {
    if (queue.waitingEntries >= limits.queueEntries) chosen.push(queue);
    else {
      others.push(queue);
      excess += queue.waitingEntries;
    }
  }
  if (excess > 0) others.sort((a, b) => a.waitingEntries - b.waitingEntries);
  while (excess > 0) {
    const longest = others.pop()!;
    chosen.push(longest);
    excess -= longest.waitingEntries;
  }
  return chosen;
}

/**
 * Returns a topic's directory name: the topic with `|` replaced by `!`, a dot, and the CRC-32 of
 * the topic. The CRC separates names that differ only in case on case-insensitive file systems.
 */
export function topicDirectory(topic: string): string {
  assert(/^[A-Za-z0-9%|_-]+$/.test(topic), 'topic names are validated earlier');
  return `${topic.replaceAll('|', '!')}.${crc32(Buffer.from(topic)).toString(16).padStart(8, '0')}`;
}

function topicOfDirectory(name: string): string | null {
  const topic = name.slice(0, name.lastIndexOf('.')).replaceAll('!', '|');
  return /^[A-Za-z0-9%|_-]+$/.test(topic) && topicDirectory(topic) === name ? topic : null;
}

interface OpenFilesOptions extends FileConsumeQueueStoreOptions {
  readonly entriesPerFile: number;
  readonly openFilesMax: number;
}

/** Keeps the most recently used files open. */
class OpenFiles implements QueueFiles {
  readonly disk: Disk;
  readonly entriesPerFile: number;
  readonly readAhead = new ReadAhead();
  readonly onReadFailure: OnReadFailure | undefined;
  readonly #directory: string;
  readonly #max: number;
  readonly #open = new Map<string, DiskFile>();

  constructor(options: OpenFilesOptions) {
    this.disk = options.disk;
    this.entriesPerFile = options.entriesPerFile;
    this.onReadFailure = options.onReadFailure;
    this.#directory = options.directory;
    this.#max = options.openFilesMax;
  }

  directoryOf(topic: string, queueId: number): string {
    return `${this.#directory}/${topicDirectory(topic)}/${queueId}`;
  }

  openSync(path: string): DiskFile {
    const file = this.#open.get(path) ?? this.disk.openSync(path);
    this.#open.delete(path);
    this.#open.set(path, file);
    if (this.#open.size > this.#max) {
      const [oldestPath, oldest] = this.#open.entries().next().value!;
      this.#open.delete(oldestPath);
      void oldest.close();
    }
    return file;
  }

  async forget(path: string): Promise<void> {
    const file = this.#open.get(path);
    this.#open.delete(path);
    await file?.close();
  }

  async closeAll(): Promise<void> {
    for (const path of [...this.#open.keys()]) await this.forget(path);
  }
}
