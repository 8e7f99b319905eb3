import { MqError } from '@raftmq/base';
import { deadLetterTopic, retryTopic } from '@raftmq/protocol';
import { READ_WRITE, type GroupConfig } from '../../messaging.js';
import { type PutTopic } from '../../state/commands/topics.js';
import { type MessagingSettings } from '../common/settings.js';

/** The configuration of a consumer group that is created on first use. */
export function newGroup(
  name: string,
  settings: Pick<MessagingSettings, 'groupMaxAttempts' | 'groupConsumeFrom'>,
): GroupConfig {
  const { groupMaxAttempts: maxAttempts, groupConsumeFrom: kind } = settings;
  const group = { name, fifo: false, maxAttempts };
  return kind === 'first' ? group : { ...group, consumeFrom: { kind } };
}

/** The topics that belong to a consumer group, and are deleted with it. */
export function topicsOfGroup(group: string): string[] {
  return [retryTopic(group), deadLetterTopic(group)];
}

/** Creates a retry or dead-letter topic unless it exists. */
export function groupTopicCreation(name: string): PutTopic {
  const topic = { name, type: 'NORMAL', queues: 1, permission: READ_WRITE } as const;
  return { kind: 'put-topic', ifMissing: true, topic };
}

/** Whether consumption is disabled for the group. */
export function isPaused(group: GroupConfig): boolean {
  return group.consumeEnabled === false;
}

/** The error for a consumer group that does not exist or was deleted during the call. */
export function groupGone(group: string): MqError {
  return new MqError(
    'CONSUMER_GROUP_NOT_FOUND',
    `consumer group ${group} does not exist; list the groups with "raftmq group list"`,
  );
}
