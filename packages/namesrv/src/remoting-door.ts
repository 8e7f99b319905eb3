import { isMqError, type Clock } from '@raftmq/base';
import {
  failureAnswer,
  jsonAnswer,
  PARKED_TRANSACTIONS_TOPIC,
  requestCode,
  retryTopic,
  settingsAnswer,
  SUCCESS,
  TEMPLATE_QUEUES,
  topicNotFound,
  TRACE_TOPIC,
  unsupportedAnswer,
  Values,
  type GroupRoute,
} from '@raftmq/protocol';
import { type Frame, type FrameContent, type RemotingHandler } from '@raftmq/rpc';
import { type NamesrvProbe } from './probe.js';
import { type RouteTable } from './route-table.js';
import { type NamesrvConfig } from './settings.js';

interface DoorParts {
  readonly table: RouteTable;
  readonly clock: Clock;
  readonly probe: NamesrvProbe;
  readonly config: NamesrvConfig;
  readonly directions: () => string;
}

/** A producer sends along the route of this name when its own topic has none. */
const TEMPLATE_TOPIC = 'TBW102';
const READ_WRITE = 6;

/** What classic clients and tools ask a NameServer. */
export function remotingDoor(parts: DoorParts): RemotingHandler {
  return async (request) => {
    try {
      return answer(parts, request);
    } catch (error) {
      if (isMqError(error)) return failureAnswer(error);
      throw error;
    }
  };
}

function answer(
  { table, clock, probe, config, directions }: DoorParts,
  request: Frame,
): FrameContent {
  const fields = new Values(request.fields);
  switch (request.code) {
    case requestCode.GET_ROUTEINFO_BY_TOPIC:
      probe.topicQueries++;
      return routeAnswer(routeOf(table, fields.text('topic'), clock.monotonicMs()));
    case requestCode.GET_BROKER_CLUSTER_INFO:
      probe.clusterQueries++;
      return clusterAnswer(table.cluster(clock.monotonicMs()));
    case requestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER:
      return jsonAnswer({ topicList: table.topicNames(null) });
    case requestCode.GET_TOPICS_BY_CLUSTER:
      return jsonAnswer({ topicList: table.topicNames(fields.text('cluster')) });
    case requestCode.GET_SYSTEM_TOPIC_LIST_FROM_NS:
      return jsonAnswer({ topicList: [TRACE_TOPIC, PARKED_TRANSACTIONS_TOPIC] });
    case requestCode.DELETE_TOPIC_IN_NAMESRV:
      // Tools delete it at the brokers first, whose next registration takes it out of the routes.
      return SUCCESS;
    case requestCode.DELETE_KV_CONFIG:
      // None is kept. Tools delete that of a topic with it.
      return SUCCESS;
    case requestCode.GET_NAMESRV_CONFIG:
      return settingsAnswer({ ...config, listenPort: config.port });
    default:
      return unsupportedAnswer(request.code, directions());
  }
}

/**
 * Some names have a route without being a topic. The template: the broker then makes the topic, or says how to. Replies, which
 * are not stored. And a retry topic before its first use, as a client that finds no route asks again only after 30 s.
 */
function routeOf(table: RouteTable, name: string, nowMs: number): GroupRoute[] {
  const routes = table.topicRoute(name, nowMs);
  if (routes.length > 0) return routes;
  const all = table.cluster(nowMs);
  const isOneCluster = all.every(({ cluster }) => cluster === all[0]!.cluster);
  const isEverywhere = name === TEMPLATE_TOPIC || (isOneCluster && name.startsWith(retryTopic('')));
  const groups = all.filter(({ cluster }) => isEverywhere || name === `${cluster}_REPLY_TOPIC`);
  if (groups.length === 0) throw topicNotFound(name);
  const queues = name === TEMPLATE_TOPIC ? TEMPLATE_QUEUES : 1;
  const topic = {
    name,
    type: 'MIXED',
    readQueues: queues,
    writeQueues: queues,
    permission: READ_WRITE,
  };
  return groups.map((group) => ({ ...group, topic }));
}

function routeAnswer(groups: readonly GroupRoute[]): FrameContent {
  return jsonAnswer({
    brokerDatas: groups.map(brokerData),
    filterServerTable: {},
    queueDatas: groups.map(({ group, topic }) => ({
      brokerName: group,
      perm: topic!.permission,
      readQueueNums: topic!.readQueues,
      topicSysFlag: 0,
      writeQueueNums: topic!.writeQueues,
    })),
  });
}

function clusterAnswer(groups: readonly GroupRoute[]): FrameContent {
  const clusters = new Map<string, string[]>();
  for (const { cluster, group } of groups)
    clusters.set(cluster, [...(clusters.get(cluster) ?? []), group]);
  return jsonAnswer({
    brokerAddrTable: Object.fromEntries(groups.map((route) => [route.group, brokerData(route)])),
    clusterAddrTable: Object.fromEntries(clusters),
  });
}

/** The master, id 0, is the leader; during an election another replica, which passes requests on. Others have their id + 1. */
function brokerData({ cluster, group, replicas }: GroupRoute): object {
  const addresses = replicas.map(
    ({ nodeId, remotingAddress }, i) => [i === 0 ? 0 : nodeId + 1, remotingAddress] as const,
  );
  return {
    brokerAddrs: Object.fromEntries(addresses),
    brokerName: group,
    cluster,
    enableActingMaster: false,
  };
}
