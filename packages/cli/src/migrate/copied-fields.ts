/*
 * Which fields of RocketMQ's topics and consumer groups a migration copies.
 *
 * Invariant: a setting that differs from RocketMQ's default is copied, or is reported.
 */
import { consumeLimits, READ_WRITE } from '@raftmq/protocol';
import { type GroupEntry, type TopicEntry } from './responses.js';

const RETRIES_MAX = consumeLimits.groupAttemptsMax - 1;
const COPIED_GROUP_FIELDS = [
  ...['groupName', 'consumeEnable', 'consumeFromMinEnable', 'consumeBroadcastEnable'],
  ...['consumeMessageOrderly', 'groupRetryPolicy'],
];
const WILDCARD = 'lite.sub.wildcard';
const BIND_TOPIC = 'lite.bind.topic';

/** These fields name brokers of the old cluster, or configure what RaftMQ does not have. */
const GROUP_DEFAULTS = {
  brokerId: 0,
  whichBrokerWhenConsumeSlowly: 1,
  notifyConsumerIdsChangedEnable: true,
  groupSysFlag: 0,
  consumeTimeoutMinute: 15,
  subscriptionDataSet: [],
};
/** The copy must stay writable, and `order` needs the order configuration of the NameServers. */
const TOPIC_DEFAULTS = {
  perm: READ_WRITE,
  order: false,
  topicFilterType: 'SINGLE_TAG',
  topicSysFlag: 0,
};
/** Attributes that are copied, or that make a topic an obstacle. */
const HANDLED_TOPIC_ATTRIBUTES = ['message.type', 'cleanup.policy', 'queue.type'];

/** The body of the request that creates the consumer group in RaftMQ. */
export function copiedGroup(group: GroupEntry): object {
  const { retryMaxTimes, retryQueueNums = 0, attributes = {} } = group;
  return {
    ...Object.fromEntries(
      Object.entries(group).filter(([field]) => COPIED_GROUP_FIELDS.includes(field)),
    ),
    retryMaxTimes: Math.min(retryMaxTimes, RETRIES_MAX),
    ...(retryQueueNums > 0 ? { retryQueueNums } : {}),
    attributes: {
      ...(BIND_TOPIC in attributes ? { [BIND_TOPIC]: attributes[BIND_TOPIC] } : {}),
      // In RocketMQ any value turns it on.
      ...(WILDCARD in attributes ? { [WILDCARD]: 'true' } : {}),
    },
  };
}

/** The settings that {@link copiedGroup} leaves out or changes, as `name=value`. */
export function uncopiedOfGroup(group: GroupEntry): string[] {
  const { retryMaxTimes, retryQueueNums = 1 } = group;
  return [
    ...(retryMaxTimes > RETRIES_MAX ? [`retryMaxTimes=${retryMaxTimes}`] : []),
    ...(retryQueueNums < 1 ? [`retryQueueNums=${retryQueueNums}`] : []),
    ...uncopied(group, GROUP_DEFAULTS, [BIND_TOPIC, WILDCARD]),
  ];
}

/** The settings that the topic does not get in RaftMQ, as `name=value`. */
export function uncopiedOfTopic(topic: TopicEntry): string[] {
  // Every queue that may have messages becomes a write queue.
  const queues = { writeQueueNums: Math.max(topic.readQueueNums, topic.writeQueueNums) };
  const defaults = { ...TOPIC_DEFAULTS, ...queues, readQueueNums: queues.writeQueueNums };
  return uncopied(topic, defaults, HANDLED_TOPIC_ATTRIBUTES);
}

function uncopied(
  entry: GroupEntry | TopicEntry,
  defaults: Readonly<Record<string, unknown>>,
  handledAttributes: readonly string[],
): string[] {
  const textOf = (value: unknown): string =>
    typeof value === 'string' ? value : JSON.stringify(value);
  const fields = Object.entries(entry).filter(
    ([name, value]) =>
      name in defaults && value !== null && textOf(value) !== textOf(defaults[name]),
  );
  const attributes = Object.entries(entry.attributes ?? {}).filter(
    ([name]) => !handledAttributes.includes(name),
  );
  return [...fields, ...attributes].map(([name, value]) => `${name}=${textOf(value)}`);
}
