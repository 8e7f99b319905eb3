import { MqError } from '@raftmq/base';
import {
  consumeLimits,
  isGroupTopic,
  jsonResponse,
  noGroup,
  noTopic,
  retryTopic,
  SUCCESS,
  Values,
} from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { modeRecord } from '../../leader/metadata/request-modes.js';
import { READ_WRITE, type GroupConfig, type TopicConfig } from '../../messaging.js';
import { checkTopic, requireNoMembers } from '../admin/admin-service.js';
import { listedGroups, listedTopics } from '../common/object-permissions.js';
import { groupBehavior } from '../common/services.js';
import { openGroupTopic, type Call, type Methods, type RemotingServices } from './call.js';
import { brokerConfig, putSettings } from './tool-settings.js';

/**
 * Admin requests for topics, consumer groups and settings. Deleting something that does not exist
 * succeeds, because tools send the request to every broker group.
 */
export const configMethods: Methods = {
  UPDATE_AND_CREATE_TOPIC: { atLeader: putTopic },
  DELETE_TOPIC_IN_BROKER: {
    async atLeader({ messaging: { metadata }, probe }, { fields }) {
      const name = fields.topic();
      if (metadata.topic(name) !== null) await metadata.deleteTopic(name);
      probe.keepTopics((topic) => topic !== name);
      return SUCCESS;
    },
  },
  GET_TOPIC_CONFIG: {
    atLeader: (services, call) => jsonResponse(topicConfig(services, namedTopic(services, call))),
  },
  GET_ALL_TOPIC_CONFIG: {
    atLeader: (services, { caller }) =>
      jsonResponse({
        topicConfigTable: byName(
          listedTopics(caller, services.messaging.metadata.topics()),
          (topic) => topicConfig(services, topic),
        ),
      }),
  },
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: { atLeader: putGroup },
  DELETE_SUBSCRIPTIONGROUP: {
    async atLeader({ messaging: { metadata }, members }, { fields }) {
      const group = fields.group('groupName');
      requireNoMembers(group, await members.find(group));
      if (metadata.group(group) !== null) await metadata.deleteGroup(group);
      return SUCCESS;
    },
  },
  GET_SUBSCRIPTIONGROUP_CONFIG: {
    atLeader({ messaging }, { fields }) {
      const group = messaging.metadata.group(fields.group('group'));
      if (group === null) throw noGroup(fields.group('group'));
      return jsonResponse(groupConfig(group));
    },
  },
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: {
    atLeader: ({ messaging }, { caller }) =>
      jsonResponse({
        subscriptionGroupTable: byName(
          listedGroups(caller, messaging.metadata.groups()),
          groupConfig,
        ),
      }),
  },
  SET_MESSAGE_REQUEST_MODE: { atLeader: putMode },
  GET_BROKER_CONFIG: { here: brokerConfig },
  UPDATE_BROKER_CONFIG: { atLeader: putSettings },
};

/** @throws MqError TOPIC_NOT_FOUND */
export function namedTopic({ messaging }: RemotingServices, { fields }: Call): TopicConfig {
  const topic = messaging.metadata.topic(fields.text('topic'));
  if (topic === null) throw noTopic(fields.text('topic'));
  return topic;
}

async function putTopic(
  { messaging: { metadata }, quotas }: RemotingServices,
  { fields, caller }: Call,
): Promise<FrameContent> {
  const name = fields.topic();
  const asked = /(?:^|,)\+?message\.type=(\w+)/.exec(fields.text('attributes', ''))?.[1];
  const type = asked === 'UNSPECIFIED' ? 'MIXED' : (asked ?? metadata.topic(name)?.type ?? 'MIXED');
  const topic = {
    name,
    type,
    queues: fields.integer('writeQueueNums'),
    permission: fields.between('perm', 2, 7) & READ_WRITE,
  };
  const config = checkTopic(topic, 0);
  await quotas.admitCreation(caller, 'topic', name);
  await metadata.putTopic(config, { here: true });
  return SUCCESS;
}

async function putGroup(
  services: RemotingServices,
  { request, caller }: Call,
): Promise<FrameContent> {
  const body = Values.ofJson(request.body);
  const old = groupBehavior(services, body.group('groupName'));
  const retriesMax = consumeLimits.groupAttemptsMax - 1;
  await services.quotas.admitCreation(caller, 'group', old.name);
  await services.messaging.metadata.putGroup({
    ...old,
    fifo: body.flag('consumeMessageOrderly'),
    consumeEnabled: body.flag('consumeEnable', true),
    maxAttempts: 1 + body.between('retryMaxTimes', 0, retriesMax, old.maxAttempts - 1),
  });
  // Admin tools discover a group through its retry topic.
  await openGroupTopic(services, { caller }, old.name, retryTopic(old.name));
  return SUCCESS;
}

async function putMode(
  { messaging, quotas }: RemotingServices,
  { request, caller }: Call,
): Promise<FrameContent> {
  const body = Values.ofJson(request.body);
  const [group, topic, mode] = [body.group(), body.topic(), body.word('mode', ['PULL', 'POP'])];
  if (mode !== 'PULL' && mode !== 'POP')
    throw new MqError('BAD_REQUEST', 'the mode must be PULL or POP');
  if (isGroupTopic(topic))
    throw new MqError(
      'FORBIDDEN',
      'retry and dead-letter topics always use PULL mode; specify the original topic',
    );
  const { metadata, cluster } = messaging;
  if (metadata.topic(topic) === null && metadata.clusterTopic(topic) === null) throw noTopic(topic);
  await quotas.admitGroupOnDemand(caller, group);
  if (metadata.group(group) === null) await metadata.createGroup(group);
  await cluster.put(...modeRecord(group, topic, mode));
  return SUCCESS;
}

function byName<T extends { readonly name: string }>(
  all: Iterable<T>,
  show: (one: T) => object,
): object {
  return Object.fromEntries([...all].map((one) => [one.name, show(one)]));
}

function topicConfig(
  { messaging }: RemotingServices,
  { name, type, queues, permission }: TopicConfig,
): object {
  return {
    topicName: name,
    readQueueNums: messaging.metadata.readQueues(name),
    writeQueueNums: queues,
    perm: permission,
    // The Dashboard hides topics of type MIXED.
    attributes: { 'message.type': type === 'MIXED' ? 'UNSPECIFIED' : type },
  };
}

function groupConfig({ name, fifo, maxAttempts, consumeEnabled = true }: GroupConfig): object {
  return {
    groupName: name,
    consumeEnable: consumeEnabled,
    consumeMessageOrderly: fifo,
    retryMaxTimes: maxAttempts - 1,
  };
}
