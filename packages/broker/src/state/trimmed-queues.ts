import { type ConsumeQueueStore, type QueueSlice } from '@raftmq/broker-store';
import { type Tables } from './tables/tables.js';

/** The read-only part of the ConsumeQueue store. */
export type ReadableQueues = Pick<
  ConsumeQueueStore,
  'minOffset' | 'maxOffset' | 'read' | 'countTags'
>;

/** A view of the ConsumeQueues that hides messages trimmed by purge or per-topic retention. */
export class TrimmedQueues implements ReadableQueues {
  readonly #index: ReadableQueues;
  readonly #tables: Tables;

  constructor(index: ReadableQueues, tables: Tables) {
    this.#index = index;
    this.#tables = tables;
  }

  minOffset(topic: string, queueId: number): number {
    return this.#kept(topic, queueId, this.#index.minOffset(topic, queueId));
  }

  maxOffset(topic: string, queueId: number): number {
    return this.#index.maxOffset(topic, queueId);
  }

  read(topic: string, queueId: number, fromOffset: number, countMax: number): QueueSlice {
    return this.#index.read(topic, queueId, this.#kept(topic, queueId, fromOffset), countMax);
  }

  countTags(
    topic: string,
    queueId: number,
    fromOffset: number,
    endOffset: number,
    tagHashes: ReadonlySet<number>,
  ): number {
    return this.#index.countTags(
      topic,
      queueId,
      this.#kept(topic, queueId, fromOffset),
      endOffset,
      tagHashes,
    );
  }

  #kept(topic: string, queueId: number, offset: number): number {
    return Math.max(offset, this.#tables.topics.get(topic)?.queues[queueId]?.startOffset ?? 0);
  }
}
