import { errorText } from '@raftmq/base';
import { checkGroupName, checkTopicName, groupOfGroupTopic, TOOLS_GROUP } from '@raftmq/protocol';
import { type RemotingBroker } from './remoting-broker.js';
import { type GroupEntry, type TopicEntry } from './responses.js';

/** The topics and consumer groups of a broker, by name. */
export interface Catalog {
  readonly allTopics: ReadonlyMap<string, TopicEntry>;
  /** The topics of applications, and the retry and dead-letter topics of `groups`. */
  readonly topics: ReadonlyMap<string, TopicEntry>;
  /** The topics that are not copied, but may hold messages of applications, each with the reason. */
  readonly otherTopics: ReadonlyMap<string, string>;
  /** The consumer groups that RocketMQ has not created for itself. */
  readonly groups: ReadonlyMap<string, GroupEntry>;
}

/** Returns false for a topic or a consumer group that stays behind. */
export type IsWanted = (name: string, kind: 'topic' | 'group') => boolean;

/** Topics in which RocketMQ keeps its own state. `unfinished.ts` checks the state that matters. */
const STATE_TOPIC = new RegExp(
  `^(${[
    'SCHEDULE_TOPIC_XXXX',
    'RMQ_SYS_(ROCKSDB_)?TRANS_(OP_)?HALF_TOPIC',
    'rmq_sys_(wheel_timer|REVIVE_LOG_.*|SYNC_BROKER_MEMBER_.*)',
    '(%RETRY%CID_)?DefaultHeartBeatSyncerTopic',
    'OFFSET_MOVED_EVENT',
    'CHECKPOINT_TOPIC',
  ].join('|')})$`,
);
/** Topics that every broker creates, and what their messages are. */
const BUILT_IN_TOPICS: ReadonlyMap<string, string> = new Map([
  ['TRANS_CHECK_MAX_TIME_TOPIC', 'they are transactions that were never decided'],
  ['RMQ_SYS_TRACE_TOPIC', 'they are message traces'],
  ...['TBW102', 'BenchmarkTest', 'SELF_TEST_TOPIC'].map(
    (name) => [name, 'the name is reserved'] as const,
  ),
]);
const BUILT_IN_GROUP = new RegExp(
  `^(${[
    '(TOOLS|FILTERSRV|SCHEDULE)_CONSUMER',
    'SELF_TEST_C_GROUP',
    'CID_ONS(-HTTP-PROXY|API_PULL|API_PERMISSION|API_OWNER)',
    'CID_RMQ_SYS_(TRANS|REVIVE_GROUP)',
    'CID_DefaultHeartBeatSyncerTopic',
  ].join('|')})$`,
);

export async function readCatalog(broker: RemotingBroker): Promise<Catalog> {
  // Topics first: the group of a retry topic is known then.
  const { topicConfigTable } = await broker.query('GET_ALL_TOPIC_CONFIG');
  const { subscriptionGroupTable } = await broker.query('GET_ALL_SUBSCRIPTIONGROUP_CONFIG');
  const groups = new Map(
    Object.entries(subscriptionGroupTable).filter(([name]) => !BUILT_IN_GROUP.test(name)),
  );
  const allTopics = new Map(Object.entries(topicConfigTable));
  const topics = new Map<string, TopicEntry>();
  const otherTopics = new Map<string, string>();
  for (const [name, entry] of allTopics) {
    if (STATE_TOPIC.test(name)) continue;
    const group = groupOfGroupTopic(name);
    if (BUILT_IN_TOPICS.has(name)) otherTopics.set(name, BUILT_IN_TOPICS.get(name)!);
    else if (isReservedTopic(name, broker))
      otherTopics.set(name, 'the topic belongs to the broker');
    else if (group !== null && !groups.has(group))
      otherTopics.set(name, 'its consumer group is deleted or reserved');
    else topics.set(name, entry);
  }
  return { allTopics, topics, otherTopics, groups };
}

/** Whether a broker creates the topic for itself. */
export function isReservedTopic(
  name: string,
  broker: Pick<RemotingBroker, 'name' | 'cluster'>,
): boolean {
  const ofBroker = [broker.name, broker.cluster, `${broker.cluster}_REPLY_TOPIC`];
  return STATE_TOPIC.test(name) || BUILT_IN_TOPICS.has(name) || ofBroker.includes(name);
}

/** Queues that may have messages; 0 without the topic. */
export function queuesOf(topic: TopicEntry | undefined): number {
  return Math.max(topic?.readQueueNums ?? 0, topic?.writeQueueNums ?? 0);
}

export function typeOf({ attributes }: TopicEntry): string {
  return attributes?.['message.type'] ?? 'UNSPECIFIED';
}

/** Whether only tools read as this group, so that its offsets do not matter. */
export function isToolGroup(name: string): boolean {
  return name === TOOLS_GROUP;
}

/** Returns why a consumer group cannot be copied, or null if it can. */
export function groupRefusal(name: string): string | null {
  return refusalOf(() => checkGroupName(name));
}

/** Returns why a topic of {@link Catalog.topics} cannot be copied, or null if it can. */
export function topicRefusal(entry: TopicEntry): string | null {
  const { topicName, attributes = {} } = entry;
  const type = typeOf(entry);
  if (!['UNSPECIFIED', 'NORMAL', 'FIFO', 'DELAY', 'TRANSACTION', 'MIXED'].includes(type))
    return `topics of type ${type} are not supported`;
  if (attributes['cleanup.policy'] === 'COMPACTION') return 'compacted topics are not supported';
  if (attributes['queue.type'] === 'BatchCQ') return 'the queue type BatchCQ is not supported';
  return refusalOf(() => checkTopicName(topicName));
}

/** The obstacle for something that stays in the old cluster. */
export function leftBehind(what: string, name: string, reason: string): string {
  return `${what} cannot be copied (${reason}): add --except ${name}`;
}

function refusalOf(check: () => void): string | null {
  try {
    check();
    return null;
  } catch (error) {
    return errorText(error);
  }
}
