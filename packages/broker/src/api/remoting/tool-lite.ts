/*
 * The requests of `mqadmin` for lite topics.
 *
 * RocketMQ numbers the messages of each lite topic from 0. RaftMQ uses the offsets of the parent's
 * queue, so these handlers count messages to give RocketMQ's numbers.
 */

import { setImmediate } from 'node:timers/promises';
import { onGroup, onTopic } from '@raftmq/auth';
import { MqError, runYielding } from '@raftmq/base';
import { jsonResponse, noGroup, SUCCESS } from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { countLiteMessages, type LiteCount } from '../../leader/lite/lite-counts.js';
import { toolOptionsOf } from '../../leader/metadata/tool-options.js';
import { requireLiteTopic } from '../../leader/query/lite-topic-list.js';
import { type LiteTopicRow } from '../../state/lite/lite-rows.js';
import { type GroupRow } from '../../state/tables/tables.js';
import { type Call, type Methods, type RemotingServices } from './call.js';

const MINUTE_MS = 60_000;
/** The most lite topics in a response. */
const LISTED_MAX = 10_000;
/** The longest list of lite topics by lag. Each row reads a message. */
const TOP_MAX = 1_000;

export const liteMethods: Methods = {
  GET_BROKER_LITE_INFO: { atLeader: brokerInfo },
  GET_PARENT_TOPIC_INFO: {
    atLeader(services, call) {
      const topic = requireLiteTopic(services.tables, call.fields.text('topic'));
      const { lite } = services.tables;
      return jsonResponse({
        topic,
        ttl: idleMinutes(services, topic),
        groups: listedGroupsOf(services, call, topic),
        lmqNum: lite.stats().topics,
        liteTopicCount: lite.count(topic),
      });
    },
  },
  GET_LITE_TOPIC_INFO: { atLeader: topicInfo },
  GET_LITE_CLIENT_INFO: { atLeader: clientInfo },
  GET_LITE_GROUP_INFO: { atLeader: groupInfo },
  TRIGGER_LITE_DISPATCH: {
    atLeader(services, call) {
      services.messaging.wakePolls(namedGroup(services, call).config.name);
      return SUCCESS;
    },
  },
};

function idleMinutes({ messaging }: RemotingServices, topic: string): number {
  return Math.round(messaging.lite.idleMs(topic) / MINUTE_MS);
}

function namedGroup({ tables }: RemotingServices, { fields }: Call): GroupRow {
  const group = tables.groups.get(fields.text('group'));
  if (group === undefined) throw noGroup(fields.text('group'));
  return group;
}

function parentTopics({ tables }: RemotingServices): string[] {
  return [...tables.topics].flatMap(([name, { config }]) => (config.type === 'LITE' ? [name] : []));
}

/** The groups that have read the topic, subscribe to its lite topics, or are bound to it. */
function groupsOf({ tables, messaging }: RemotingServices, topic: string): string[] {
  const subscribed = Array.from(tables.lite.clientsOf(topic), ({ group }) => group);
  const bound = [...tables.groups.keys()].filter(
    (name) => toolOptionsOf(messaging.cluster.table, 'group', name).liteBindTopic === topic,
  );
  return [...new Set([...messaging.metadata.readersOf(topic), ...subscribed, ...bound])].sort();
}

function listedGroupsOf(services: RemotingServices, { caller }: Call, topic: string): string[] {
  return groupsOf(services, topic).filter((name) => caller.may(onGroup(name, 'Get', 'List')));
}

function brokerInfo(services: RemotingServices, call: Call): FrameContent {
  const { tables, settings } = services;
  const parents = parentTopics(services);
  const listed = parents.filter((name) => call.caller.may(onTopic(name, 'Get', 'List')));
  const clients = parents.flatMap((name) => [...tables.lite.clientsOf(name)]);
  // The other figures are sizes of RocketMQ's internal tables, which the tool then shows as 0.
  return jsonResponse({
    storeType: 'RaftMQ',
    maxLmqNum: Math.min(settings.maxLiteTopics, 2 ** 31 - 1),
    currentLmqNum: tables.lite.stats().topics,
    liteSubscriptionCount: clients.reduce((total, { ids }) => total + ids.size, 0),
    topicMeta: Object.fromEntries(listed.map((name) => [name, idleMinutes(services, name)])),
    groupMeta: Object.fromEntries(
      listed.map((name) => [name, listedGroupsOf(services, call, name)]),
    ),
  });
}

/** @throws MqError REQUEST_TIMEOUT; TOO_MANY_REQUESTS while `maxQueries` queries run */
function count(
  { stored, messaging, clock }: RemotingServices,
  { signal, deadlineMs }: Call,
  starts: Iterable<readonly [LiteTopicRow, number] | null>,
): Promise<LiteCount[]> {
  return stored.guarded(() =>
    runYielding(countLiteMessages(messaging.queues, starts), async () => {
      await setImmediate();
      if (signal.aborted || clock.wallMs() >= deadlineMs)
        throw new MqError('REQUEST_TIMEOUT', 'too many messages to count; name one lite topic');
    }),
  );
}

async function topicInfo(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { tables } = services;
  const parentTopic = requireLiteTopic(tables, call.fields.text('parentTopic'));
  const liteTopic = call.fields.text('liteTopic');
  const lite = tables.lite.byName(parentTopic, liteTopic);
  const maxOffset = lite?.messages ?? 0;
  const [kept] = await count(services, call, lite === undefined ? [] : [[lite, 0]]);
  const subscribers = (lite?.subscribers ?? []).map(({ clientId, group }) => ({ clientId, group }));
  for (const group of groupsOf(services, parentTopic))
    if (tables.groups.get(group)?.config.liteWildcard === true)
      subscribers.push({ clientId: '*', group });
  return jsonResponse({
    parentTopic,
    liteTopic,
    subscriber: subscribers.filter(({ group }) => call.caller.may(onGroup(group, 'Get', 'List'))),
    topicOffset: {
      minOffset: Math.max(0, maxOffset - (kept?.messages ?? 0)),
      maxOffset,
      lastUpdateTimestamp: maxOffset === 0 ? 0 : lite!.lastMs,
    },
    shardingToBroker: maxOffset > 0,
  });
}

function clientInfo(services: RemotingServices, call: Call): FrameContent {
  const { tables, messaging, clock } = services;
  const parentTopic = requireLiteTopic(tables, call.fields.text('parentTopic'));
  const group = namedGroup(services, call).config.name;
  const clientId = call.fields.label('clientId');
  const ids = tables.lite.client(parentTopic, group, clientId)?.ids;
  const countMax = Math.min(call.fields.between('maxCount', 0, 2 ** 31, LISTED_MAX), LISTED_MAX);
  const silentMs = ids === undefined ? null : messaging.lite.silentMs(clientId);
  return jsonResponse({
    parentTopic,
    group,
    clientId,
    liteTopicCount: ids?.size ?? -1,
    liteTopicSet:
      ids &&
      [...ids]
        .slice(0, countMax)
        .map((id) => `%LMQ%$${parentTopic}$${tables.lite.byId(parentTopic, id)!.name}`),
    lastAccessTime: silentMs === null ? -1 : Math.round(clock.wallMs() - silentMs),
  });
}

/** The request names no topic, because RocketMQ binds a group to one. */
function parentOf(services: RemotingServices, { caller }: Call, group: string): string {
  const topics = parentTopics(services).filter((name) => groupsOf(services, name).includes(group));
  if (topics.length !== 1)
    throw new MqError(
      'BAD_REQUEST',
      `group ${group} reads ${topics.length} topics of type LITE, and this request needs exactly one; use "raftmq topic lite"`,
    );
  caller.require(onTopic(topics[0]!, 'Sub', 'Get'));
  return topics[0]!;
}

async function groupInfo(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { tables, stored } = services;
  const { config, deliveries } = namedGroup(services, call);
  const [group, liteTopic] = [config.name, call.fields.text('liteTopic', '')];
  const parentTopic = parentOf(services, call, group);
  const named = tables.lite.byName(parentTopic, liteTopic);
  const startOf = (lite: LiteTopicRow): readonly [LiteTopicRow, number] | null => {
    const { committedOffset, open } = deliveries.progress(parentTopic, lite.id);
    const isRead =
      config.liteWildcard === true ||
      committedOffset + open > 0 ||
      lite.subscribers.some((one) => one.group === group);
    return isRead ? [lite, committedOffset] : null;
  };
  function* starts(): Iterable<readonly [LiteTopicRow, number] | null> {
    if (liteTopic === '') for (const lite of tables.lite.topicsOf(parentTopic)) yield startOf(lite);
    else if (named !== undefined) yield startOf(named);
  }
  const lags = (await count(services, call, starts())).filter(({ messages }) => messages > 0);
  const totalLagCount = lags.reduce((total, { messages }) => total + messages, 0);
  const topK = Math.max(1, Math.min(call.fields.integer('topK', 1), TOP_MAX));
  const top = async (among: readonly LiteCount[]): Promise<LagInfo[]> => {
    const infos: LagInfo[] = [];
    for (const { lite, messages, firstOffset } of among) {
      const sinceMs = await stored.storedAtMs(parentTopic, lite.queueId, firstOffset);
      infos.push({
        liteTopic: lite.name,
        lagCount: messages,
        earliestUnconsumedTimestamp: sinceMs,
      });
    }
    return infos;
  };
  const lagTimestampTopK = await top(oldest(lags, topK));
  const lagCountTopK = await top(lags.sort((a, b) => b.messages - a.messages).slice(0, topK));
  return jsonResponse({
    group,
    parentTopic,
    liteTopic,
    totalLagCount,
    earliestUnconsumedTimestamp: lagTimestampTopK[0]?.earliestUnconsumedTimestamp ?? -1,
    ...(liteTopic === '' && { lagCountTopK, lagTimestampTopK }),
    ...(named !== undefined &&
      startOf(named) !== null && {
        liteTopicOffsetWrapper: {
          brokerOffset: named.messages,
          consumerOffset: Math.max(0, named.messages - totalLagCount),
        },
      }),
  });
}

interface LagInfo {
  readonly liteTopic: string;
  readonly lagCount: number;
  readonly earliestUnconsumedTimestamp: number;
}

/** The counts whose first message was stored earliest, which is the order of the log. */
function oldest(lags: readonly LiteCount[], countMax: number): LiteCount[] {
  return lags.toSorted((a, b) => a.firstPosition - b.firstPosition).slice(0, countMax);
}
