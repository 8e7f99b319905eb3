import { type Caller, shareUserOf } from '@raftmq/auth';
import {
  parseTopicType,
  TOPIC_ATTRIBUTES,
  TOPIC_FIELDS,
  TOPIC_QUEUES_MAX,
  type TopicLimits,
  topicOptions,
  topicTypes,
  UNLIMITED_RETENTION_MS,
  unsupportedValue,
  Values,
  type TopicType,
} from '@raftmq/protocol';
import { optionsOf } from '../../leader/metadata/options.js';
import { limitsOf } from '../../leader/metadata/retention-limits.js';
import { READ_WRITE, type TopicConfig } from '../../messaging.js';
import { putTopic, type TopicChange } from '../common/definitions.js';
import { checkTopic } from '../common/resource-checks.js';
import { type RemotingServices } from './call.js';
import {
  attributeChanges,
  fieldNames,
  integerAttribute,
  requireAcceptedValues,
  requireKnownFields,
} from './request-fields.js';

const HOUR_MS = 3_600_000;
const TYPE = 'message.type';
const RESERVE_TIME = 'reserve.time';
const LITE_EXPIRATION = 'lite.topic.expiration';

/**
 * Validates a topic's configuration, and changes nothing.
 * @param values RocketMQ's `TopicConfig` as JSON, or a request header
 * @param nameField `topic` for a header, which also has fields that concern only the transport
 * @throws MqError BAD_REQUEST, ILLEGAL_TOPIC
 */
export function topicChange(
  services: RemotingServices,
  values: Values,
  nameField: 'topic' | 'topicName' = 'topicName',
): TopicChange {
  const { metadata, cluster } = services.messaging;
  const name = values.topic(nameField);
  if (nameField === 'topicName') requireKnownFields(values, fieldNames(TOPIC_FIELDS));
  requireAcceptedValues(values, TOPIC_FIELDS);
  const attributes = attributeChanges(values, TOPIC_ATTRIBUTES);
  const old = metadata.topic(name) ?? metadata.clusterTopic(name)?.topic;
  const type = attributes.has(TYPE) ? typeOf(attributes.get(TYPE)!) : (old?.type ?? 'MIXED');
  const queues = values.integer('writeQueueNums');
  if (queues < 1 || queues > TOPIC_QUEUES_MAX)
    throw unsupportedValue(
      'writeQueueNums',
      queues,
      `use 1 to ${TOPIC_QUEUES_MAX}; to stop sends, set perm to 4`,
    );
  const minReadQueues = values.between('readQueueNums', 0, TOPIC_QUEUES_MAX, queues);
  if (minReadQueues < queues)
    throw unsupportedValue(
      'readQueueNums',
      minReadQueues,
      `consumers would never receive the messages in the other write queues; use at least writeQueueNums (-r ${queues})`,
    );
  const permission = permissionIn(values);
  const before = optionsOf(cluster.table, 'options/topic', name);
  const limits = limitsOf(cluster.table, name);
  return {
    config: {
      ...checkTopic({ name, type, queues, permission }, { queues, permission }),
      ...(minReadQueues > queues ? { minReadQueues } : {}),
    },
    options: {
      order: values.boolean('order', before.order),
      liteExpirationMinutes:
        integerAttribute(
          attributes,
          LITE_EXPIRATION,
          topicOptions.attributes.liteExpirationMinutes,
        ) ?? before.liteExpirationMinutes,
    },
    limits: attributes.has(RESERVE_TIME)
      ? limitsFor(limits, attributes.get(RESERVE_TIME)!)
      : limits,
  };
}

/** Creates or updates the topic. Its queues are created at this broker group only. */
export async function applyTopicChange(
  services: RemotingServices,
  caller: Caller,
  change: TopicChange,
): Promise<void> {
  await services.quotas.admitCreation(caller, 'topic', change.config.name);
  await putTopic(services, change, { here: true, user: shareUserOf(caller) });
}

/** The topic as RocketMQ's `TopicConfig`. */
export function topicConfig(
  { messaging: { metadata, cluster } }: RemotingServices,
  { name, type, queues, permission }: TopicConfig,
): object {
  const hours = reserveHours(limitsOf(cluster.table, name));
  const { order, liteExpirationMinutes: minutes } = optionsOf(cluster.table, 'options/topic', name);
  return {
    topicName: name,
    readQueueNums: metadata.readQueues(name),
    writeQueueNums: queues,
    perm: permission,
    topicFilterType: 'SINGLE_TAG',
    topicSysFlag: 0,
    order,
    attributes: {
      // The Dashboard hides topics of type MIXED.
      [TYPE]: type === 'MIXED' ? 'UNSPECIFIED' : type,
      ...(hours === 0 ? {} : { [RESERVE_TIME]: String(hours) }),
      ...(minutes === topicOptions.defaults.liteExpirationMinutes
        ? {}
        : { [LITE_EXPIRATION]: String(minutes) }),
    },
  };
}

/** @throws MqError BAD_REQUEST if `perm` has other bits than read and write */
export function permissionIn(values: Values): number {
  const permission = values.integer('perm');
  if (permission === (permission & READ_WRITE)) return permission;
  throw unsupportedValue(
    'perm',
    permission,
    'a topic cannot be a template or have the priority bit; use 6 (read and write), 4 (read), 2 (write) or 0',
  );
}

function typeOf(text: string | null): TopicType {
  const type = text === null || text === 'UNSPECIFIED' ? 'MIXED' : parseTopicType(text);
  if (type === null) throw unsupportedValue(TYPE, text, `use one of ${topicTypes.join(', ')}`);
  return type;
}

function reserveHours({ retentionMs }: TopicLimits): number {
  return Math.ceil(retentionMs / HOUR_MS);
}

/** @param text in hours, or `unlimited`; -1, 0 and null select the broker's `retentionMs` */
function limitsFor(old: TopicLimits, text: string | null): TopicLimits {
  const requested = new Values({
    [RESERVE_TIME]: text === 'unlimited' ? `${UNLIMITED_RETENTION_MS}` : text,
  });
  const hours = Math.max(0, requested.between(RESERVE_TIME, -1, Number.MAX_SAFE_INTEGER, -1));
  // Tools write back what they read, which was rounded.
  if (hours === reserveHours(old)) return old;
  return { ...old, retentionMs: Math.min(hours * HOUR_MS, UNLIMITED_RETENTION_MS) };
}
