import { MqError } from '@raftmq/base';
import { topicNotFound } from '@raftmq/protocol';
import { groupOfBrokerName } from './route-entries.js';
import { type ApiServices } from '../common/services.js';

/**
 * The broker group that owns a queue. Offsets are per queue, so there is no fallback to another
 * broker group. An empty broker name is allowed if only one broker group has the topic.
 * @throws MqError TOPIC_NOT_FOUND; BAD_REQUEST if the name is ambiguous or its broker group lacks
 *   the topic
 */
export async function groupOfQueue(
  services: ApiServices,
  brokerName: string,
  topic: string,
): Promise<string> {
  const named = groupOfBrokerName(brokerName);
  // Let this broker group's leader decide: it also knows a topic that was just created.
  if (named === services.ownGroup) return named;
  const groups = (await services.directory.groupsOf(topic)).map(({ group }) => group);
  if (groups.length === 0) {
    if (brokerName === '') return services.ownGroup;
    throw topicNotFound(topic);
  }
  if (brokerName === '' && groups.length === 1) return groups[0]!;
  if (groups.includes(named)) return named;
  throw new MqError(
    'BAD_REQUEST',
    brokerName === ''
      ? `topic ${topic} has queues on several brokers; name one of ${groups.join(', ')} in message_queue.broker.name`
      : `broker ${brokerName} has no queue of topic ${topic}; known are ${groups.join(', ')}`,
  );
}
