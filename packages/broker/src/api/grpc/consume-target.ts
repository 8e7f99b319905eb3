import {
  type AckEntry,
  namesBrokerGroup,
  peekReceiptHandle,
  topicNotFound,
} from '@raftmq/protocol';
import { groupWithTopic } from '../common/find-topic.js';
import { type ApiServices } from '../common/services.js';

/**
 * The broker group that issued a receipt handle. An invalid handle, or one of an unknown broker
 * group, goes to a broker group that has the topic, which reports the error.
 */
export async function groupOfHandle(
  services: ApiServices,
  handle: string,
  topic: string,
): Promise<string> {
  const named = peekReceiptHandle(handle)?.brokerGroup ?? null;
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
