import { groupOfGroupTopic, retryTopic } from '@raftmq/protocol';
import { type Delivery } from '../deliveries/rows.js';
import { type ApplyContext, type CommandKind } from './command-kind.js';
import { type QueuePlace } from './offsets.js';

/**
 * Reports that retention has deleted the messages below these offsets at the leader, and counts
 * those that each consumer group has not acknowledged. It changes no delivery state.
 */
export interface CountUnread {
  readonly kind: 'count-unread';
  readonly topic: string;
  readonly topicEpoch: number;
  readonly places: readonly QueuePlace[];
  /** The leader counts in lite topics, because that takes a read of the ConsumeQueues. */
  readonly liteCounts: readonly { readonly group: string; readonly count: number }[];
}

export const countUnreadKind: CommandKind<CountUnread> = {
  number: 85,
  write: (writer, { topic, topicEpoch, places, liteCounts }) => {
    writer.text(topic);
    writer.varint(topicEpoch);
    writer.varint(places.length);
    for (const { queueId, offset } of places) {
      writer.varint(queueId);
      writer.varint(offset);
    }
    writer.varint(liteCounts.length);
    for (const { group, count } of liteCounts) {
      writer.text(group);
      writer.varint(count);
    }
  },
  read: (reader) => ({
    kind: 'count-unread',
    topic: reader.text(),
    topicEpoch: reader.varint(),
    places: Array.from({ length: reader.count(2) }, () => ({
      queueId: reader.varint(),
      offset: reader.varint(),
    })),
    liteCounts: Array.from({ length: reader.count(2) }, () => ({
      group: reader.text(),
      count: reader.varint(),
    })),
  }),
  apply: countUnread,
};

function countUnread(
  { tables, nowMs }: ApplyContext,
  { topic, topicEpoch, places, liteCounts }: CountUnread,
): null {
  const { topics, deletedUnread } = tables;
  const row = topics.get(topic);
  if (row?.epoch !== topicEpoch) return null;
  const readers = new Set(
    tables.readersOf(topic).filter(({ deliveries }) => deliveries.readsQueues(topic)),
  );
  // A retry topic is for its group before the first read.
  const owner = tables.groups.get(groupOfGroupTopic(topic) ?? '');
  if (owner !== undefined && topic === retryTopic(owner.config.name)) readers.add(owner);
  let hasAdvanced = false;
  for (const { queueId, offset } of places) {
    const fromOffset = deletedUnread.countedEnd(row, queueId);
    const endOffset = Math.min(offset, row.queues[queueId]?.endOffset ?? 0);
    if (endOffset <= fromOffset) continue;
    hasAdvanced = true;
    deletedUnread.setCountedEnd(topic, queueId, endOffset);
    for (const { config } of readers) {
      const state = tables.delivery(config.name, topic, queueId)?.state;
      deletedUnread.add(config.name, topic, unacknowledged(state, fromOffset, endOffset), nowMs);
    }
  }
  for (const { group, count } of hasAdvanced ? liteCounts : [])
    if (tables.groups.has(group)) deletedUnread.add(group, topic, count, nowMs);
  return null;
}

function unacknowledged(
  state: Delivery | undefined,
  fromOffset: number,
  endOffset: number,
): number {
  // An ordered queue redelivers everything from its first unacknowledged message.
  const newFrom = state?.kind === 'concurrent' ? state.nextOffset : (state?.committedOffset ?? 0);
  let count = Math.max(0, endOffset - Math.max(fromOffset, newFrom));
  if (state?.kind !== 'concurrent') return count;
  for (const { offset } of state.openDeliveries(0)) {
    if (offset >= endOffset) break;
    if (offset >= fromOffset) count++;
  }
  return count;
}
