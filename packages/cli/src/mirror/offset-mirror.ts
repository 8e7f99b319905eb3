/*
 * Carries the consumer offsets of one topic to the standby.
 *
 * Invariant: a group's offset at the standby is never past a copy whose original the group has not
 * consumed. When the offsets at the source are reset, or the group is recreated, it moves back.
 */

import { type QueueOffset, type TopicQueues } from '@raftmq/client';
import { type Origin, TIMER_QUEUE_ID } from '../copy/topic-copy.js';
import { type TopicPart } from './cluster-view.js';
import { noteOf } from './progress-note.js';
import { each } from '../copy/each.js';
import { translateOffsets } from './offsets.js';
import { isSuperseded, type PendingTimers } from './retry-timers.js';
import { type Pass, type TopicMirror } from './topic-mirror.js';

/** Pages read per queue and round. */
const PAGES_MAX = 200;

export interface OffsetMirrorOptions {
  readonly pass: Pass;
  readonly mirror: TopicMirror;
  /** The topic at the source, from a snapshot that is older than `pending` and the pass. */
  readonly sources: readonly TopicPart[];
  /** The topic at the standby, after the pass. */
  readonly targets: readonly TopicPart[];
  readonly pending: PendingTimers;
  /** The consumer groups whose offsets may move. */
  readonly groups: readonly string[];
}

export function committedOffset(
  { readers }: TopicQueues,
  group: string,
  queueId: number,
): number | undefined {
  const offsets = readers.find((reader) => reader.group === group)?.offsets;
  return offsets?.find((one) => one.queueId === queueId)?.offset;
}

export class OffsetMirror {
  readonly #options: OffsetMirrorOptions;
  /** By generation, group and queue id. */
  readonly #committed = new Map<string, number>();

  constructor(options: OffsetMirrorOptions) {
    this.#options = options;
    for (const { generation, readers } of options.sources)
      for (const { group, offsets } of readers)
        for (const { queueId, offset } of offsets)
          this.#committed.set(`${generation}/${group}/${queueId}`, offset);
  }

  /** @returns the number of standby queues in which there is more to do */
  async run(): Promise<number> {
    let behind = 0;
    for (const target of this.#options.targets) {
      if (target.group.state === 'left') continue;
      const groups = this.#options.groups;
      const wasRewound = new Set<string>();
      for (const group of groups)
        if (await this.#followResets(target, group)) wasRewound.add(group);
      const readers = groups.filter((group) => !wasRewound.has(group) && this.#reads(group));
      behind += wasRewound.size + (await this.#advance(target, readers));
    }
    return behind;
  }

  #reads(group: string): boolean {
    return this.#options.sources.some(({ readers }) => readers.some((one) => one.group === group));
  }

  async #advance(target: TopicPart, groups: readonly string[]): Promise<number> {
    const changes = new Map(groups.map((group) => [group, [] as QueueOffset[]]));
    let behind = 0;
    await each(target.queues, async ({ queueId, minOffset, maxOffset }) => {
      const current = (group: string): number | undefined =>
        committedOffset(target, group, queueId);
      const { moved, isDone } = await translateOffsets({
        offsets: new Map(groups.map((group) => [group, Math.max(minOffset, current(group) ?? 0)])),
        endOffset: maxOffset,
        pagesMax: PAGES_MAX,
        read: (offset) => this.#read(target, queueId, offset),
        isConsumed: (group, origin) => origin !== null && this.#isConsumed(group, origin),
      });
      if (!isDone) behind++;
      for (const group of groups) {
        // A remoting consumer without an offset might start at the end of the queue.
        const offset = moved.get(group) ?? (current(group) === undefined ? minOffset : null);
        if (offset !== null) changes.get(group)!.push({ queueId, offset });
      }
    });
    const { brokerGroup, generation, topic } = target;
    const where = { brokerGroup, generation, topic: topic.name };
    for (const [consumerGroup, offsets] of changes)
      if (offsets.length > 0)
        await this.#options.pass.to.copies.advanceOffsets({ ...where, consumerGroup, offsets });
    return behind;
  }

  /**
   * Compares the epochs of a group's offsets with those that the standby's offsets were made from.
   * @returns whether an offset moved back
   */
  async #followResets(target: TopicPart, group: string): Promise<boolean> {
    const copy = this.#options.mirror.copy!;
    let wasRewound = false;
    for (const { generation, readers } of this.#options.sources) {
      const key = `${generation}/${group}`;
      const known = copy.mark(target.brokerGroup, key) ?? '';
      const epoch = String(readers.find((reader) => reader.group === group)?.epoch ?? '');
      if (epoch === known) continue;
      if (known !== '' && (await this.#rewind(target, group, generation))) wasRewound = true;
      // After a rewind the snapshot of the standby is outdated, so the next round sets the mark.
      if (wasRewound) break;
      await copy.setMark(target.brokerGroup, key, epoch);
    }
    return wasRewound;
  }

  /** Moves a group back to its first unconsumed copy from one source, in each queue. */
  async #rewind(target: TopicPart, group: string, generation: string): Promise<boolean> {
    let wasRewound = false;
    await each(target.queues, async ({ queueId, minOffset }) => {
      const endOffset = committedOffset(target, group, queueId) ?? 0;
      const { moved } = await translateOffsets({
        offsets: new Map([[group, minOffset]]),
        endOffset,
        pagesMax: Infinity,
        read: (offset) => this.#read(target, queueId, offset),
        isConsumed: (_, origin) =>
          origin?.generation !== generation || this.#isConsumed(group, origin),
      });
      const offset = moved.get(group) ?? minOffset;
      if (offset >= endOffset) return;
      wasRewound = true;
      await this.#options.pass.to.consumerGroups.resetOffsets({
        consumerGroup: group,
        topic: target.topic.name,
        brokerGroup: target.brokerGroup,
        queueId,
        target: { kind: 'offset', offset },
      });
    });
    return wasRewound;
  }

  async #read({ brokerGroup, topic }: TopicPart, queueId: number, offset: number) {
    const { pass, mirror } = this.#options;
    const page = await pass.to.copies.readOrigins({
      brokerGroup,
      topic: topic.name,
      queueId,
      offset,
    });
    // The standby's retention deleted the messages meanwhile; the next round starts after them.
    if (page.fromOffset > offset) return [];
    return page.origins.map((origin, i) => ({
      queueOffset: offset + i,
      origin: mirror.copy!.originOf(brokerGroup, origin),
    }));
  }

  #isConsumed(group: string, origin: Origin): boolean {
    const { pass, mirror, pending } = this.#options;
    const { brokerGroup, generation, queueId, offset } = origin;
    if (queueId === TIMER_QUEUE_ID) return isSuperseded(origin, mirror, pending);
    const committed = this.#committed.get(`${generation}/${group}/${queueId}`);
    if (committed !== undefined) return offset < committed;
    // A broker group leaves only when its messages are consumed, unless they were abandoned.
    const source = pass.active.groups.find((one) => one.brokerGroup === brokerGroup);
    const hasLeft = source?.state === 'left' && source.isDown;
    return hasLeft && noteOf(mirror.copy!, origin).end === 'drained';
  }
}
