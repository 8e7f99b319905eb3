import { MqError } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import { storedQueueOffset } from '@raftmq/protocol';
import { type SourceQueue, type TopicCopy } from '../copy/topic-copy.js';
import { differences } from '../verify/differences.js';
import { hasMembers } from './unfinished.js';
import { type Queue, type RemotingBroker } from './remoting-broker.js';

export const READ_MESSAGES_MAX = 512;
/** After this many reads, other queues are served and progress is printed. */
const READS_PER_ROUND = 32;

/** A broker group of the old cluster, and the one with the same name in the new cluster. */
export interface Pair {
  readonly from: RemotingBroker;
  readonly to: RemotingBroker;
}

/**
 * The latest copy of an old queue. Its generation is the offset in the new queue at which it began.
 * Its progress note is `lost`: how many messages the old cluster deleted before they were copied.
 */
export function currentSource(
  copy: TopicCopy,
  brokerGroup: string,
  queueId: number,
): SourceQueue & { readonly lost: number } {
  const starts = copy
    .sources()
    .filter((one) => one.brokerGroup === brokerGroup && one.queueId === queueId)
    .map(({ generation }) => Number(generation));
  const source = { brokerGroup, queueId, generation: String(Math.max(0, ...starts)) };
  return { ...source, lost: Number(copy.progress(source)?.note ?? 0) };
}

/**
 * Copies one queue into the same queue of the new cluster. An instance lasts for one round, and
 * takes everything it knows from the two clusters.
 */
export class QueueCopy {
  readonly #admin: AdminClient;
  readonly #copy: TopicCopy;
  readonly #pair: Pair;
  readonly #queue: Queue;
  /** The next offset to copy from the old queue. */
  #nextOffset = 0;
  /** The range of the new queue. */
  #minOffset: number;
  #maxOffset: number;

  /** @throws MqError HA_NOT_AVAILABLE if the new cluster does not have the queue yet */
  constructor(admin: AdminClient, copy: TopicCopy, pair: Pair, queueId: number) {
    this.#admin = admin;
    this.#copy = copy;
    this.#pair = pair;
    this.#queue = { topic: copy.topic, queueId };
    const target = copy.targets.get(pair.to.name);
    if (target === undefined || queueId >= target.topic.queues)
      throw new MqError(
        'HA_NOT_AVAILABLE',
        `${this.#title} is not writable in the new cluster yet`,
      );
    ({ minOffset: this.#minOffset, maxOffset: this.#maxOffset } = target.queues[queueId]!);
  }

  /**
   * Copies a limited number of messages.
   *
   * @returns how many were copied, how many remain, and how many were ever lost to retention
   */
  async copyMessages(): Promise<{ copied: number; lag: number; lost: number }> {
    const { from } = this.#pair;
    const { minOffset, maxOffset } = await from.range(this.#queue);
    let { lost, ...source } = currentSource(this.#copy, from.name, this.#queue.queueId);
    const progress = this.#copy.progress(source);
    let offset = progress === null || progress.note === '' ? minOffset : progress.nextOffset;
    if (maxOffset < offset) throw this.#mismatch('has fewer messages than were copied');
    if (this.#minOffset < this.#maxOffset) await this.#checkLastCopy();
    else if (minOffset < offset) {
      // All copies were deleted, and the old cluster still has originals.
      source = { ...source, generation: String(this.#maxOffset) };
      offset = minOffset;
    }
    const advance = (endOffset: number): Promise<number> =>
      this.#copy.append(source, [], { endOffset, note: String(lost) });
    await advance(offset);
    let copied = 0;
    for (let i = 0; i < READS_PER_ROUND && offset < maxOffset; i++) {
      const { records, nextOffset } = await from.read(this.#queue, offset, READ_MESSAGES_MAX);
      if (nextOffset <= offset) break;
      const firstOffset = records.length === 0 ? nextOffset : storedQueueOffset(records[0]!);
      if (firstOffset > offset) {
        lost += firstOffset - offset;
        await advance(firstOffset);
      }
      copied += await this.#copy.append(source, records, { endOffset: nextOffset });
      offset = nextOffset;
    }
    this.#nextOffset = offset;
    this.#maxOffset += copied;
    return { copied, lag: Math.max(0, maxOffset - offset), lost };
  }

  /**
   * Moves a consumer group to the copy of its first unconsumed message. Call `copyMessages` first.
   *
   * @returns whether the offset was changed, and the number of unconsumed messages
   */
  async syncOffset(consumerGroup: string): Promise<{ hasMoved: boolean; backlog: number }> {
    const { from, to } = this.#pair;
    const queue = this.#queue;
    const committed = await from.committedOffset(consumerGroup, queue);
    const offset = Math.min(committed ?? 0, this.#nextOffset);
    const commitOffset = await this.#firstCopyFrom(offset);
    const backlog = this.#maxOffset - commitOffset;
    const { generation, readers } = this.#copy.targets.get(to.name)!;
    const committedHere = readers.find(({ group }) => group === consumerGroup)?.offsets;
    const current = committedHere?.find(({ queueId }) => queueId === queue.queueId)?.offset;
    if (current === commitOffset || (committed === null && (current ?? 0) <= commitOffset))
      return { hasMoved: false, backlog };
    if ((current ?? 0) > commitOffset && (await hasMembers(to, consumerGroup)))
      throw new MqError(
        'PRECONDITION_FAILED',
        `consumers of ${consumerGroup} already use the new cluster: stop them, or add --except ${consumerGroup}`,
      );
    const where = { consumerGroup, brokerGroup: to.name, topic: queue.topic };
    const { queueId } = queue;
    if ((current ?? 0) > commitOffset) {
      const target = { kind: 'offset', offset: commitOffset } as const;
      await this.#admin.consumerGroups.resetOffsets({ ...where, queueId, target });
    } else {
      const offsets = [{ queueId, offset: commitOffset }];
      await this.#admin.copies.advanceOffsets({ ...where, generation, offsets });
    }
    return { hasMoved: true, backlog };
  }

  get #title(): string {
    return `queue ${this.#queue.queueId} of ${this.#queue.topic} at ${this.#pair.from.name}`;
  }

  /** Apache RocketMQ does not say when a topic was recreated, but its messages then differ. */
  async #checkLastCopy(): Promise<void> {
    const { record, original } = await this.#copyAt(this.#maxOffset - 1);
    const [found] = (await this.#pair.from.read(this.#queue, original, 1)).records;
    if (found === undefined || storedQueueOffset(found) !== original) return;
    if (differences(found, record).length > 0)
      throw this.#mismatch('has other messages than were copied');
  }

  /** A binary search. It starts at the place that is right unless the copies have a gap. */
  async #firstCopyFrom(oldOffset: number): Promise<number> {
    let low = Math.max(this.#minOffset, this.#maxOffset - (this.#nextOffset - oldOffset));
    let high = this.#maxOffset;
    for (let middle = low; low < high; middle = Math.floor((low + high) / 2))
      if ((await this.#copyAt(middle)).original < oldOffset) low = middle + 1;
      else high = middle;
    return low;
  }

  async #copyAt(offset: number): Promise<{ record: Buffer; original: number }> {
    const brokerGroup = this.#pair.to.name;
    const page = await this.#admin.copies.read({
      brokerGroup,
      ...this.#queue,
      offset,
      maxCount: 1,
    });
    const [record] = page.records;
    const origin = record === undefined ? null : this.#copy.originOf(brokerGroup, record);
    if (origin === null || page.fromOffset !== offset)
      throw new MqError(
        'PRECONDITION_FAILED',
        `${this.#title} has just changed in the new cluster`,
      );
    return { record: record!, original: origin.offset };
  }

  #mismatch(what: string): MqError {
    return new MqError(
      'PRECONDITION_FAILED',
      `in the old cluster, ${this.#title} ${what}: delete the topic in the new cluster to copy it again, or add --except ${this.#queue.topic}`,
    );
  }
}
