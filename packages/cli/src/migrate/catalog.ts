import { checkGroupName, checkTopicName, groupOfGroupTopic } from '@raftmq/protocol';
import { type RemotingBroker } from './remoting-broker.js';

export interface TopicEntry {
  readonly topicName: string;
  readonly readQueueNums: number;
  readonly writeQueueNums: number;
  readonly attributes?: Readonly<Record<string, string>>;
}

export interface GroupEntry {
  readonly groupName: string;
  readonly retryMaxTimes: number;
}

/** The topics and consumer groups of a broker, by name. */
export interface Catalog {
  /** Includes system topics. */
  readonly allTopics: ReadonlyMap<string, TopicEntry>;
  /** User topics, and the retry and dead-letter topics of user groups. */
  readonly topics: ReadonlyMap<string, TopicEntry>;
  readonly groups: ReadonlyMap<string, GroupEntry>;
}

/** System names of RocketMQ and its proxy, in addition to those that RaftMQ reserves. */
const SYSTEM_NAME = /^(RMQ_SYS_|rmq_sys_|(CID_)?DefaultHeartBeatSyncerTopic$|SCHEDULE_CONSUMER$)/;
const RESERVED_LENGTH_MAX = 64;

export async function readCatalog(broker: RemotingBroker): Promise<Catalog> {
  // Topics first: the group of a retry topic is known then.
  const { topicConfigTable } = await broker.json<{ topicConfigTable: Record<string, TopicEntry> }>(
    'GET_ALL_TOPIC_CONFIG',
  );
  const { subscriptionGroupTable } = await broker.json<{
    subscriptionGroupTable: Record<string, GroupEntry>;
  }>('GET_ALL_SUBSCRIPTIONGROUP_CONFIG');
  const groups = new Map(
    Object.entries(subscriptionGroupTable).filter(([name]) => isUserDefined(name, checkGroupName)),
  );
  const ofBroker = [broker.name, broker.cluster, `${broker.cluster}_REPLY_TOPIC`];
  const all = Object.entries(topicConfigTable);
  const topics = all.filter(([name]) => {
    const group = groupOfGroupTopic(name);
    return group === null
      ? isUserDefined(name, checkTopicName) && !ofBroker.includes(name)
      : groups.has(group);
  });
  return { allTopics: new Map(all), topics: new Map(topics), groups };
}

/** Queues that may have messages; 0 without the topic. */
export function queuesOf(topic: TopicEntry | undefined): number {
  return Math.max(topic?.readQueueNums ?? 0, topic?.writeQueueNums ?? 0);
}

export function typeOf({ attributes }: TopicEntry): string {
  return attributes?.['message.type'] ?? 'UNSPECIFIED';
}

/** Whether a name is not reserved. An invalid name counts as a user's, so that it is reported. */
function isUserDefined(name: string, check: (name: string) => void): boolean {
  try {
    // No reserved name has this character.
    check(name.slice(0, RESERVED_LENGTH_MAX).replace(/[^\w%-]/g, '|'));
    return !SYSTEM_NAME.test(name);
  } catch {
    return false;
  }
}
