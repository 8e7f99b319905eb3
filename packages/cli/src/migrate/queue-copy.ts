import { MqError } from '@raftmq/base';
import { type RemotingBroker, type Queue } from './remoting-broker.js';
import { originalOffset, sendCopies } from './copies.js';

const READ_MESSAGES_MAX = 512;
/** Then other queues have their turn, and progress is shown. */
const READS_A_TURN = 32;

/** A broker group of the old cluster, and its namesake in the new one. */
export interface Pair {
  readonly from: RemotingBroker;
  readonly to: RemotingBroker;
}

/**
 * Copies one queue into its namesake. How far it is stands in the last copy, so it goes on after any failure, also in
 * another process. Whatever was stored twice, behind any copy follow those of all later messages.
 */
export class QueueCopy {
  readonly #queue: Queue;
  /** In the old queue; null before the first turn. */
  #nextOffset: number | null = null;
  /** Where the copies ended after the last turn: in the new queue, and in the old one. */
  #copiesEnd = '';
  /** By consumer group, its offset in the old queue, and that of the copy: the search is done once. */
  readonly #places = new Map<string, { readonly offset: number; readonly copyOffset: number }>();

  constructor(queue: Queue) {
    this.#queue = queue;
  }

  /** Copies for a while. @returns messages that it copied, and that are left */
  async turn({ from, to }: Pair): Promise<{ copied: number; lag: number }> {
    const queue = this.#queue;
    const endOffset = await from.offset('GET_MAX_OFFSET', queue);
    // Asked each time: copies may have been deleted, and nothing is put behind what somebody else has sent.
    const [first, end] = await this.#range(to);
    let offset = first === end ? 0 : (await this.#originalOf(to, end - 1)) + 1;
    // Whatever has changed there, the copies may lie at other offsets now.
    if (`${end}/${offset}` !== this.#copiesEnd) this.#places.clear();
    if (endOffset < offset)
      throw this.#mismatch(from, 'has fewer messages in the old cluster than were copied');
    let copied = 0;
    for (let i = 0; i < READS_A_TURN && offset < endOffset; i++) {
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
   * After a turn, moves a consumer group forward to the copy of the first message that it has not consumed.
   * @returns whether it has moved since the last time, here or there, and the copies that it has yet to consume
   */
  async carry(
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
    // Asked each time too: the group may have been deleted.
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
        `retention has just taken copies of ${this.#queue.topic}`,
      );
    const original = originalOffset(copy);
    if (original === null)
      throw this.#mismatch(to, 'has messages in the new cluster that are no copies');
    return original;
  }

  #mismatch({ name }: RemotingBroker, what: string): MqError {
    const { topic, queueId } = this.#queue;
    return new MqError(
      'PRECONDITION_FAILED',
      `queue ${queueId} of ${topic} at ${name} ${what}: leave the topic out, or, if nobody needs what the new cluster has of it, delete it there`,
    );
  }
}
