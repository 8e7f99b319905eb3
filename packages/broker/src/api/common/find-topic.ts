import { groupOfGroupTopic, topicNotFound, type TopicType } from '@raftmq/protocol';
import { type TopicGroup } from '../../cluster/nameservers/group-directory.js';
import { READ_WRITE, type TopicConfig } from '../../messaging.js';
import { type ApiServices } from './services.js';

/** Queues of a topic that belongs to a consumer group. */
const GROUP_TOPIC_QUEUES = 1;

/**
 * Creates an unknown topic at all broker groups when the settings say so; the dead-letter and the retry topic of a group that exists always, so
 * that one can subscribe to them before there is anything in them. Only at a writable leader; two calls at once create it once, as the
 * second finds the same settings.
 * @throws MqError TOPIC_NOT_FOUND when topics are not created on demand, or the name is that of a group's own topic
 */
export async function createOnDemand(
  services: ApiServices,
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
  if (group === null) {
    // The others first: whoever finds the topic here finds it everywhere.
    services.directory.created(name, await services.topicSpread.create(topic));
    if (services.messaging.metadata.topic(name) !== null) return;
  }
  await services.messaging.metadata.putTopic(topic, { onDemand: true });
  services.logger.info({ topic: name, type }, 'topic created on demand');
}

/**
 * The group that has to take a message for, or give one from, a topic that this group does not have: another group, or
 * this one, whose leader may know better or create the topic.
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
