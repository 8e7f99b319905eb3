import { type Slicer, type GroupMs } from '@raftmq/base';
import { type MessageFilter } from '@raftmq/protocol';
import { type GroupProgress } from '../../common/consumer-progress.js';
import { isLiteQueueId } from '../../../state/lite/lite-queue-ids.js';
import { type Tables } from '../../../state/tables/tables.js';
import { tagHashesOf } from '../../common/filtered-backlog.js';
import { ifAvailable, nullIfUnavailable } from '../../../state/combined-log.js';
import { timestampAt } from '../../../leader/offsets/offset-by-time.js';
import { type MessagingService } from '../../../leader/messaging-service.js';

/** ConsumeQueue entries that are searched for the first message with a subscribed tag. */
const SEARCHED_MAX = 256;

interface RecordLocation {
  readonly position: number;
  readonly topic: string;
  readonly queueId: number;
  readonly offset: number;
}

/** Reads single messages by queue offset, from memory if possible. */
export class QueueMessages {
  readonly #tables: Tables;
  readonly #messaging: MessagingService;

  constructor(tables: Tables, messaging: MessagingService) {
    this.#tables = tables;
    this.#messaging = messaging;
  }

  /** The stored message; null if it is deleted or unavailable. */
  async record(topic: string, queueId: number, offset: number): Promise<Buffer | null> {
    const { queues, timeLimitedLog } = this.#messaging;
    const slice = ifAvailable(() => queues.read(topic, this.#storedIn(topic, queueId), offset, 1));
    if (slice?.count !== 1 || slice.fromOffset !== offset) return null;
    return timeLimitedLog
      .readRecord(slice.positions[0]!, slice.sizesBytes[0]!)
      .catch(nullIfUnavailable);
  }

  /**
   * The store time of the oldest unacknowledged message in these queues; null if it is unknown.
   * The log is in time order, so only the message with the lowest position is read.
   */
  async oldestStoredAtMs(
    queues: readonly GroupProgress[],
    filters: readonly MessageFilter[],
    slicer: Slicer,
  ): Promise<GroupMs | null> {
    const { queues: consumeQueues, log } = this.#messaging;
    const tagHashes = filters.length === 0 ? null : tagHashesOf(filters);
    let oldest: RecordLocation | null = null;
    for (const { topic, queueId, committedOffset, inFlight } of queues) {
      const hashes = this.#tables.topics.get(topic)?.config.type === 'LITE' ? null : tagHashes;
      const count = hashes === null || inFlight > 0 ? 1 : SEARCHED_MAX;
      const id = this.#storedIn(topic, queueId);
      const slice = ifAvailable(() => consumeQueues.read(topic, id, committedOffset, count));
      if (slice === null) return null;
      const found = slice.tagHashes.findIndex((hash) => hashes?.has(hash) ?? true);
      const at = found < 0 ? slice.count - 1 : found;
      if (at >= 0 && slice.positions[at]! < (oldest?.position ?? Infinity))
        oldest = {
          position: slice.positions[at]!,
          topic,
          queueId: id,
          offset: slice.fromOffset + at,
        };
      if (slicer.isDue) await slicer.pause();
    }
    return (
      oldest && timestampAt({ consumeQueues, log }, oldest.topic, oldest.queueId, oldest.offset)
    );
  }

  #storedIn(topic: string, queueId: number): number {
    if (!isLiteQueueId(queueId)) return queueId;
    return this.#tables.lite.byId(topic, queueId)?.queueId ?? queueId;
  }
}
