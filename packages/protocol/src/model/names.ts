import { type ErrorCode, MqError } from '@raftmq/base';
import { nameLimits } from './limits.js';
import { type Resource } from './message.js';

/** Topic of a group's retried messages: `%RETRY%group`. */
const RETRY_TOPIC_PREFIX = '%RETRY%';
/** Topic of a group's dead letters: `%DLQ%group`. */
const DLQ_TOPIC_PREFIX = '%DLQ%';
/** The topic for transactional messages that stayed undecided after the last transaction check. */
export const PARKED_TRANSACTIONS_TOPIC = 'TRANS_CHECK_MAX_TIME_TOPIC';
/** The topic to which remoting clients send message traces. */
export const TRACE_TOPIC = 'RMQ_SYS_TRACE_TOPIC';

/** A remoting producer uses the route of this name for a topic that does not exist yet. */
export const TEMPLATE_TOPIC = 'TBW102';

/** The `retentionMs` of a topic whose messages never expire. */
export const UNLIMITED_RETENTION_MS = Number.MAX_SAFE_INTEGER;
const MIRROR_GROUP_PREFIX = 'raftmq-mirror-';
const SYSTEM_TOPIC_PREFIX = 'rmq_sys_';
const SYSTEM_GROUP_PREFIX = 'CID_RMQ_SYS_';
const LIGHT_QUEUE_PREFIX = '%LMQ%';

const systemTopics: ReadonlySet<string> = new Set([
  TEMPLATE_TOPIC,
  'SCHEDULE_TOPIC_XXXX',
  'BenchmarkTest',
  'RMQ_SYS_TRANS_HALF_TOPIC',
  TRACE_TOPIC,
  'RMQ_SYS_TRANS_OP_HALF_TOPIC',
  PARKED_TRANSACTIONS_TOPIC,
  'SELF_TEST_TOPIC',
  'OFFSET_MOVED_EVENT',
  'CHECKPOINT_TOPIC',
]);

const systemGroups: ReadonlySet<string> = new Set([
  'DEFAULT_CONSUMER',
  'TOOLS_CONSUMER',
  'FILTERSRV_CONSUMER',
  'SELF_TEST_C_GROUP',
  'CID_ONS-HTTP-PROXY',
  'CID_ONSAPI_PULL',
  'CID_ONSAPI_PERMISSION',
  'CID_ONSAPI_OWNER',
  'CID_RMQ_SYS_TRANS',
]);

const NAME = /^[%|a-zA-Z0-9_-]+$/;
const NAMESPACE = /^[a-zA-Z0-9_-]+$/;
/** The names that passed their checks last, because consecutive calls usually repeat them. */
const lastValid = { topic: 'topic', group: 'group' };

/**
 * Checks a topic name: ASCII letters, digits, `%`, `|`, `_` and `-`, at most 127 of them, and no system topic.
 * `__proto__` and `constructor` are legal by this rule, so names must only ever index Maps.
 *
 * @throws MqError ILLEGAL_TOPIC
 */
export function checkTopicName(name: string): void {
  if (name === lastValid.topic) return;
  checkName(name, 'topic', nameLimits.topicLengthMax, 'ILLEGAL_TOPIC');
  if (isSystemTopic(name))
    throw new MqError(
      'ILLEGAL_TOPIC',
      `topic "${name}" is reserved for the system; choose another name`,
    );
  if (name.startsWith(LIGHT_QUEUE_PREFIX))
    throw new MqError(
      'ILLEGAL_TOPIC',
      `topic "${name}" needs light message queues (LMQ, MQTT), which RaftMQ does not have; use a topic of type LITE with a gRPC client`,
    );
  lastValid.topic = name;
}

/**
 * Checks a consumer group name: as a topic, at most 120 characters, and no system group.
 *
 * @throws MqError ILLEGAL_CONSUMER_GROUP
 */
export function checkGroupName(name: string): void {
  if (name === lastValid.group) return;
  checkName(name, 'consumer group', nameLimits.groupLengthMax, 'ILLEGAL_CONSUMER_GROUP');
  if (systemGroups.has(name)) throw reservedGroup(name);
  lastValid.group = name;
}

function reservedGroup(name: string): MqError {
  return new MqError(
    'ILLEGAL_CONSUMER_GROUP',
    `consumer group "${name}" is reserved for the system; choose another name`,
  );
}

function checkName(name: string, what: string, lengthMax: number, code: ErrorCode): void {
  if (name.length > lengthMax)
    throw new MqError(
      code,
      `the ${what} name has ${name.length} characters; at most ${lengthMax} are allowed`,
    );
  if (!NAME.test(name)) {
    const shown =
      name.trim() === ''
        ? 'is blank'
        : `${JSON.stringify(name)} has a character that is not allowed`;
    throw new MqError(
      code,
      `the ${what} name ${shown}; use letters, digits, "%", "|", "_" and "-"`,
    );
  }
}

/** Whether the name has only the characters of a topic name. It may be a reserved one. */
export function isWellFormedName(name: string): boolean {
  return NAME.test(name);
}

/** Whether the broker keeps this topic for itself. */
export function isSystemTopic(name: string): boolean {
  return systemTopics.has(name) || name.startsWith(SYSTEM_TOPIC_PREFIX);
}

/** Whether this is a dead-letter or retry topic. Such topics accept messages of any type. */
export function isGroupTopic(name: string): boolean {
  return name.startsWith(DLQ_TOPIC_PREFIX) || name.startsWith(RETRY_TOPIC_PREFIX);
}

/** The full name of the group that owns a dead-letter or retry topic; null for other topics. */
export function groupOfGroupTopic(name: string): string | null {
  const prefix = groupTopicPrefix(name);
  return prefix === '' || name.length === prefix.length ? null : name.slice(prefix.length);
}

/** The full name of the group that owns a retry topic; null for other topics. */
export function groupOfRetryTopic(name: string): string | null {
  return name.startsWith(RETRY_TOPIC_PREFIX) ? groupOfGroupTopic(name) : null;
}

/** The consumer group whose offsets show how far a mirror has copied. */
export function mirrorGroup(mirror: string): string {
  return MIRROR_GROUP_PREFIX + mirror;
}

/** Whether a consumer group belongs to a mirror, which copies messages without consuming them. */
export function isMirrorGroup(group: string): boolean {
  return group.startsWith(MIRROR_GROUP_PREFIX);
}

/** The retry topic of a group's remoting consumers: `%RETRY%group`. */
export function retryTopic(group: string): string {
  return RETRY_TOPIC_PREFIX + group;
}

/**
 * Whether a group means its own POP retry topic, `%RETRY%group_topic`, by this name. With
 * server-side rebalancing, the Java client subscribes to it by itself, and never unsubscribes in PULL
 * mode. It is always empty, because POP retries stay in their queue. For any other group, the same
 * name is the retry topic of the group `group_topic`.
 */
export function isPopRetryTopic(group: string, topic: string): boolean {
  return topic.startsWith(RETRY_TOPIC_PREFIX) && topic.startsWith(`${retryTopic(group)}_`);
}

/** The dead-letter topic of a group, both as full names: `%DLQ%group` or `%DLQ%namespace%group`. */
export function deadLetterTopic(group: string): string {
  return DLQ_TOPIC_PREFIX + group;
}

/**
 * The full name of a topic: `namespace%name`, after the prefix of a dead-letter or retry topic. A
 * response must echo the client's own {@link Resource}, not this name.
 *
 * @param headerNamespace the value of `x-mq-namespace`, used if the resource has no namespace
 * @throws MqError ILLEGAL_TOPIC if the name, the namespace or their combination is invalid
 */
export function resolveTopic(resource: Resource, headerNamespace = ''): string {
  checkTopicName(resource.name);
  const full = fullName(resource, headerNamespace, 'ILLEGAL_TOPIC');
  if (full.length > nameLimits.topicLengthMax) {
    throw new MqError(
      'ILLEGAL_TOPIC',
      `the topic name has ${full.length} characters with its namespace; at most ${nameLimits.topicLengthMax} are allowed`,
    );
  }
  return full;
}

/**
 * The full name of a consumer group, as {@link resolveTopic}.
 *
 * @throws MqError ILLEGAL_CONSUMER_GROUP
 */
export function resolveGroup(resource: Resource, headerNamespace = ''): string {
  checkGroupName(resource.name);
  // RocketMQ reserves this prefix in gRPC only.
  if (resource.name.startsWith(SYSTEM_GROUP_PREFIX)) throw reservedGroup(resource.name);
  const full = fullName(resource, headerNamespace, 'ILLEGAL_CONSUMER_GROUP');
  if (full.length > nameLimits.groupLengthMax) {
    throw new MqError(
      'ILLEGAL_CONSUMER_GROUP',
      `the consumer group name has ${full.length} characters with its namespace; at most ${nameLimits.groupLengthMax} are allowed`,
    );
  }
  return full;
}

function fullName(resource: Resource, headerNamespace: string, code: ErrorCode): string {
  const namespace = resource.namespace === '' ? headerNamespace : resource.namespace;
  if (namespace === '') return resource.name;
  if (!NAMESPACE.test(namespace)) {
    throw new MqError(
      code,
      `the namespace ${JSON.stringify(namespace)} has a character that is not allowed; use letters, digits, "_" and "-"`,
    );
  }
  return nameInNamespace(resource.name, namespace);
}

/** Adds a namespace to a name, without checking either. */
export function nameInNamespace(name: string, namespace: string): string {
  const prefix = groupTopicPrefix(name);
  const rest = name.slice(prefix.length);
  // A client that already writes full names means the same topic.
  return rest.startsWith(`${namespace}%`) ? name : `${prefix}${namespace}%${rest}`;
}

/** Splits a full name back: `a%b` is name `b` in namespace `a`, `%DLQ%a%b` is `%DLQ%b` in `a`. */
export function splitFullName(full: string): Resource {
  const prefix = groupTopicPrefix(full);
  const percent = full.indexOf('%', prefix.length);
  if (percent <= prefix.length) return { namespace: '', name: full };
  return { namespace: full.slice(prefix.length, percent), name: prefix + full.slice(percent + 1) };
}

function groupTopicPrefix(name: string): string {
  if (name.startsWith(DLQ_TOPIC_PREFIX)) return DLQ_TOPIC_PREFIX;
  return name.startsWith(RETRY_TOPIC_PREFIX) ? RETRY_TOPIC_PREFIX : '';
}

/**
 * The UTF-8 length of a string, or -1 if it contains a control character (U+0000 to U+001F, U+007F
 * to U+009F) or a lone surrogate. Does not allocate: it runs on every string of every message.
 */
export function measureText(text: string): number {
  let size = text.length;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 0x7f) {
      if (unit < 0x20) return -1;
    } else if (unit < 0x800) {
      if (unit < 0xa0) return -1;
      size += 1;
    } else if (unit < 0xd800 || unit > 0xdfff) {
      size += 2;
    } else {
      const low = text.charCodeAt(i + 1);
      if (unit > 0xdbff || !(low >= 0xdc00 && low <= 0xdfff)) return -1;
      i++;
      size += 2;
    }
  }
  return size;
}

/** Whether a text is empty or nothing but white space. */
export function isBlank(text: string): boolean {
  const first = text.charCodeAt(0);
  // Most texts start with a visible ASCII character; trim() would make a copy of the others only.
  return !(first > 0x20 && first < 0x7f) && text.trim() === '';
}

/** The error for a topic without a route. The official clients match the start of this text. */
export function topicNotFound(topic: string): MqError {
  return new MqError(
    'TOPIC_NOT_FOUND',
    `CODE: 17  DESC: No topic route info in name server for the topic: ${topic}; create it with: raftmq topic create ${topic}`,
  );
}

/** The error for operators about a missing topic. Clients need {@link topicNotFound}. */
export function noTopic(name: string): MqError {
  return new MqError('TOPIC_NOT_FOUND', `there is no topic ${name}; "raftmq topic list" shows all`);
}

/** The error for operators about a missing consumer group. */
export function noGroup(name: string): MqError {
  return new MqError(
    'CONSUMER_GROUP_NOT_FOUND',
    `there is no consumer group ${name}; "raftmq group list" shows all`,
  );
}
