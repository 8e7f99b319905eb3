/* Creates the topics and consumer groups of Apache RocketMQ in RaftMQ. */
import { MqError } from '@raftmq/base';
import { groupOfGroupTopic, READ_WRITE } from '@raftmq/protocol';
import { groupRefusal, leftBehind, topicRefusal, typeOf, type Catalog } from './catalog.js';
import { copiedGroup } from './copied-fields.js';
import { type RemotingBroker } from './remoting-broker.js';
import { type GroupEntry, type TopicEntry } from './responses.js';

/** Why a consumer group cannot be created in RaftMQ, with the remedy; null if it can. */
export function groupObstacle(name: string): string | null {
  const refusal = groupRefusal(name);
  return refusal === null ? null : leftBehind(`consumer group ${name}`, name, refusal);
}

/** Like {@link groupObstacle}, for a topic that RaftMQ may already have. */
export function topicObstacle(entry: TopicEntry, existing: TopicEntry | undefined): string | null {
  const { topicName: topic } = entry;
  const type = typeOf(existing ?? entry);
  const isOtherType =
    groupOfGroupTopic(topic) === null && ![type, 'UNSPECIFIED'].includes(typeOf(entry));
  const refusal =
    topicRefusal(entry) ??
    topicRefusal({ ...entry, ...existing }) ??
    (isOtherType ? `it has type ${type} in the new cluster, not ${typeOf(entry)}` : null);
  return refusal === null ? null : leftBehind(`topic ${topic}`, topic, refusal);
}

/**
 * Leaves an existing consumer group unchanged.
 * @throws MqError UNSUPPORTED
 */
export async function makeGroup(
  to: RemotingBroker,
  group: GroupEntry,
  existing: Catalog,
): Promise<void> {
  refuse(groupObstacle(group.groupName));
  if (existing.groups.has(group.groupName)) return;
  await to.call('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', {}, { body: copiedGroup(group) });
}

/**
 * Changes an existing topic only if it has fewer queues.
 * @throws MqError UNSUPPORTED
 */
export async function makeTopic(
  to: RemotingBroker,
  entry: TopicEntry,
  queues: number,
  existing: TopicEntry | undefined,
): Promise<void> {
  if ((existing?.writeQueueNums ?? 0) < queues)
    await putTopic(to, entry, existing, { queues, permission: READ_WRITE });
  else refuse(topicObstacle(entry, existing));
}

/** @throws MqError UNSUPPORTED */
export async function putTopic(
  to: RemotingBroker,
  entry: TopicEntry,
  existing: TopicEntry | undefined,
  { queues, permission }: { readonly queues: number; readonly permission: number },
): Promise<void> {
  const { topicName: topic } = entry;
  refuse(topicObstacle(entry, existing));
  await to.call('UPDATE_AND_CREATE_TOPIC', {
    topic,
    writeQueueNums: queues,
    perm: permission,
    attributes:
      groupOfGroupTopic(topic) === null ? `+message.type=${typeOf(existing ?? entry)}` : '',
  });
}

function refuse(obstacle: string | null): void {
  if (obstacle !== null) throw new MqError('UNSUPPORTED', obstacle);
}
