import { onTopic, onSome, shareUserOf } from '@raftmq/auth';
import { MqError, Slicer } from '@raftmq/base';
import { isSameTopic } from '@raftmq/broker-store/schema';
import {
  brokerDefaults,
  checkTopicName,
  noTopic,
  TOPIC_QUEUES_MAX,
  topicAttributes,
  topicLimits,
  topicOptions,
} from '@raftmq/protocol';
import { type adminProto, type ProtoComplete } from '@raftmq/rpc';
import { optionsOf, topicDefinition } from '../../leader/metadata/options.js';
import { limitsOf } from '../../leader/metadata/retention-limits.js';
import { listLiteTopics } from '../../leader/query/lite-topic-list.js';
import { READ_WRITE, type TopicConfig } from '../../messaging.js';
import { type MetadataTable } from '../../state/tables/metadata-table.js';
import { type ConsumerProgress } from '../common/consumer-progress.js';
import { putTopic } from '../common/definitions.js';
import { checkTopic } from '../common/resource-checks.js';
import { operations } from './operation.js';
import { visibleTo } from './summaries/summaries.js';
import { sortedByName } from './wire/response.js';

export const TOPIC_OPERATIONS = operations({
  PutTopic: {
    permission: ({ topic }) => [onTopic(topic?.name ?? '', 'Create')],
    audit: ({ topic, onDemand }) => ({
      resource: `Topic:${topic?.name ?? ''}`,
      details: {
        type: topic?.type,
        queues: topic?.queues || undefined,
        permission: topic?.permission || undefined,
        ...topicAttributes.given(topic ?? {}),
        onDemand: onDemand || undefined,
      },
    }),
    handle: async (services, request, caller) => {
      const { messaging, quotas } = services;
      const { table } = messaging.cluster;
      const { topic, createOnly, here: isHere, onDemand, noPermission } = request;
      const old = messaging.metadata.topic(topic?.name ?? '');
      if (noPermission && topic?.permission !== 0)
        throw new MqError('BAD_REQUEST', 'no_permission needs a topic with the permission 0');
      const requested = checkTopic(topic, {
        queues: old?.queues ?? brokerDefaults.queuesPerTopic,
        permission: noPermission ? 0 : (old?.permission ?? READ_WRITE),
      });
      const { name } = requested;
      const config = withReadQueues(requested, old, topic!.minReadQueues);
      const oldLimits = limitsOf(table, name);
      const limits = topicLimits.checked(topic!, oldLimits);
      const options = topicOptions.checked(topic!, optionsOf(table, 'options/topic', name));
      // A limit can delete messages.
      if (!topicLimits.agree(limits, oldLimits)) caller.require(onTopic(name, 'Update'));
      // The topic may exist on other broker groups only.
      const shared = isHere || onDemand ? null : messaging.metadata.clusterTopic(name);
      const existing = old ?? shared?.topic;
      if (createOnly && existing !== undefined)
        requireSame(topicDefinition(table, existing), { ...config, ...limits, ...options });
      // The broker group that spreads a new topic has admitted it.
      if (!(onDemand && caller.isBroker && caller.userName === null))
        await quotas.admitCreation(caller, 'topic', name);
      await putTopic(
        services,
        { config, limits, options },
        {
          here: isHere,
          onDemand,
          user: shareUserOf(caller),
        },
      );
    },
  },
  DeleteTopic: {
    permission: ({ name }) => [onTopic(name, 'Delete')],
    audit: ({ name }) => ({ resource: `Topic:${name}` }),
    handle: async ({ messaging }, { name }) => {
      checkTopicName(name);
      const { metadata } = messaging;
      if ((metadata.topic(name) ?? metadata.clusterTopic(name)) === null) throw noTopic(name);
      await messaging.metadata.deleteTopic(name);
    },
  },
  ListTopics: {
    // The list contains only what the caller may list.
    permission: ({ name }) => [name === '' ? onSome('Topic', 'List') : onTopic(name, 'Get')],
    audit: null,
    handle: async ({ messaging, progress, clock }, { name }, caller) => {
      const { metadata } = messaging;
      if (name !== '' && metadata.topic(name) === null) throw noTopic(name);
      const topics =
        name === ''
          ? await sortedByName(metadata.topics(), visibleTo(caller).topic, clock)
          : [metadata.topic(name)!];
      return { topics: withQueues(messaging.cluster.table, progress, topics) };
    },
  },
  SummarizeTopics: {
    permission: ({ name }) => [name === '' ? onSome('Topic', 'List') : onTopic(name, 'Get')],
    audit: null,
    handle: ({ summaries }, request, caller) => {
      if (request.name !== '') checkTopicName(request.name);
      return summaries.topics(request, visibleTo(caller));
    },
  },
  GetTopicStorage: {
    permission: ({ topic }) => [onTopic(topic, 'Get')],
    audit: null,
    handle: ({ messaging }, { topic }) => messaging.retention.storage(topic),
  },
  PutTopicRetention: {
    permission: ({ topic }) => [onTopic(topic, 'Update')],
    audit: ({ topic, retentionMs, retentionBytes }) => ({
      resource: `Topic:${topic}`,
      details: { retentionMs, retentionBytes },
    }),
    handle: ({ messaging }, { topic, ...limits }) => messaging.retention.limit(topic, limits),
  },
  PurgeTopic: {
    permission: ({ topic }) => [onTopic(topic, 'Delete')],
    audit: ({ topic, beforeMs }, response) => ({
      resource: `Topic:${topic}`,
      details: { beforeMs: beforeMs === -1 ? undefined : beforeMs, messages: response?.messages },
    }),
    handle: async ({ messaging }, { topic, beforeMs, dryRun }) => ({
      messages: await messaging.retention.purge(
        topic,
        beforeMs === -1 ? Infinity : beforeMs,
        dryRun,
      ),
    }),
  },
  ListLiteTopics: {
    permission: ({ topic }) => [onTopic(topic, 'Get')],
    audit: null,
    handle: ({ stored, state, clock }, request, caller) => {
      checkTopicName(request.topic);
      return stored.guarded(shareUserOf(caller), () =>
        new Slicer(clock).run(listLiteTopics(state.tables, request)),
      );
    },
  },
});

/** @param minReadQueues undefined keeps the topic's count, unless its number of queues changes */
function withReadQueues(
  requested: TopicConfig,
  old: TopicConfig | null,
  minReadQueues: number | undefined,
): TopicConfig {
  if (minReadQueues === undefined)
    return requested.queues === old?.queues ? { ...old, ...requested } : requested;
  if (minReadQueues === 0 || minReadQueues === requested.queues) return requested;
  if (minReadQueues < requested.queues || minReadQueues > TOPIC_QUEUES_MAX)
    throw new MqError(
      'BAD_REQUEST',
      `minReadQueues must be 0, or from the number of queues, ${requested.queues}, to ${TOPIC_QUEUES_MAX}, not ${minReadQueues}`,
    );
  return { ...requested, minReadQueues };
}

type Definition = ReturnType<typeof topicDefinition>;

function requireSame(old: Definition, wanted: Definition): void {
  if (isSameTopic(old, wanted) && topicAttributes.agree(old, wanted)) return;
  const attributes = Object.entries(topicAttributes.changed(old)).map(
    ([name, value]) => `, ${name} ${value}`,
  );
  throw new MqError(
    'PRECONDITION_FAILED',
    `topic ${old.name} exists with other settings: type ${old.type}, ${old.queues} queues, permission ${old.permission}${attributes.join('')}`,
  );
}

function* withQueues(
  table: MetadataTable,
  progress: ConsumerProgress,
  topics: readonly TopicConfig[],
): Iterable<ProtoComplete<adminProto.TopicStats>> {
  for (const topic of topics)
    yield { topic: topicDefinition(table, topic), queues: progress.queueStats(topic.name) };
}
