import { MqError } from '@raftmq/base';
import {
  type AckEntry,
  namesBrokerGroup,
  peekReceiptHandle,
  topicNotFound,
} from '@raftmq/protocol';
import { groupWithTopic } from '../common/find-topic.js';
import { type ApiServices } from '../common/services.js';
import { groupOfBrokerName } from './route-entries.js';
import { type ApiCall } from '../../cluster/forwarding/api-call.js';
import { type TopicGroup } from '../../cluster/nameservers/group-directory.js';

/**
 * The broker group that issued a handle. An invalid handle, or one of an unknown broker
 * group, goes to a broker group that has the topic, which reports the error.
 */
export async function groupOfHandle(
  services: ApiServices,
  handle: string,
  topic: string,
  peek: (handle: string) => { readonly brokerGroup: string } | null = peekReceiptHandle,
): Promise<string> {
  const named = peek(handle)?.brokerGroup ?? null;
  if (named === services.ownGroup) return named;
  const fallback = await groupWithTopic(services, topic, () => true);
  return named !== null && services.directory.knows(named) ? named : fallback;
}

/** Whether all receipt handles name this broker group. Does not verify them. */
export function nameOwnGroup({ ownGroup }: ApiServices, entries: readonly AckEntry[]): boolean {
  return entries.every(({ receiptHandle }) => namesBrokerGroup(receiptHandle, ownGroup));
}

/** @throws MqError TOPIC_NOT_FOUND, at the leader */
export function requireTopic(services: ApiServices, topic: string): void {
  if (services.messaging.metadata.topic(topic) === null) throw topicNotFound(topic);
}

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

/** The broker groups that have the topic; null for a request that is for this broker group only. */
export async function groupsToAsk(
  services: ApiServices,
  call: ApiCall,
  topic: string,
): Promise<readonly TopicGroup[] | null> {
  if (call.hops > 0) return null;
  const groups = await services.directory.groupsOf(topic);
  if (groups.length > 0) return groups;
  // A follower may not know the topic yet, so only the leader reports it as missing.
  if (services.messaging.role.writable) throw topicNotFound(topic);
  return null;
}
