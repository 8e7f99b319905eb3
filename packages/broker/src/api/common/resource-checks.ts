import { MqError } from '@raftmq/base';
import { checkTopicName, parseTopicType, TOPIC_QUEUES_MAX } from '@raftmq/protocol';
import { type ConnectedClient } from '../../cluster/clients/connected-client.js';
import { READ_WRITE, type TopicConfig } from '../../messaging.js';

/** @param defaults replace the fields that are 0 in the request */
export function checkTopic(
  topic: (Omit<TopicConfig, 'type'> & { readonly type: string }) | null,
  defaults: Pick<TopicConfig, 'queues' | 'permission'>,
): TopicConfig {
  if (topic === null) throw new MqError('BAD_REQUEST', 'the request contains no topic');
  checkTopicName(topic.name);
  const type = parseTopicType(topic.type === '' ? 'NORMAL' : topic.type);
  if (type === null) {
    throw new MqError(
      'BAD_REQUEST',
      `the topic type "${topic.type}" is not known; use NORMAL, FIFO, DELAY, TRANSACTION, MIXED, LITE or PRIORITY`,
    );
  }
  const queues = topic.queues === 0 ? defaults.queues : topic.queues;
  if (queues < 1 || queues > TOPIC_QUEUES_MAX)
    throw new MqError('BAD_REQUEST', `a topic has 1 to ${TOPIC_QUEUES_MAX} queues, not ${queues}`);
  const permission = topic.permission === 0 ? defaults.permission : topic.permission;
  if ((permission & ~READ_WRITE) !== 0) {
    throw new MqError(
      'BAD_REQUEST',
      `the permission ${permission} is not known; use 4 (read), 2 (write) or 6 (both)`,
    );
  }
  return { name: topic.name, type, queues, permission };
}

/**
 * Connected members would recreate a deleted group with default settings and consume everything
 * again.
 * @throws MqError PRECONDITION_FAILED
 */
export function requireNoMembers(
  group: string,
  members: readonly Pick<ConnectedClient, 'clientId'>[],
): void {
  if (members.length === 0) return;
  throw new MqError(
    'PRECONDITION_FAILED',
    `consumer group ${group} has connected members, such as ${members[0]!.clientId}: they would recreate it and consume ` +
      'everything a second time; stop them first',
  );
}
