import { isMqError, type Clock, type Logger } from '@raftmq/base';
import {
  READ_WRITE,
  responseCode,
  failureResponse,
  fieldsResponse,
  jsonResponse,
  PARKED_TRANSACTIONS_TOPIC,
  requestCode,
  retryTopic,
  settingIn,
  settingsResponse,
  SUCCESS,
  TEMPLATE_QUEUES,
  topicNotFound,
  TRACE_TOPIC,
  unsupportedResponse,
  Values,
  WRITABLE,
  type GroupRoute,
} from '@raftmq/protocol';
import { type Frame, type FrameContent, type RemotingHandler } from '@raftmq/rpc';
import { type KvConfig } from './kv-config.js';
import { type NamesrvProbe } from './probe.js';
import { type RouteTable } from './route-table.js';
import { changeSetting, type NamesrvConfig } from './settings.js';

interface ApiParts {
  readonly table: RouteTable;
  readonly clock: Clock;
  readonly probe: NamesrvProbe;
  readonly config: NamesrvConfig;
  readonly kv: KvConfig;
  readonly logger: Logger;
  readonly hint: () => string;
}

/** A producer sends along the route of this name when its own topic has none. */
const TEMPLATE_TOPIC = 'TBW102';
/** The namespace of `mqadmin updateOrderConf`: by topic, the queues that producers use, as `broker-a:4;broker-b:4`. */
const ORDER_NAMESPACE = 'ORDER_TOPIC_CONFIG';
/** RocketMQ's name of `scanIntervalMs`. */
const SCAN_INTERVAL = 'scanNotActiveBrokerInterval';
const NO_ENTRY: FrameContent = {
  code: responseCode.QUERY_NOT_FOUND,
  remark: 'this NameServer has no such entry; it keeps them only while it runs',
};

/** What classic clients and tools ask a NameServer. */
export function remotingApi(parts: ApiParts): RemotingHandler {
  return async (request) => {
    try {
      return respond(parts, request);
    } catch (error) {
      if (isMqError(error)) return failureResponse(error);
      throw error;
    }
  };
}

function respond(parts: ApiParts, request: Frame): FrameContent {
  const { table, clock, probe, config, kv, logger, hint } = parts;
  const fields = new Values(request.fields);
  switch (request.code) {
    case requestCode.GET_ROUTEINFO_BY_TOPIC:
      probe.topicQueries++;
      return routeResponse(parts, fields.text('topic'));
    case requestCode.GET_BROKER_CLUSTER_INFO:
      probe.clusterQueries++;
      return clusterResponse(table.cluster(clock.monotonicMs()));
    case requestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER:
      return jsonResponse({ topicList: table.topicNames(null) });
    case requestCode.GET_TOPICS_BY_CLUSTER:
      return jsonResponse({ topicList: table.topicNames(fields.text('cluster')) });
    case requestCode.GET_SYSTEM_TOPIC_LIST_FROM_NS: {
      const groups = table.cluster(clock.monotonicMs()).map(({ group }) => group);
      return jsonResponse({ topicList: [TRACE_TOPIC, PARKED_TRANSACTIONS_TOPIC, ...groups] });
    }
    case requestCode.DELETE_TOPIC_IN_NAMESRV:
      // Tools delete it at the brokers first, whose next registration takes it out of the routes.
      return SUCCESS;
    case requestCode.PUT_KV_CONFIG:
      kv.set(fields.label('namespace'), fields.label('key'), fields.text('value'));
      return SUCCESS;
    case requestCode.DELETE_KV_CONFIG:
      kv.set(fields.text('namespace'), fields.text('key'), undefined);
      return SUCCESS;
    case requestCode.GET_KV_CONFIG: {
      const value = kv.namespace(fields.text('namespace'))?.get(fields.text('key'));
      return value === undefined ? NO_ENTRY : fieldsResponse({ value });
    }
    case requestCode.GET_KVLIST_BY_NAMESPACE: {
      const entries = kv.namespace(fields.text('namespace'));
      return entries === undefined
        ? NO_ENTRY
        : jsonResponse({ table: Object.fromEntries(entries) });
    }
    case requestCode.WIPE_WRITE_PERM_OF_BROKER:
      return fieldsResponse({ wipeTopicCount: wipe(parts, fields.label('brokerName'), true) });
    case requestCode.ADD_WRITE_PERM_OF_BROKER:
      return fieldsResponse({ addTopicCount: wipe(parts, fields.label('brokerName'), false) });
    case requestCode.GET_NAMESRV_CONFIG:
      return settingsResponse({
        ...config,
        listenPort: config.port,
        [SCAN_INTERVAL]: config.scanIntervalMs,
      });
    case requestCode.UPDATE_NAMESRV_CONFIG: {
      const { name, value } = settingIn(request.body);
      changeSetting(config, name === SCAN_INTERVAL ? 'scanIntervalMs' : name, value);
      logger.info({ setting: name, value }, 'a setting changed, until the next start');
      return SUCCESS;
    }
    default:
      return unsupportedResponse(request.code, hint());
  }
}

function wipe({ table, logger }: ApiParts, group: string, isWiped: boolean): number {
  logger.info({ group, isWritable: !isWiped }, 'routes for classic producers were changed by hand');
  return table.setWiped(group, isWiped);
}

/**
 * Some names have a route without being a topic. The template: the broker then makes the topic, or says how to. Replies, which
 * are not stored. The name of a broker group, which `mqadmin clusterRT` sends to.
 * And a retry topic before its first use, as a client that finds no route asks again only after 30 s.
 */
function routeOf(table: RouteTable, name: string, nowMs: number): GroupRoute[] {
  const routes = table.topicRoute(name, nowMs);
  if (routes.length > 0) return routes;
  const all = table.cluster(nowMs);
  const isOneCluster = all.every(({ cluster }) => cluster === all[0]!.cluster);
  const isEverywhere = name === TEMPLATE_TOPIC || (isOneCluster && name.startsWith(retryTopic('')));
  const groups = all.filter(
    ({ cluster, group }) => isEverywhere || name === group || name === `${cluster}_REPLY_TOPIC`,
  );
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

function routeResponse({ table, clock, config, kv }: ApiParts, name: string): FrameContent {
  const groups = routeOf(table, name, clock.monotonicMs());
  return jsonResponse({
    brokerDatas: groups.map(brokerData),
    filterServerTable: {},
    orderTopicConf: config.orderMessageEnable
      ? kv.namespace(ORDER_NAMESPACE)?.get(name)
      : undefined,
    queueDatas: groups.map((route) => ({
      brokerName: route.group,
      perm: route.topic!.permission & ~(table.isWiped(route) ? WRITABLE : 0),
      readQueueNums: route.topic!.readQueues,
      topicSysFlag: 0,
      writeQueueNums: route.topic!.writeQueues,
    })),
  });
}

function clusterResponse(groups: readonly GroupRoute[]): FrameContent {
  const clusters = new Map<string, string[]>();
  for (const { cluster, group } of groups)
    clusters.set(cluster, [...(clusters.get(cluster) ?? []), group]);
  return jsonResponse({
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
