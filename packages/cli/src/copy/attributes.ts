import { type AdminClient, type TopicInfo } from '@raftmq/client';
import { topicAttributes, type TopicAttributes } from '@raftmq/protocol';

/** A topic at one broker group. */
interface Target {
  readonly brokerGroup: string;
  readonly topic: TopicInfo;
}

/**
 * Gives a topic all attributes of its source. It keeps its own type, queues and permission.
 * @param sourceCount the number of broker groups at which the source has queues
 * @param targets the broker groups that accept its messages; at least one
 * @returns the attributes that the topic has now
 */
export async function copyAttributes(
  admin: AdminClient,
  source: Partial<TopicAttributes>,
  sourceCount: number,
  targets: readonly Target[],
): Promise<TopicAttributes> {
  const { brokerGroup, topic } = targets[0]!;
  const { minReadQueues, retentionBytes, ...others } = topicAttributes.pick(source);
  const attributes = {
    ...others,
    minReadQueues: minReadQueues > topic.queues ? minReadQueues : 0,
    // The size limit applies to each broker group.
    retentionBytes: Math.ceil((retentionBytes * sourceCount) / targets.length),
  };
  if (!topicAttributes.agree(topic, attributes))
    await admin.topics.createOrUpdate({ ...topic, ...attributes }, { brokerGroup });
  return attributes;
}
