import { MqError } from '@raftmq/base';
import { type AdminClient } from '@raftmq/client';
import {
  DEFAULT_DELAY_LEVELS,
  parseDelayLevels,
  responseCode,
  retryTopic,
  storedTag,
} from '@raftmq/protocol';
import { requireAll } from '../verify/verifier.js';
import { leftBehind, queuesOf, type Catalog, type IsWanted } from './catalog.js';
import { type RemotingBroker, type Queue } from './remoting-broker.js';

export const LEVELS_TOPIC = 'SCHEDULE_TOPIC_XXXX';
/** Every timer of release 5 passes through this queue, and a distant one again every two days. */
export const TIMERS = { topic: 'rmq_sys_wheel_timer', queueId: 0 };
export const DELAYED = 'delayed messages, retries or leases that are not due yet';
/** A broker may have had more delay levels than it has now. */
const REMOVED_LEVELS_MAX = 16;
const HALVES = { topic: 'RMQ_SYS_TRANS_HALF_TOPIC', queueId: 0 };
const HALVES_GROUP = 'CID_RMQ_SYS_TRANS';
const REVIVE_TOPIC_PREFIX = 'rmq_sys_REVIVE_LOG_';
const REVIVE_GROUP = 'CID_RMQ_SYS_REVIVE_GROUP';
/** The tag of a lease (a POP checkpoint) in the revive topic. The other messages acknowledge one. */
const LEASE_TAG = 'ck';
const REVIVE_READ_MAX = 512;

/** The optional RocksDB stores of RocketMQ 5, which this command cannot read, with their settings. */
export const UNREADABLE_STORES = {
  pop: {
    key: 'popConsumerKVServiceInit',
    what: 'the unacknowledged messages of POP and gRPC consumers',
    remedy:
      'set popConsumerKVServiceEnable=false there, stop the consumers, run "mqadmin exportPopRecord"',
  },
  timers: {
    key: 'timerRocksDBEnable',
    what: 'delayed messages and leases',
    remedy: 'wait until the last one is due',
  },
  transactions: {
    key: 'transRocksDBEnable',
    what: 'open transactions',
    remedy: 'wait until all are decided',
  },
} as const;

/**
 * Describes the {@link UNREADABLE_STORES} that a broker uses, one sentence each.
 * @param drained the stores that the operator has declared empty
 */
export async function unreadableAt(
  broker: RemotingBroker,
  drained: readonly string[],
): Promise<string[]> {
  const config = await broker.config();
  return Object.entries(UNREADABLE_STORES)
    .filter(([store, { key }]) => config.get(key) === 'true' && !drained.includes(store))
    .map(
      ([store, { key, what, remedy }]) =>
        `${broker.name} keeps ${what} in RocksDB (${key}), where they cannot be counted: ${remedy}, then add --drained ${store}`,
    );
}

/**
 * Describes the acknowledged messages that are in no queue of an application, one sentence per kind:
 * those that will still be delivered, and those in topics that are never copied.
 *
 * @param admin is used only if the old cluster is RaftMQ, which has no topic of half messages
 */
export async function unfinishedAt(
  broker: RemotingBroker,
  catalog: Catalog,
  isWanted: IsWanted,
  admin: AdminClient,
): Promise<{ pending: string[]; uncopied: string[] }> {
  const figures = await runtimeFigures(broker);
  const isRaftMq = figures.version === 'RaftMQ';
  let delayed = figures.count('timerCongestNum') + figures.count('timerOffsetBehind');
  for (const { fromOffset, maxOffset } of isRaftMq
    ? []
    : await levelQueues(broker, catalog, figures))
    delayed += maxOffset - fromOffset;
  const needed = [
    'dispatchBehindBytes',
    ...(catalog.allTopics.has(TIMERS.topic) ? ['timerCongestNum'] : []),
  ];
  const unknown = needed.filter((name) => !isRaftMq && !figures.names.includes(name));
  // A lease moves from the timers to the revive topic and on to a retry topic, so read in that order.
  const expired = await expiredLeases(broker, catalog);
  const { popRetries, sentences } = await otherTopics(broker, catalog, isWanted);
  const counts = {
    [DELAYED]: delayed,
    'unresolved transactions': isRaftMq
      ? await openTransactions(admin, broker.name, isWanted)
      : await backlogOf(broker, HALVES_GROUP, HALVES),
    'expired POP leases that it has not processed yet': expired,
    'retries of POP or version 5 consumers, which have to be consumed there': popRetries,
    'bytes of messages that are in no queue yet': figures.count('dispatchBehindBytes'),
  };
  const pending = Object.entries(counts).flatMap(([what, count]) =>
    count > 0 ? `${broker.name} has ${count} ${what}` : [],
  );
  for (const name of unknown)
    pending.push(
      `${broker.name} does not report ${name}, so it may hold messages that are in no queue`,
    );
  return { pending, uncopied: sentences };
}

/** What a broker reports about its state. */
export interface RuntimeFigures {
  /** Such as `4.9.7`, or `RaftMQ`. */
  readonly version: string;
  readonly names: readonly string[];
  /**
   * A broker omits the figures of the features that it lacks or has not used; those are 0.
   * @throws MqError UNSUPPORTED if the figure is no number
   */
  count(name: string): number;
}

export async function runtimeFigures(broker: RemotingBroker): Promise<RuntimeFigures> {
  const { table } = await broker.query('GET_BROKER_RUNTIME_INFO');
  return {
    version: (table['brokerVersionDesc'] ?? 'unknown').replace(/^V(?=\d)/, '').replaceAll('_', '.'),
    names: Object.keys(table),
    count(name) {
      const value = parseInt(table[name] ?? '0');
      if (!Number.isNaN(value)) return Math.max(0, value);
      throw new MqError(
        'UNSUPPORTED',
        `${broker.name} reports ${name} as "${table[name]}", so its unfinished messages are unknown`,
      );
    },
  };
}

/**
 * The undelivered ranges of the delay levels' queues. Their topic declares 18 queues whatever the levels
 * are, and early releases do not declare it at all.
 */
export async function levelQueues(
  broker: RemotingBroker,
  { allTopics }: Catalog,
  figures: RuntimeFigures,
): Promise<{ queueId: number; fromOffset: number; maxOffset: number }[]> {
  const known = Math.max(
    delayLevelsMs(await broker.config()).length,
    queuesOf(allTopics.get(LEVELS_TOPIC)),
    ...figures.names.map((name) =>
      Number(/^scheduleMessageOffset_(\d{1,4})$/.exec(name)?.[1] ?? 0),
    ),
  );
  const queues = [];
  for (let queueId = 0; queueId < known + REMOVED_LEVELS_MAX; queueId++) {
    const fromOffset = figures.count(`scheduleMessageOffset_${queueId + 1}`);
    const maxOffset = await broker.offset('GET_MAX_OFFSET', { topic: LEVELS_TOPIC, queueId });
    if (fromOffset < maxOffset) queues.push({ queueId, fromOffset, maxOffset });
  }
  return queues;
}

/** Whether a consumer of the group is connected directly. Consumers behind a proxy are not seen. */
export async function hasMembers(broker: RemotingBroker, consumerGroup: string): Promise<boolean> {
  const { code, body } = await broker.call(
    'GET_CONSUMER_CONNECTION_LIST',
    { consumerGroup },
    { accepted: [responseCode.CONSUMER_NOT_ONLINE] },
  );
  return code === responseCode.SUCCESS && body.includes('"clientAddr"');
}

/**
 * Looks into the topics that are not copied. The retry topics of POP consumers
 * (`%RETRY%group_topic`, `%RETRY%group+topic`) are among them, and only their backlog matters.
 */
async function otherTopics(
  broker: RemotingBroker,
  { allTopics, otherTopics, topics, groups }: Catalog,
  isWanted: IsWanted,
): Promise<{ popRetries: number; sentences: string[] }> {
  let popRetries = 0;
  const sentences: string[] = [];
  for (const [topic, reason] of otherTopics) {
    if (!isWanted(topic, 'topic')) continue;
    const popped = (group: string): string => topic.slice(retryTopic(group).length + 1);
    const poppers = [...groups.keys()].filter(
      (group) =>
        ['_', '+'].some((separator) => topic.startsWith(retryTopic(group) + separator)) &&
        topics.has(popped(group)),
    );
    const popper = poppers.find(
      (group) => isWanted(group, 'group') && isWanted(popped(group), 'topic'),
    );
    if (popper === undefined && poppers.length > 0) continue;
    let count = 0;
    for (let queueId = 0; queueId < queuesOf(allTopics.get(topic)); queueId++) {
      const queue = { topic, queueId };
      if (popper !== undefined) popRetries += await backlogOf(broker, popper, queue);
      else count += await countFrom(broker, queue, await broker.offset('GET_MIN_OFFSET', queue));
    }
    if (count > 0)
      sentences.push(leftBehind(`${count} messages of ${topic} at ${broker.name}`, topic, reason));
  }
  return { popRetries, sentences };
}

/** A lower bound, which is 0 only if there are none. */
async function expiredLeases(broker: RemotingBroker, { allTopics }: Catalog): Promise<number> {
  const topic = REVIVE_TOPIC_PREFIX + broker.cluster;
  for (let queueId = 0; queueId < queuesOf(allTopics.get(topic)); queueId++) {
    const queue = { topic, queueId };
    const endOffset = await broker.offset('GET_MAX_OFFSET', queue);
    if (endOffset === 0) continue;
    // This group commits the offset of the last lease that it has processed.
    let offset = ((await broker.committedOffset(REVIVE_GROUP, queue)) ?? -1) + 1;
    while (offset < endOffset) {
      const { records, nextOffset } = await broker.read(queue, offset, REVIVE_READ_MAX);
      const count = records.filter((record) => storedTag(record) === LEASE_TAG).length;
      if (count > 0) return count;
      if (nextOffset <= offset) return endOffset - offset;
      offset = nextOffset;
    }
  }
  return 0;
}

async function openTransactions(
  admin: AdminClient,
  name: string,
  isWanted: IsWanted,
): Promise<number> {
  const groups = await admin.copies.describe();
  requireAll(groups, 'the old cluster');
  return groups
    .flatMap(({ brokerGroup, topics }) => (brokerGroup === name ? topics : []))
    .reduce(
      (total, one) => total + (isWanted(one.topic.name, 'topic') ? one.openTransactions : 0),
      0,
    );
}

async function backlogOf(broker: RemotingBroker, group: string, queue: Queue): Promise<number> {
  return countFrom(broker, queue, (await broker.committedOffset(group, queue)) ?? 0);
}

async function countFrom(broker: RemotingBroker, queue: Queue, offset: number): Promise<number> {
  return Math.max(0, (await broker.offset('GET_MAX_OFFSET', queue)) - offset);
}

/** The delay of each level at a broker with these settings. */
export function delayLevelsMs(config: ReadonlyMap<string, string>): readonly number[] {
  return parseDelayLevels(config.get('messageDelayLevel') ?? DEFAULT_DELAY_LEVELS);
}
