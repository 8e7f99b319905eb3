import { assert, MqError } from '@raftmq/base';
import { type ConsumeQueueStore } from '@raftmq/broker-store';
import { isStoredMessage, StoredView } from '@raftmq/protocol';
import { ENTRY_HEADER_SIZE_BYTES, entryType, type Entry } from '@raftmq/raft';
import { decodeCommand, isCommandOfKind } from './commands/index.js';
import { type RecentSends } from './recent-sends.js';
import { SendHistory } from './rebuild-dedup-window.js';
import { type Tables } from './tables/tables.js';

export interface QueueFillOptions {
  /** The tables, loaded from another replica's snapshot or from a checkpoint. */
  readonly tables: Tables;
  readonly consumeQueues: ConsumeQueueStore;
  readonly recentSends: RecentSends | null;
  /** The applied index of the snapshot. */
  readonly throughIndex: number;
  /** The entry at `throughIndex`. The term is null for a checkpoint of this replica. */
  readonly at: { readonly term: number | null; readonly storeTimestampMs: number };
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

  constructor(options: QueueFillOptions) {
    const { tables, recentSends, throughIndex } = options;
    this.throughIndex = throughIndex;
    this.#options = options;
    this.#sends = recentSends === null ? null : new SendHistory(recentSends, tables);
  }

  /** @throws MqError LOG_CORRUPTED if the snapshot comes from a log that the group no longer has */
  take(entry: Entry): void {
    const { tables, consumeQueues, recentSends, at } = this.#options;
    assert(
      entry.index <= this.throughIndex,
      'only entries covered by the snapshot are used to fill queues',
    );
    fillQueues(entry, tables, consumeQueues);
    const sends = this.#sends;
    if (sends !== null && entry.storeTimestampMs >= at.storeTimestampMs - recentSends!.windowMs)
      sends.take(entry);
    if (entry.index < this.throughIndex) return;
    if (at.term !== null && entry.term !== at.term) {
      throw new MqError(
        'LOG_CORRUPTED',
        `the snapshot ends at entry ${entry.index} of term ${at.term}, but the group committed an entry of term ` +
          `${entry.term}: a majority lost acknowledged entries. Remove the state directory of this replica to get a new ` +
          'snapshot from the leader.',
      );
    }
    sends?.end(entry.storeTimestampMs);
    resumeEmptyQueues(tables, consumeQueues);
  }
}

/**
 * Appends the messages of one entry to the ConsumeQueues of existing topics. Skips messages of a
 * deleted topic with the same name.
 * @param only the topics to fill; null means all
 */
export function fillQueues(
  entry: Entry,
  tables: Tables,
  consumeQueues: ConsumeQueueStore,
  only: ReadonlySet<string> | null = null,
): void {
  if (entry.type !== entryType.records) return;
  const { frame, index } = entry;
  const message = new StoredView();
  let at = ENTRY_HEADER_SIZE_BYTES;
  for (let left = entry.recordCount; left > 0; left--) {
    const sizeBytes = frame.readUInt32BE(at);
    if (isStoredMessage(frame, at)) {
      message.read(frame, at, sizeBytes);
      const name = message.topic();
      const topic = only === null || only.has(name) ? tables.topics.get(name) : undefined;
      const isOfTopic =
        topic !== undefined &&
        (topic.epoch < index || (topic.epoch === index && at > createdAt(entry, name)));
      if (isOfTopic) {
        const liteName = topic.config.type === 'LITE' ? message.liteTopic() : null;
        const hash = message.indexHash(liteName);
        const { queueId, queueOffset } = message;
        consumeQueues.append(name, queueId, queueOffset, entry.position + at, sizeBytes, hash);
      }
    }
    at += sizeBytes;
  }
}

/** Moves each empty ConsumeQueue, whose messages the log has deleted, to its row's end offset. */
export function resumeEmptyQueues(tables: Tables, consumeQueues: ConsumeQueueStore): void {
  for (const [name, topic] of tables.topics) {
    for (const queue of topic.queues) {
      if (queue === undefined || queue.endOffset === 0) continue;
      if (consumeQueues.maxOffset(name, queue.queueId) === 0)
        consumeQueues.startAt(name, queue.queueId, queue.endOffset);
    }
  }
}

/** The byte offset of the record that last created the topic within this entry. */
function createdAt({ frame, recordCount }: Entry, topic: string): number {
  let created = Infinity;
  let at = ENTRY_HEADER_SIZE_BYTES;
  for (let left = recordCount; left > 0; left--) {
    const sizeBytes = frame.readUInt32BE(at);
    if (isCommandOfKind(frame, at, 'put-topic', 'delete-topic')) {
      const command = decodeCommand(frame, at, sizeBytes);
      if (command.kind === 'delete-topic' && command.name === topic) created = Infinity;
      if (command.kind === 'put-topic' && command.topic.name === topic)
        created = Math.min(created, at);
    }
    at += sizeBytes;
  }
  return created;
}
