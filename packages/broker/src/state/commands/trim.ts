import { MqError } from '@raftmq/base';
import { type ApplyContext, type CommandKind } from './command-kind.js';

/** Advances the start offsets of a topic's queues, never backward or past a queue's end. */
export interface TrimTopic {
  readonly kind: 'trim-topic';
  readonly topic: string;
  readonly topicEpoch: number;
  /** By queue id. */
  readonly startOffsets: readonly number[];
}

export const trimTopicKind: CommandKind<TrimTopic> = {
  number: 80,
  write: (writer, { topic, topicEpoch, startOffsets }) => {
    writer.text(topic);
    writer.varint(topicEpoch);
    writer.varint(startOffsets.length);
    for (const offset of startOffsets) writer.varint(offset);
  },
  read: (reader) => ({
    kind: 'trim-topic',
    topic: reader.text(),
    topicEpoch: reader.varint(),
    startOffsets: Array.from({ length: reader.count(1) }, () => reader.varint()),
  }),
  apply: trimTopic,
};

function trimTopic(
  { tables, position }: ApplyContext,
  { topic, topicEpoch, startOffsets }: TrimTopic,
): MqError | null {
  const row = tables.topics.get(topic);
  if (row?.epoch !== topicEpoch)
    return new MqError('TOPIC_NOT_FOUND', `topic ${topic} was deleted while this request ran`);
  // Concurrent groups may have thousands of messages in flight. They drop trimmed messages lazily
  // when the leases expire, as they do for messages that the log has deleted.
  const ordered = [...tables.groups.values()].filter(
    ({ config, deliveries }) => config.fifo && deliveries.has(topic),
  );
  for (const [queueId, offset] of startOffsets.entries()) {
    const queue = row.queues[queueId];
    if (queue === undefined || offset <= queue.startOffset) continue;
    queue.startOffset = Math.min(offset, queue.endOffset);
    queue.trimPosition = position;
    tables.changed(queue);
    // Trimmed messages that are in flight or await a retry must not block a FIFO group.
    for (const { config, deliveries } of ordered) {
      const delivery = deliveries.get(topic, queueId, config.fifo);
      if (delivery === undefined || delivery.state.committedOffset >= queue.startOffset) continue;
      delivery.state.skipTo(queue.startOffset);
      tables.deliveryChanged(delivery);
      tables.queueTouched(delivery);
    }
  }
  return null;
}
