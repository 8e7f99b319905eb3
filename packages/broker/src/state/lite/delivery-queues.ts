import { type ConsumeQueueStore, type QueueSlice } from '@raftmq/broker-store';
import { javaStringHashCode, type MessageFilter, type TopicType } from '@raftmq/protocol';
import { BLOCK_ENTRIES } from './lite-hash-cache.js';
import { type LiteTable } from './lite-table.js';
import { isLiteQueueId } from './lite-queue-ids.js';
import { type LiteTopicRow } from './lite-rows.js';

interface DeliverySlice extends QueueSlice {
  /**
   * The work of searching a parent queue, in ConsumeQueue entries. If it is positive and the slice
   * is empty, the search is unfinished: read again at `fromOffset`.
   */
  readonly searchCost?: number;
}

/** The part of the ConsumeQueue store that delivery needs. */
export interface QueueReader extends Pick<ConsumeQueueStore, 'maxOffset'> {
  read(topic: string, queueId: number, fromOffset: number, countMax: number): DeliverySlice;
}

/** The filter for a topic's ConsumeQueues. Those of a LITE topic have no tag hashes to compare. */
export function filterFor(type: TopicType | undefined, filter: MessageFilter): MessageFilter {
  return type === 'LITE' && filter.tagHashes !== null ? { ...filter, tagHashes: null } : filter;
}

/** Searching a cached block takes about as long as reading this many entries. */
const BLOCK_SEARCH_COST = 32;

const NONE: readonly number[] = [];

type ParentQueues = Pick<ConsumeQueueStore, 'read' | 'minOffset' | 'maxOffset'>;

/**
 * The ConsumeQueues as delivery sees them. Ordinary queues are unchanged. Each lite topic appears
 * as a separate queue that uses the parent queue's offsets, with gaps for the messages of other
 * lite topics.
 *
 * For topics of type LITE, the ConsumeQueue holds the hash of the lite topic instead of the tag
 * hash. Hashes can collide, so the caller must check the lite topic in the record.
 */
export class DeliveryQueues implements QueueReader {
  readonly #index: ParentQueues;
  readonly #lite: LiteTable;

  constructor(index: ParentQueues, lite: LiteTable) {
    this.#index = index;
    this.#lite = lite;
  }

  maxOffset(topic: string, queueId: number): number {
    if (!isLiteQueueId(queueId)) return this.#index.maxOffset(topic, queueId);
    return this.#lite.byId(topic, queueId)?.endOffset ?? 0;
  }

  /**
   * Like {@link ConsumeQueueStore.read}, but returns at most one message of a lite topic, and
   * searches at most one block of the parent queue. A message at `fromOffset` is always found.
   */
  read(topic: string, queueId: number, fromOffset: number, countMax: number): DeliverySlice {
    if (!isLiteQueueId(queueId)) return this.#index.read(topic, queueId, fromOffset, countMax);
    const lite = this.#lite.byId(topic, queueId);
    if (lite === undefined || fromOffset >= lite.endOffset) return nothing(fromOffset);
    const minOffset = this.#index.minOffset(topic, lite.queueId);
    const { offset, exact } = lite.nextFrom(Math.max(fromOffset, minOffset));
    // Retention has deleted the remaining messages.
    if (offset < 0) return nothing(lite.endOffset);
    if (exact) return this.#index.read(topic, lite.queueId, offset, 1);
    return this.#search(lite, offset, minOffset);
  }

  #search(lite: LiteTopicRow, offset: number, minOffset: number): DeliverySlice {
    const { topic, queueId } = lite;
    const hash = javaStringHashCode(lite.name);
    let block = this.#lite.hashes.get(lite, offset);
    let searchCost = 0;
    if (block === null) {
      const start = offset - (offset % BLOCK_ENTRIES);
      if (offset > start) {
        // A redelivery names the exact offset, and does not need the block.
        const entry = this.#index.read(topic, queueId, offset, 1);
        if (entry.tagHashes[0] === hash) return entry;
      }
      const from = Math.max(start, minOffset);
      const entries = this.#index.read(topic, queueId, from, start + BLOCK_ENTRIES - from);
      if (from + entries.count <= offset) return nothing(offset);
      block = this.#lite.hashes.put(lite, entries);
      searchCost = entries.count;
    }
    const { fromOffset, hashes } = block;
    const at = hashes.indexOf(hash, offset - fromOffset);
    if (at < 0) return nothing(fromOffset + hashes.length, searchCost + BLOCK_SEARCH_COST);
    return { ...this.#index.read(topic, queueId, fromOffset + at, 1), searchCost };
  }
}

function nothing(fromOffset: number, searchCost = 0): DeliverySlice {
  return { fromOffset, count: 0, positions: NONE, sizesBytes: NONE, tagHashes: NONE, searchCost };
}
