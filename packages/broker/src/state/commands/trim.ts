import { MqError } from '@raftmq/base';
import { type ApplyContext, type CommandKind } from './command-kind.js';

/** The queues of a topic begin later. A beginning never moves back, nor behind the end. */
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
  { tables }: ApplyContext,
  { topic, topicEpoch, startOffsets }: TrimTopic,
): MqError | null {
  const row = tables.topics.get(topic);
  if (row?.epoch !== topicEpoch)
    return new MqError('TOPIC_NOT_FOUND', `topic ${topic} was deleted meanwhile`);
  // Others may have thousands in flight; they drop what is gone when it is due, as they do with what the log has lost.
  const ordered = [...tables.groups.values()].filter(
    ({ config, deliveries }) => config.fifo && deliveries.has(topic),
  );
  for (const [queueId, offset] of startOffsets.entries()) {
    const queue = row.queues[queueId];
    if (queue === undefined || offset <= queue.startOffset) continue;
    queue.startOffset = Math.min(offset, queue.endOffset);
    tables.changed(queue);
    // What is out, or waits for a retry, must not hold up an ordered group any longer.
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
