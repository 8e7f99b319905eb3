import { type AdminClient } from '@raftmq/client';
import { topicAttributes, type TopicAttributes } from '@raftmq/protocol';
import { type TopicCopy } from './topic-copy.js';

/**
 * Gives the topic of a copy all attributes of its source. It keeps its own type, queues and permission.
 * @param sourceGroups the broker groups at which the source has queues; at least one
 * @returns the attributes that the topic has now
 */
export async function copyAttributes(
  admin: AdminClient,
  source: Partial<TopicAttributes>,
  sourceGroups: readonly string[],
  copy: TopicCopy,
): Promise<TopicAttributes> {
  const { brokerGroup, topic } = copy.firstWritable;
  const { minReadQueues, retentionBytes, ...others } = topicAttributes.pick(source);
  const attributes = {
    ...others,
    minReadQueues: minReadQueues > topic.queues ? minReadQueues : 0,
    // The size limit applies to each broker group, and a copy does not spread the messages evenly.
    retentionBytes: retentionBytes * copy.sourcesPerTargetMax(sourceGroups),
  };
  if (!topicAttributes.agree(topic, attributes))
    await admin.topics.createOrUpdate({ ...topic, ...attributes }, { brokerGroup });
  return attributes;
}
