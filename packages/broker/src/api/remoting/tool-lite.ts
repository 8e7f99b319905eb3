/*
 * The requests of `mqadmin` for lite topics.
 *
 * RocketMQ numbers the messages of each lite topic from 0. RaftMQ uses the offsets of the parent's
 * queue, so these handlers count messages to give RocketMQ's numbers.
 */

import { onGroup, onTopic, shareUserOf } from '@raftmq/auth';
import { MqError, Slicer, type Steps, type WallMs } from '@raftmq/base';
import {
  joinedText,
  jsonMember,
  jsonResponse,
  noGroup,
  SUCCESS,
  type TextPieces,
} from '@raftmq/protocol';
import { type FrameContent } from '@raftmq/rpc';
import { countLiteMessages, type LiteCount } from '../../leader/lite/lite-counts.js';
import { optionsOf } from '../../leader/metadata/options.js';
import { requireLiteTopic } from '../../leader/query/lite-topic-list.js';
import { type LiteTopicRow } from '../../state/lite/lite-rows.js';
import { type GroupRow } from '../../state/tables/tables.js';
import { type Call, type Methods, type RemotingServices } from './call.js';
import { toolResponse } from './tool-response.js';

const MINUTE_MS = 60_000;
/** The most lite topics in a response. */
const LISTED_MAX = 10_000;
/** The longest list of lite topics by lag. Each row reads a message. */
const TOP_MAX = 1_000;

export const liteMethods: Methods = {
  GET_BROKER_LITE_INFO: { atLeader: brokerInfo },
  GET_PARENT_TOPIC_INFO: {
    async atLeader(services, call) {
      const topic = requireLiteTopic(services.tables, call.fields.text('topic'));
      const { lite } = services.tables;
      const groups = await listedGroupsOf(services, call, [topic]);
      return jsonResponse({
        topic,
        ttl: idleMinutes(services, topic),
        groups: groups.get(topic),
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
      services.messaging.polls.wakeGroup(namedGroup(services, call).config.name);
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
  const names: string[] = [];
  for (const { config } of tables.topics.values())
    if (config.type === 'LITE') names.push(config.name);
  return names;
}

/**
 * For each topic, the sorted groups that have read it, subscribe to its lite topics, or are bound
 * to it.
 */
function* groupsOf(
  { tables, messaging }: RemotingServices,
  topics: readonly string[],
  isWanted: (group: string) => boolean,
): Steps<Map<string, string[]>> {
  const found = new Map<string, Set<string>>();
  for (const topic of topics) {
    const groups = new Set<string>();
    found.set(topic, groups);
    for (const { group } of tables.lite.clientsOf(topic)) {
      if (isWanted(group)) groups.add(group);
      yield;
    }
    yield;
  }
  for (const [name, { deliveries }] of tables.groups) {
    yield;
    if (!isWanted(name)) continue;
    found.get(optionsOf(messaging.cluster.table, 'options/group', name).liteBindTopic)?.add(name);
    for (const [topic] of deliveries.topics()) found.get(topic)?.add(name);
  }
  const sorted = new Map<string, string[]>();
  for (const [topic, groups] of found) {
    sorted.set(topic, [...groups].sort());
    yield;
  }
  return sorted;
}

function listedGroupsOf(
  services: RemotingServices,
  { caller }: Call,
  topics: readonly string[],
): Promise<Map<string, string[]>> {
  const isListed = (name: string): boolean => caller.may(onGroup(name, 'Get', 'List'));
  return new Slicer(services.clock).run(groupsOf(services, topics, isListed));
}

async function brokerInfo(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { tables, settings, clock } = services;
  const listed: string[] = [];
  let liteSubscriptionCount = 0;
  await new Slicer(clock).each(parentTopics(services), (name) => {
    if (call.caller.may(onTopic(name, 'Get', 'List'))) listed.push(name);
    for (const { ids } of tables.lite.clientsOf(name)) liteSubscriptionCount += ids.size;
  });
  const groups = await listedGroupsOf(services, call, listed);
  // The other figures are sizes of RocketMQ's internal tables, which the tool then shows as 0.
  const figures = {
    storeType: 'RaftMQ',
    maxLmqNum: Math.min(settings.maxLiteTopics, 2 ** 31 - 1),
    currentLmqNum: tables.lite.stats().topics,
    liteSubscriptionCount,
  };
  const idleText = (name: string): string => jsonMember(name, idleMinutes(services, name));
  function* text(): TextPieces {
    yield JSON.stringify(figures).slice(0, -1);
    yield* joinedText(',"topicMeta":{', listed, idleText, '}');
    yield* joinedText(',"groupMeta":{', groups, (entry) => jsonMember(...entry), '}}');
  }
  return toolResponse(services, call, text());
}

/** @throws MqError REQUEST_TIMEOUT; TOO_MANY_REQUESTS while `maxQueries` queries run */
function count(
  { stored, messaging, clock }: RemotingServices,
  { signal, deadlineMs, caller }: Call,
  starts: Iterable<readonly [LiteTopicRow, number] | null>,
): Promise<LiteCount[]> {
  return stored.guarded(shareUserOf(caller), async () => {
    const steps = countLiteMessages(messaging.queues, starts);
    const slicer = new Slicer(clock);
    for (;;) {
      const step = steps.next();
      if (step.done === true) return step.value;
      if (!slicer.isDue) continue;
      await slicer.pause();
      if (signal.aborted || clock.wallMs() >= deadlineMs)
        throw new MqError('REQUEST_TIMEOUT', 'too many messages to count; name one lite topic');
    }
  });
}

async function topicInfo(services: RemotingServices, call: Call): Promise<FrameContent> {
  const { tables } = services;
  const parentTopic = requireLiteTopic(tables, call.fields.text('parentTopic'));
  const liteTopic = call.fields.text('liteTopic');
  const lite = tables.lite.byName(parentTopic, liteTopic);
  const maxOffset = lite?.messages ?? 0;
  const [kept] = await count(services, call, lite === undefined ? [] : [[lite, 0]]);
  const subscribers = (lite?.subscribers ?? []).map(({ clientId, group }) => ({ clientId, group }));
  for (const group of (await listedGroupsOf(services, call, [parentTopic])).get(parentTopic)!)
    if (tables.groups.get(group)?.config.liteWildcard === true)
      subscribers.push({ clientId: '*', group });
  const tail = JSON.stringify({
    topicOffset: {
      minOffset: Math.max(0, maxOffset - (kept?.messages ?? 0)),
      maxOffset,
      lastUpdateTimestamp:
        maxOffset === 0 ? 0 : services.messaging.clockCorrections.toWallMs(lite!.lastMs),
    },
    shardingToBroker: maxOffset > 0,
  });
  const text = joinedText(
    `${JSON.stringify({ parentTopic, liteTopic }).slice(0, -1)},"subscriber":[`,
    subscribers,
    (one) => (call.caller.may(onGroup(one.group, 'Get', 'List')) ? JSON.stringify(one) : null),
    `],${tail.slice(1)}`,
  );
  return toolResponse(services, call, text);
}

function clientInfo(services: RemotingServices, call: Call): FrameContent {
  const { tables, messaging, clock } = services;
  const parentTopic = requireLiteTopic(tables, call.fields.text('parentTopic'));
  const group = namedGroup(services, call).config.name;
  const clientId = call.fields.label('clientId');
  const ids = tables.lite.client(parentTopic, group, clientId)?.ids;
  const countMax = Math.min(call.fields.between('maxCount', 0, 2 ** 31, LISTED_MAX), LISTED_MAX);
  const silentMs = ids === undefined ? null : messaging.consumerTable.silentMs(clientId, group);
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
function* parentOf(services: RemotingServices, { caller }: Call, group: string): Steps<string> {
  const parents = parentTopics(services);
  const groups = yield* groupsOf(services, parents, (name) => name === group);
  const topics = parents.filter((name) => groups.get(name)!.length > 0);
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
  const group = config.name;
  const liteTopic = call.fields.text('liteTopic', '');
  const slicer = new Slicer(services.clock);
  const parentTopic = await slicer.run(parentOf(services, call, group));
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
  const lags = await count(services, call, starts());
  let totalLagCount = 0;
  await slicer.each(lags, ({ messages }) => (totalLagCount += messages));
  const topK = Math.max(1, Math.min(call.fields.integer('topK', 1), TOP_MAX));
  const top = async (order: Order): Promise<LagInfo[]> => {
    const among = await slicer.run(firstLags(lags, order, topK));
    const infos: LagInfo[] = [];
    for (const { lite, messages, firstOffset } of among) {
      if (slicer.isDue) await slicer.pause();
      const sinceMs = await stored.storedAtMs(parentTopic, lite.queueId, firstOffset);
      infos.push({
        liteTopic: lite.name,
        lagCount: messages,
        earliestUnconsumedTimestamp: sinceMs,
      });
    }
    return infos;
  };
  // The order of the log is the order of the store times.
  const lagTimestampTopK = await top((a, b) => a.firstPosition - b.firstPosition);
  const lagCountTopK = await top((a, b) => b.messages - a.messages);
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
  readonly earliestUnconsumedTimestamp: WallMs;
}

type Order = (a: LiteCount, b: LiteCount) => number;

/** The first counts in an order, among those that have messages. */
function* firstLags(
  lags: readonly LiteCount[],
  order: Order,
  countMax: number,
): Steps<LiteCount[]> {
  let first: LiteCount[] = [];
  for (let at = 0; at < lags.length; at += TOP_MAX) {
    const next = lags.slice(at, at + TOP_MAX).filter(({ messages }) => messages > 0);
    first = first.concat(next).sort(order).slice(0, countMax);
    yield;
  }
  return first;
}
