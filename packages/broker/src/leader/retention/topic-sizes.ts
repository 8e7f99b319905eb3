import { Heap, type HeapItem, type Steps } from '@raftmq/base';
import { type QueueSlice } from '@raftmq/broker-store';
import { isArchiveUnavailable } from '../../state/combined-log.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type TopicRow } from '../../state/tables/tables.js';

/** ConsumeQueue entries read in one step. */
const BLOCK = 512;
/** The maximum number of blocks sampled for a size estimate. */
const SAMPLES_MAX = 1_024;

/** The oldest message of a queue that is still to be kept. */
interface Head extends HeapItem {
  readonly queueId: number;
  slice: QueueSlice;
  at: number;
}

class OldestFirst extends Heap<Head> {
  protected override isBefore(a: Head, b: Head): boolean {
    return a.slice.positions[a.at]! < b.slice.positions[b.at]!;
  }
}

/**
 * Computes topic sizes from queue entries; each message counts `TopicRow.storedCopies` times. The totals of
 * full blocks are cached, and outlast archiving.
 */
export class TopicSizes {
  readonly #queues: ReadableQueues;
  /** Total bytes by queue row and first offset of a block. */
  readonly #totals = new WeakMap<object, Map<number, number>>();

  constructor(queues: ReadableQueues) {
    this.#queues = queues;
  }

  /** The size of a topic's messages. Above about half a million messages, it is a sampled estimate. */
  *estimate(topic: TopicRow): Steps<{ sizeBytes: number; sizeEstimated: boolean }> {
    const starts = this.starts(topic);
    const messages = starts.reduce(
      (total, start, id) => total + (topic.queues[id]?.endOffset ?? start) - start,
      0,
    );
    const stride = strideFor(messages, SAMPLES_MAX);
    const size = { sizeBytes: 0, sizeEstimated: stride > 1 };
    for (const [queueId, start] of starts.entries()) {
      try {
        size.sizeBytes += yield* this.#bytesFrom(topic, queueId, start, stride);
      } catch (error) {
        if (!isArchiveUnavailable(error)) throw error;
        size.sizeEstimated = true;
      }
    }
    return size;
  }

  /** The size of a queue's messages from `start` on, from at most `samplesMax` blocks. */
  queueBytes(topic: TopicRow, queueId: number, start: number, samplesMax: number): Steps<number> {
    const messages = (topic.queues[queueId]?.endOffset ?? 0) - start;
    return this.#bytesFrom(topic, queueId, start, strideFor(messages, samplesMax));
  }

  /** The start offset of each queue. */
  starts({ config, readQueues }: TopicRow): number[] {
    const starts: number[] = [];
    for (let id = 0; id < readQueues; id++) starts.push(this.#queues.minOffset(config.name, id));
    return starts;
  }

  /** Start offsets, at or after `from`, that keep at most `bytesMax` of the newest messages. */
  *startsWithin(
    topic: TopicRow,
    from: readonly number[],
    bytesMax: number,
  ): Steps<readonly number[]> {
    const starts = [...from];
    let excess = -bytesMax;
    for (const [queueId, start] of starts.entries())
      excess += yield* this.#bytesFrom(topic, queueId, start, 1);
    const heads = new OldestFirst();
    /** Returns false if counted messages were deleted meanwhile; continuing would trim too many. */
    const load = (queueId: number): boolean => {
      const slice = this.#queues.read(topic.config.name, queueId, starts[queueId]!, BLOCK);
      if (slice.count > 0) heads.push({ heapIndex: -1, queueId, slice, at: 0 });
      return slice.fromOffset === starts[queueId];
    };
    for (let queueId = 0; queueId < starts.length && excess > 0; queueId++) {
      if (!load(queueId)) return starts;
      yield;
    }
    for (let taken = 1; excess > 0 && heads.size > 0; taken++) {
      const head = heads.pop()!;
      excess -= head.slice.sizesBytes[head.at++]! * topic.storedCopies;
      starts[head.queueId]!++;
      const isUsedUp = head.at === head.slice.count;
      if (!isUsedUp) heads.push(head);
      else if (!load(head.queueId)) break;
      if (isUsedUp || taken % (BLOCK / 4) === 0) yield;
    }
    return starts;
  }

  /** @param stride one block in every `stride` blocks is sampled */
  *#bytesFrom(topic: TopicRow, queueId: number, start: number, stride: number): Steps<number> {
    const queue = topic.queues[queueId];
    if (queue === undefined) return 0;
    const { endOffset } = queue;
    const { name } = topic.config;
    const totals = this.#totals.get(queue) ?? new Map<number, number>();
    const keptFrom = this.#queues.minOffset(name, queueId);
    let visited = 0;
    for (const first of totals.keys()) {
      if (first < keptFrom) totals.delete(first);
      if (++visited % BLOCK === 0) yield;
    }
    let total = 0;
    for (let from = start, next; from < endOffset; from = next) {
      next = Math.min(endOffset, from - (from % (stride * BLOCK)) + stride * BLOCK);
      const count = Math.min(next - from, BLOCK);
      const isWhole = count === BLOCK && from % BLOCK === 0;
      let blockBytes = isWhole ? totals.get(from) : undefined;
      if (blockBytes === undefined || ++visited % BLOCK === 0) yield;
      blockBytes ??= this.#read(name, queueId, from, count);
      if (blockBytes === undefined) continue;
      if (isWhole) totals.set(from, blockBytes);
      total += Math.round((blockBytes / count) * (next - from));
    }
    if (totals.size > 0) this.#totals.set(queue, totals);
    return total * topic.storedCopies;
  }

  /** The size of a range of messages; undefined if some were deleted. */
  #read(topic: string, queueId: number, from: number, count: number): number | undefined {
    const { fromOffset, sizesBytes } = this.#queues.read(topic, queueId, from, count);
    return fromOffset === from ? sizesBytes.reduce((total, size) => total + size, 0) : undefined;
  }
}

/** A power of two, so that later estimates sample the blocks that are cached. */
function strideFor(messages: number, samplesMax: number): number {
  return 2 ** Math.ceil(Math.log2(Math.max(1, messages / BLOCK / samplesMax)));
}
