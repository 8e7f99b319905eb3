import { Heap, type HeapItem, type Steps } from '@raftmq/base';
import { type QueueSlice } from '@raftmq/broker-store';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { type TopicRow } from '../../state/tables/tables.js';

/** ConsumeQueue entries read in one step. */
const BLOCK = 512;
/** The maximum number of blocks sampled for a size estimate. */
const SAMPLES_MAX = 4_096;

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

/** Computes topic sizes from the ConsumeQueue. The totals of full blocks are cached. */
export class TopicSizes {
  readonly #queues: ReadableQueues;
  /** Total bytes by queue row and block number. */
  readonly #totals = new WeakMap<object, Map<number, number>>();

  constructor(queues: ReadableQueues) {
    this.#queues = queues;
  }

  /** The size of a topic's messages. Above about two million messages, it is a sampled estimate. */
  *estimate(topic: TopicRow): Steps<{ sizeBytes: number; sizeEstimated: boolean }> {
    const starts = this.starts(topic);
    const messages = starts.reduce(
      (total, start, id) => total + (topic.queues[id]?.endOffset ?? start) - start,
      0,
    );
    const stride = Math.max(1, Math.ceil(messages / BLOCK / SAMPLES_MAX));
    let sizeBytes = 0;
    for (const [queueId, start] of starts.entries())
      sizeBytes += yield* this.#bytesFrom(topic, queueId, start, stride);
    return { sizeBytes, sizeEstimated: stride > 1 };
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
      excess -= head.slice.sizesBytes[head.at++]!;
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
    const before = this.#totals.get(queue);
    const totals = new Map<number, number>();
    let total = 0;
    for (let block = Math.floor(start / BLOCK); block * BLOCK < endOffset; block += stride) {
      const from = Math.max(start, block * BLOCK);
      const count = Math.min(endOffset, (block + 1) * BLOCK) - from;
      if (count <= 0) continue;
      let blockBytes = count === BLOCK ? before?.get(block) : undefined;
      if (blockBytes === undefined || block % BLOCK === 0) yield;
      if (blockBytes === undefined) {
        const slice = this.#queues.read(topic.config.name, queueId, from, count);
        if (slice.fromOffset !== from) continue;
        blockBytes = slice.sizesBytes.reduce((bytes, size) => bytes + size, 0);
      }
      if (count === BLOCK) totals.set(block, blockBytes);
      total += Math.round(
        (blockBytes / count) * (Math.min(endOffset, (block + stride) * BLOCK) - from),
      );
    }
    if (stride === 1 && totals.size > 0) this.#totals.set(queue, totals);
    return total;
  }
}
