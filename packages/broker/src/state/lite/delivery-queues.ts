import { type ConsumeQueueStore, type QueueSlice } from '@raftmq/broker-store';
import { javaStringHashCode, type MessageFilter, type TopicType } from '@raftmq/protocol';
import { type LiteTable } from './lite-table.js';
import { isLiteQueueId } from './lite-queue-ids.js';
import { type LiteTopicRow } from './lite-rows.js';

/** The part of the ConsumeQueue store that delivery needs. */
export type QueueReader = Pick<ConsumeQueueStore, 'read' | 'maxOffset'>;

/** The filter for a topic's ConsumeQueues. Those of a LITE topic have no tag hashes to compare. */
export function filterFor(type: TopicType | undefined, filter: MessageFilter): MessageFilter {
  return type === 'LITE' && filter.tagHashes !== null ? { ...filter, tagHashes: null } : filter;
}

/** The number of parent queue entries scanned per read, and per call. */
const CHUNK = 1_024;
const SCAN_MAX = 65_536;

const nothing = {
  count: 0,
  positions: [],
  sizesBytes: [],
  tagHashes: [],
} as const;

/**
 * The ConsumeQueues as delivery sees them. Ordinary queues are unchanged. Each lite topic appears
 * as a separate queue that uses the parent queue's offsets, with gaps for the messages of other
 * lite topics.
 *
 * For topics of type LITE, the ConsumeQueue holds the hash of the lite topic instead of the tag
 * hash. Hashes can collide, so the caller must check the lite topic in the record.
 */
export class DeliveryQueues implements QueueReader {
  readonly #index: QueueReader;
  readonly #lite: LiteTable;

  constructor(index: QueueReader, lite: LiteTable) {
    this.#index = index;
    this.#lite = lite;
  }

  maxOffset(topic: string, queueId: number): number {
    if (!isLiteQueueId(queueId)) return this.#index.maxOffset(topic, queueId);
    return this.#lite.byId(topic, queueId)?.endOffset ?? 0;
  }

  /** Like {@link ConsumeQueueStore.read}, but returns at most one message of a lite topic. */
  read(topic: string, queueId: number, fromOffset: number, countMax: number): QueueSlice {
    if (!isLiteQueueId(queueId)) return this.#index.read(topic, queueId, fromOffset, countMax);
    const lite = this.#lite.byId(topic, queueId);
    if (lite === undefined) return { fromOffset, ...nothing };
    const next = lite.nextFrom(fromOffset);
    if (next.offset < 0) return { fromOffset, ...nothing };
    return this.#scan(lite, next.offset);
  }

  #scan(lite: LiteTopicRow, fromOffset: number): QueueSlice {
    const hash = javaStringHashCode(lite.name);
    let at = fromOffset;
    for (let scanned = 0; scanned < SCAN_MAX && at < lite.endOffset;) {
      const chunk = scanned === 0 ? 1 : CHUNK;
      const slice = this.#index.read(lite.topic, lite.queueId, at, chunk);
      if (slice.count === 0) {
        // Retention may have deleted these entries.
        return { ...nothing, fromOffset: Math.min(Math.max(at, slice.fromOffset), lite.endOffset) };
      }
      for (let i = 0; i < slice.count; i++) {
        if (slice.tagHashes[i] === hash) return one(slice, i);
      }
      scanned += slice.count;
      at = slice.fromOffset + slice.count;
    }
    return { ...nothing, fromOffset: Math.min(at, lite.endOffset) };
  }
}

function one(slice: QueueSlice, i: number): QueueSlice {
  return {
    fromOffset: slice.fromOffset + i,
    count: 1,
    positions: slice.positions.slice(i, i + 1),
    sizesBytes: slice.sizesBytes.slice(i, i + 1),
    tagHashes: slice.tagHashes.slice(i, i + 1),
  };
}
