import { MqError } from '@raftmq/base';
import { type RemotingBroker, type Queue } from './remoting-broker.js';
import { originalOffset, sendCopies } from './copies.js';

const READ_MESSAGES_MAX = 512;
/** After this many reads, other queues are served and progress is printed. */
const READS_PER_ROUND = 32;

/** A broker group of the old cluster, and the one with the same name in the new cluster. */
export interface Pair {
  readonly from: RemotingBroker;
  readonly to: RemotingBroker;
}

/**
 * Copies one queue into the same queue of the new cluster. The last copy records the progress, so
 * any process can resume. Even after duplicates, every copy is followed by copies of all later
 * messages.
 */
export class QueueCopy {
  readonly #queue: Queue;
  /** The next offset in the old queue; null before the first call of `copyMessages`. */
  #nextOffset: number | null = null;
  /** The end of the copies after the last call: `new offset/old offset`. */
  #copiesEnd = '';
  /** Caches, per consumer group, its old offset and the offset of the matching copy. */
  readonly #places = new Map<string, { readonly offset: number; readonly copyOffset: number }>();

  constructor(queue: Queue) {
    this.#queue = queue;
  }

  /** Copies a limited number of messages, and returns how many were copied and how many remain. */
  async copyMessages({ from, to }: Pair): Promise<{ copied: number; lag: number }> {
    const queue = this.#queue;
    const endOffset = await from.offset('GET_MAX_OFFSET', queue);
    // Read every time: copies may have been deleted, and none may follow a foreign message.
    const [first, end] = await this.#range(to);
    let offset = first === end ? 0 : (await this.#originalOf(to, end - 1)) + 1;
    // The new queue changed unexpectedly, so the cached offsets may be wrong.
    if (`${end}/${offset}` !== this.#copiesEnd) this.#places.clear();
    if (endOffset < offset)
      throw this.#mismatch(from, 'has fewer messages in the old cluster than were copied');
    let copied = 0;
    for (let i = 0; i < READS_PER_ROUND && offset < endOffset; i++) {
      const { messages, nextOffset } = await from.read(queue, offset, READ_MESSAGES_MAX);
      if (nextOffset <= offset) break;
      await sendCopies(to, messages);
      copied += messages.length;
      offset = nextOffset;
    }
    this.#nextOffset = offset;
    this.#copiesEnd = `${end + copied}/${offset}`;
    return { copied, lag: Math.max(0, endOffset - offset) };
  }

  /**
   * Advances a consumer group to the copy of its first unconsumed message. Call `copyMessages`
   * first.
   *
   * @returns whether the offset changed in either cluster, and the number of unconsumed copies
   */
  async syncOffset(
    { from, to }: Pair,
    consumerGroup: string,
  ): Promise<{ hasMoved: boolean; backlog: number }> {
    const queue = this.#queue;
    const committed = await from.committedOffset(consumerGroup, queue);
    const offset = Math.min(committed ?? 0, this.#nextOffset!);
    const backlog = this.#nextOffset! - offset;
    if (committed === null) return { hasMoved: false, backlog };
    const known = this.#places.get(consumerGroup);
    const commitOffset =
      known?.offset === offset ? known.copyOffset : await this.#firstCopyFrom(to, offset);
    // Read every time: the group may have been deleted.
    const isBehind = commitOffset > ((await to.committedOffset(consumerGroup, queue)) ?? -1);
    if (isBehind)
      await to.call('UPDATE_CONSUMER_OFFSET', { consumerGroup, ...queue, commitOffset });
    this.#places.set(consumerGroup, { offset, copyOffset: commitOffset });
    return { hasMoved: isBehind || known?.offset !== offset, backlog };
  }

  /** A binary search: offsets differ by what retention took from the old queue. */
  async #firstCopyFrom(to: RemotingBroker, oldOffset: number): Promise<number> {
    let [low, high] = await this.#range(to);
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if ((await this.#originalOf(to, middle)) < oldOffset) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #range(to: RemotingBroker): Promise<[number, number]> {
    return Promise.all([
      to.offset('GET_MIN_OFFSET', this.#queue),
      to.offset('GET_MAX_OFFSET', this.#queue),
    ]);
  }

  async #originalOf(to: RemotingBroker, offset: number): Promise<number> {
    const [copy] = (await to.read(this.#queue, offset, 1)).messages;
    if (copy === undefined)
      throw new MqError(
        'OFFSET_NOT_FOUND',
        `retention has just deleted copies of ${this.#queue.topic}`,
      );
    const original = originalOffset(copy);
    if (original === null)
      throw this.#mismatch(to, 'has messages in the new cluster that are not copies');
    return original;
  }

  #mismatch({ name }: RemotingBroker, what: string): MqError {
    const { topic, queueId } = this.#queue;
    return new MqError(
      'PRECONDITION_FAILED',
      `queue ${queueId} of ${topic} at ${name} ${what}: skip the topic with --except, or delete it in the new cluster if its messages there are not needed`,
    );
  }
}
