import { type Caller, shareUserOf } from '@raftmq/auth';
import { groupOfGroupTopic, topicNotFound, type TopicType } from '@raftmq/protocol';
import { type TopicGroup } from '../../cluster/nameservers/group-directory.js';
import { READ_WRITE, type TopicConfig } from '../../messaging.js';
import { type ApiServices } from './services.js';

/** The number of queues of a retry or dead-letter topic. */
const GROUP_TOPIC_QUEUES = 1;

/**
 * Auto-creates a missing topic, at all broker groups, if `autoCreateTopic` is on. The retry and
 * dead-letter topics of an existing group are always created, so that clients can subscribe before
 * the first message. Leader only. Concurrent calls create the topic once.
 * @throws MqError TOPIC_NOT_FOUND if auto-creation is off, the topic's consumer group does not
 *   exist, or there are too many topics; TOO_MANY_REQUESTS at a quota or a share
 */
export async function createOnDemand(
  services: ApiServices,
  caller: Caller,
  name: string,
  type: TopicType,
  queues = services.settings.autoCreateTopicQueues,
): Promise<void> {
  if (services.messaging.metadata.topic(name) !== null) return;
  const group = groupOfGroupTopic(name);
  const { autoCreateTopic } = services.settings;
  const known =
    group === null ? autoCreateTopic : services.messaging.metadata.group(group) !== null;
  if (!known) throw topicNotFound(name);
  const topic: TopicConfig = {
    name,
    type: group === null ? type : 'NORMAL',
    queues: group === null ? queues : GROUP_TOPIC_QUEUES,
    permission: READ_WRITE,
  };
  const release =
    group === null
      ? services.messaging.metadata.admitAutoCreation(name, shareUserOf(caller))
      : null;
  try {
    if (group === null) {
      await services.quotas.admitCreation(caller, 'topic', name);
      // Other broker groups first: a client that finds the topic here then finds it everywhere.
      services.directory.created(name, await services.topicSpread.create(topic));
      if (services.messaging.metadata.topic(name) !== null) return;
    }
    await services.messaging.metadata.putTopic(topic, { onDemand: true });
  } finally {
    release?.();
  }
  services.logger.info({ topic: name, type }, 'topic created on demand');
}

/**
 * The broker group that should serve a topic: this one if it has the topic, otherwise another that
 * has it. Falls back to this one, whose leader may know the topic or create it.
 */
export async function groupWithTopic(
  services: ApiServices,
  name: string,
  usable: (group: TopicGroup) => boolean,
): Promise<string> {
  if (services.messaging.metadata.topic(name) !== null) return services.ownGroup;
  const groups = await services.directory.groupsOf(name);
  return (groups.find(usable) ?? groups[0])?.group ?? services.ownGroup;
}
