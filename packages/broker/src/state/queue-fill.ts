import { assert, atOnce, MqError, type Steps } from '@raftmq/base';
import { type ConsumeQueueStore, type InstalledAt, type TermSink } from '@raftmq/broker-store';
import { isStoredMessage, StoredView } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, isTombstone, type Entry } from '@raftmq/raft';
import { isCommandOfKind, isRunHead } from './commands/index.js';
import { appendLost } from './lost-entries.js';
import { type RecentSends } from './recent-sends.js';
import { SendHistory } from './rebuild-dedup-window.js';
import { type Tables } from './tables/tables.js';
import { isOfEpoch } from './topic-epoch.js';
import { collectTerms } from './index-terms.js';

const RECORDS_PER_STEP = 256;

export interface QueueFillOptions {
  /** The tables, loaded from another replica's snapshot or from a checkpoint. */
  readonly tables: Tables;
  readonly consumeQueues: ConsumeQueueStore;
  readonly recentSends: RecentSends | null;
  /** The applied index of the snapshot. */
  readonly throughIndex: number;
  /** The entry at `throughIndex`.  */
  readonly at: InstalledAt;
}

/**
 * Rebuilds the ConsumeQueues after a snapshot install (R14). Entries that the snapshot already
 * covers only add their messages to the ConsumeQueues and the deduplication window; they do not
 * change the tables. Crash recovery uses it too, if it needs a log entry that is damaged.
 */
export class QueueFill {
  readonly throughIndex: number;
  readonly #options: QueueFillOptions;
  readonly #sends: SendHistory | null;
  readonly #queues: QueueRebuild;
  #takenIndex = 0;

  constructor(options: QueueFillOptions) {
    const { tables, recentSends, throughIndex } = options;
    this.throughIndex = throughIndex;
    this.#options = options;
    this.#queues = new QueueRebuild(tables, options.consumeQueues);
    this.#sends = recentSends === null ? null : new SendHistory(recentSends, tables);
  }

  /**
   * Does nothing if {@link steps} have taken the entry already.
   * @throws MqError LOG_CORRUPTED if the snapshot comes from a log that the group no longer has
   */
  take(entry: Entry, terms: TermSink | null): void {
    if (entry.index !== this.#takenIndex) atOnce(this.steps(entry, terms));
  }

  /** Like {@link take}. A replica that stops between the steps starts the whole fill again. */
  *steps(entry: Entry, terms: TermSink | null): Steps<void> {
    const { tables, consumeQueues, recentSends, at } = this.#options;
    assert(
      entry.index <= this.throughIndex,
      'only entries covered by the snapshot are used to fill queues',
    );
    const sends = this.#sends;
    for (const part of yield* partsOf(entry)) {
      if (terms !== null) collectTerms(part, terms, entry);
      this.#queues.take(part);
      if (sends !== null && entry.storeTimestampMs >= at.storeTimestampMs - recentSends!.windowMs)
        sends.take(part);
      yield;
    }
    this.#takenIndex = entry.index;
    if (entry.index < this.throughIndex) return;
    if (at.term !== 0 && entry.term !== at.term) {
      throw new MqError(
        'LOG_CORRUPTED',
        `the snapshot ends at entry ${entry.index} of term ${at.term}, but the group committed an entry of term ` +
          `${entry.term}: a majority lost acknowledged entries. Remove the directories "state" and "install" of this replica to get a new ` +
          'snapshot from the leader.',
      );
    }
    sends?.end(entry.storeTimestampMs);
    this.#queues.end();
    yield* resumeEmptyQueues(tables, consumeQueues);
  }
}

/**
 * Splits an entry into views that have the layout of an entry, without a valid header. They omit the
 * heads of runs, which only repeat what their messages contain.
 */
function* partsOf(entry: Entry): Steps<Entry[]> {
  if (entry.type !== entryType.records || entry.recordCount <= RECORDS_PER_STEP) return [entry];
  const { frame } = entry;
  const parts: Entry[] = [];
  for (let at = ENTRY_HEADER_SIZE_BYTES; at < frame.length;) {
    if (isRunHead(frame, at)) at += frame.readUInt32BE(at);
    const from = at - ENTRY_HEADER_SIZE_BYTES;
    let recordCount = 0;
    for (
      ;
      recordCount < RECORDS_PER_STEP && at < frame.length && !isRunHead(frame, at);
      recordCount++
    ) {
      // `isOfEpoch` needs the whole entry.
      if (isCommandOfKind(frame, at, 'put-topic')) return [entry];
      at += frame.readUInt32BE(at);
    }
    parts.push({
      ...entry,
      frame: frame.subarray(from, at),
      position: entry.position + from,
      recordCount,
    });
    yield;
  }
  return parts;
}

/**
 * Appends the messages of applied entries to the ConsumeQueues of existing topics. Skips messages of
 * a deleted topic with the same name. Offsets that are missing after a tombstone are marked as lost.
 */
export class QueueRebuild {
  readonly #tables: Tables;
  readonly #consumeQueues: ConsumeQueueStore;
  readonly #only: ReadonlySet<string> | null;
  #tombstonePosition: number | null = null;

  /** @param only the topics to fill; null means all */
  constructor(
    tables: Tables,
    consumeQueues: ConsumeQueueStore,
    only: ReadonlySet<string> | null = null,
  ) {
    this.#tables = tables;
    this.#consumeQueues = consumeQueues;
    this.#only = only;
  }

  get hasTombstone(): boolean {
    return this.#tombstonePosition !== null;
  }

  take(entry: Entry): void {
    if (isTombstone(entry)) this.#tombstonePosition = entry.position;
    if (entry.type !== entryType.records) return;
    const { frame, position } = entry;
    const message = new StoredView();
    let at = ENTRY_HEADER_SIZE_BYTES;
    for (let left = entry.recordCount; left > 0; left--) {
      const sizeBytes = frame.readUInt32BE(at);
      if (isStoredMessage(frame, at)) {
        message.read(frame, at, sizeBytes);
        const name = message.topic();
        const topic = this.#only?.has(name) === false ? undefined : this.#tables.topics.get(name);
        if (topic !== undefined && isOfEpoch(entry, at, name, topic.epoch)) {
          const liteName = topic.config.type === 'LITE' ? message.liteTopic() : null;
          const hash = message.indexHash(liteName);
          const { queueId, queueOffset } = message;
          this.#markLost(name, queueId, queueOffset);
          this.#consumeQueues.append(name, queueId, queueOffset, position + at, sizeBytes, hash);
        }
      }
      at += sizeBytes;
    }
  }

  /** Call after the last entry that the tables reflect. */
  end(): void {
    for (const [name, { queues }] of this.#tables.topics) {
      if (this.#only?.has(name) === false) continue;
      for (const queue of queues)
        if (queue !== undefined) this.#markLost(name, queue.queueId, queue.endOffset);
    }
  }

  #markLost(topic: string, queueId: number, endOffset: number): void {
    if (this.#tombstonePosition === null) return;
    const fromOffset = this.#consumeQueues.maxOffset(topic, queueId);
    // An empty queue starts at its first message, as it does after retention.
    if (fromOffset === 0) return;
    const gap = { topic, queueId, fromOffset, endOffset };
    appendLost(this.#consumeQueues, gap, this.#tombstonePosition);
  }
}

/** Moves each empty ConsumeQueue, whose messages the log has deleted, to its row's end offset. */
export function* resumeEmptyQueues(tables: Tables, consumeQueues: ConsumeQueueStore): Steps<void> {
  for (const [name, topic] of tables.topics) {
    for (const queue of topic.queues) {
      if (queue === undefined || queue.endOffset === 0) continue;
      if (consumeQueues.maxOffset(name, queue.queueId) === 0)
        consumeQueues.startAt(name, queue.queueId, queue.endOffset);
    }
    yield;
  }
}
