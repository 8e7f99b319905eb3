import { type Pacer } from '@raftmq/base';
import { type CommitLogReader } from '@raftmq/broker-store';
import { storedStoreTimestampMs, type MessageFilter } from '@raftmq/protocol';
import { type GroupProgress } from '../../common/consumer-progress.js';
import { isLiteQueueId } from '../../../state/lite/lite-queue-ids.js';
import { type Tables } from '../../../state/tables/tables.js';
import { type ReadableQueues } from '../../../state/trimmed-queues.js';
import { tagHashesOf } from '../../common/filtered-backlog.js';

/** ConsumeQueue entries that are searched for the first message with a subscribed tag. */
const SEARCHED_MAX = 256;

interface RecordLocation {
  readonly position: number;
  readonly sizeBytes: number;
}

/** Reads single messages by queue offset, from memory if possible. */
export class QueueMessages {
  readonly #tables: Tables;
  readonly #queues: ReadableQueues;
  readonly #log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord'>;

  constructor(
    tables: Tables,
    queues: ReadableQueues,
    log: Pick<CommitLogReader, 'cachedRecord' | 'readRecord'>,
  ) {
    this.#tables = tables;
    this.#queues = queues;
    this.#log = log;
  }

  /** The stored message; null if it was deleted. */
  async record(topic: string, queueId: number, offset: number): Promise<Buffer | null> {
    const slice = this.#queues.read(topic, this.#storedIn(topic, queueId), offset, 1);
    if (slice.count === 0 || slice.fromOffset !== offset) return null;
    return this.#read({ position: slice.positions[0]!, sizeBytes: slice.sizesBytes[0]! });
  }

  /**
   * The store time of the oldest unacknowledged message in these queues; null if it is unknown.
   * The log is in time order, so only the message with the lowest position is read.
   */
  async oldestStoredAtMs(
    queues: readonly GroupProgress[],
    filters: readonly MessageFilter[],
    pacer: Pacer,
  ): Promise<number | null> {
    const tagHashes = filters.length === 0 ? null : tagHashesOf(filters);
    let oldest: RecordLocation | null = null;
    for (const { topic, queueId, committedOffset, inFlight } of queues) {
      const hashes = this.#tables.topics.get(topic)?.config.type === 'LITE' ? null : tagHashes;
      const count = hashes === null || inFlight > 0 ? 1 : SEARCHED_MAX;
      const slice = this.#queues.read(
        topic,
        this.#storedIn(topic, queueId),
        committedOffset,
        count,
      );
      const found = slice.tagHashes.findIndex((hash) => hashes?.has(hash) ?? true);
      const at = found < 0 ? slice.count - 1 : found;
      if (at >= 0 && slice.positions[at]! < (oldest?.position ?? Infinity))
        oldest = { position: slice.positions[at]!, sizeBytes: slice.sizesBytes[at]! };
      await pacer.pause();
    }
    const record = oldest && (await this.#read(oldest));
    return record && storedStoreTimestampMs(record);
  }

  #storedIn(topic: string, queueId: number): number {
    if (!isLiteQueueId(queueId)) return queueId;
    return this.#tables.lite.byId(topic, queueId)?.queueId ?? queueId;
  }

  async #read({ position, sizeBytes }: RecordLocation): Promise<Buffer | null> {
    return this.#log.cachedRecord(position, sizeBytes) ?? this.#log.readRecord(position, sizeBytes);
  }
}
