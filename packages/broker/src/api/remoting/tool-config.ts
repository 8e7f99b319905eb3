import { onGroup, onTopic, shareUserOf } from '@raftmq/auth';
import { MqError } from '@raftmq/base';
import { metadataEntry } from '@raftmq/broker-store/schema';
import {
  isGroupTopic,
  joinedText,
  jsonMember,
  jsonResponse,
  noGroup,
  noTopic,
  SUCCESS,
  unsupportedValue,
  Values,
} from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { putOptions } from '../../leader/metadata/options.js';
import { type TopicConfig } from '../../messaging.js';
import { putClusterWide, type Call, type Methods, type RemotingServices } from './call.js';
import { applyGroupChange, groupChange, groupConfig } from './group-config.js';
import { requireKnownFields } from './request-fields.js';
import { deleteGroup, deleteTopic } from './tool-deletions.js';
import { toolResponse } from './tool-response.js';
import { brokerConfig, putOwnSettings, putSettings } from './tool-settings.js';
import { applyTopicChange, topicChange, topicConfig } from './topic-config.js';

/**
 * Admin requests for topics, consumer groups and settings. Deleting something that does not exist
 * succeeds, because tools send the request to every broker group.
 */
export const configMethods: Methods = {
  UPDATE_AND_CREATE_TOPIC: {
    async atLeader(services, { fields, caller }) {
      await applyTopicChange(services, caller, topicChange(services, fields, 'topic'));
      return SUCCESS;
    },
  },
  DELETE_TOPIC_IN_BROKER: { atLeader: deleteTopic },
  GET_TOPIC_CONFIG: {
    atLeader: (services, call) => jsonResponse(topicConfig(services, namedTopic(services, call))),
  },
  GET_ALL_TOPIC_CONFIG: {
    atLeader: (services, call) =>
      tableResponse(
        services,
        call,
        'topicConfigTable',
        services.messaging.metadata.topics(),
        (topic) =>
          call.caller.may(onTopic(topic.name, 'List')) ? topicConfig(services, topic) : null,
      ),
  },
  UPDATE_AND_CREATE_SUBSCRIPTIONGROUP: {
    async atLeader(services, { request, caller }) {
      const change = groupChange(services, Values.ofJson(request.body), caller);
      await applyGroupChange(services, caller, change);
      return SUCCESS;
    },
  },
  DELETE_SUBSCRIPTIONGROUP: { atLeader: deleteGroup },
  GET_SUBSCRIPTIONGROUP_CONFIG: {
    atLeader(services, { fields }) {
      const group = services.messaging.metadata.group(fields.group('group'));
      if (group === null) throw noGroup(fields.group('group'));
      return jsonResponse(groupConfig(services, group));
    },
  },
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG: {
    atLeader: (services, call) =>
      tableResponse(
        services,
        call,
        'subscriptionGroupTable',
        services.messaging.metadata.groups(),
        (group) =>
          call.caller.may(onGroup(group.name, 'List')) ? groupConfig(services, group) : null,
      ),
  },
  SET_MESSAGE_REQUEST_MODE: { atLeader: putMode },
  GET_BROKER_CONFIG: { here: brokerConfig },
  UPDATE_BROKER_CONFIG: { route: putOwnSettings, atLeader: putSettings },
};

/** @throws MqError TOPIC_NOT_FOUND */
export function namedTopic({ messaging }: RemotingServices, { fields }: Call): TopicConfig {
  const topic = messaging.metadata.topic(fields.text('topic'));
  if (topic === null) throw noTopic(fields.text('topic'));
  return topic;
}

async function putMode(
  services: RemotingServices,
  { request, caller }: Call,
): Promise<FrameContent> {
  const { messaging, quotas } = services;
  const body = Values.ofJson(request.body);
  const group = body.group();
  const topic = body.topic();
  const mode = body.word('mode', ['PULL', 'POP']);
  if (mode !== 'PULL' && mode !== 'POP')
    throw new MqError('BAD_REQUEST', 'the mode must be PULL or POP');
  requireKnownFields(body, ['topic', 'consumerGroup', 'mode', 'popShareQueueNum']);
  const popShareQueueNum = Math.max(0, body.integer('popShareQueueNum', 0));
  if (mode === 'PULL' && popShareQueueNum > 0)
    throw unsupportedValue('popShareQueueNum', popShareQueueNum, 'only POP shares queues; use 0');
  if (isGroupTopic(topic))
    throw new MqError(
      'FORBIDDEN',
      'retry and dead-letter topics always use PULL mode; specify the original topic',
    );
  const { metadata, cluster } = messaging;
  if (metadata.topic(topic) === null && metadata.clusterTopic(topic) === null) throw noTopic(topic);
  const user = shareUserOf(caller);
  const release = metadata.shares.reserveMode(group, topic, user);
  try {
    await quotas.admitGroupOnDemand(caller, group);
    if (metadata.group(group) === null) await metadata.createGroup(group, user);
    await putOptions(cluster, 'options/mode', [group, topic], { popShareQueueNum });
    return await putClusterWide(services, [metadataEntry('mode', [group, topic], mode)]);
  } finally {
    release();
  }
}

/** @param show returns null for an entry that the caller may not see */
function tableResponse<T extends { readonly name: string }>(
  services: RemotingServices,
  call: Call,
  tableName: string,
  all: Iterable<T>,
  show: (one: T) => object | null,
): Promise<FrameContent> {
  const member = (one: T): string | null => {
    const shown = show(one);
    return shown && jsonMember(one.name, shown);
  };
  return toolResponse(services, call, joinedText(`{"${tableName}":{`, all, member, '}}'));
}
