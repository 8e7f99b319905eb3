import { type Authorizer, type GuardedRemotingHandler } from '@raftmq/auth';
import {
  isMqError,
  MqError,
  Slicer,
  type Clock,
  type Logger,
  type ShareUser,
  tryParseHostPort,
} from '@raftmq/base';
import {
  READ_WRITE,
  responseCode,
  failureResponse,
  fieldsResponse,
  followerBrokerId,
  joinedText,
  jsonMember,
  jsonResponse,
  longResponse,
  PARKED_TRANSACTIONS_TOPIC,
  requestCode,
  retryTopic,
  settingIn,
  settingsResponse,
  SUCCESS,
  TEMPLATE_QUEUES,
  topicNotFound,
  TEMPLATE_TOPIC,
  TRACE_TOPIC,
  unsupportedResponse,
  Values,
  WRITABLE,
  type GroupRoute,
  type TextPieces,
  remotingSdk,
} from '@raftmq/protocol';
import { type Frame, type FrameContent } from '@raftmq/rpc';
import { type AnnouncedQueues } from './announced-queues.js';
import { type BrokerChecks } from './broker-checks.js';
import { type ClientNetworks } from './client-networks.js';
import { type KvConfig } from './kv-config.js';
import { type NamesrvProbe } from './probe.js';
import { type Network, type RouteTable } from './route-table.js';
import { changeSetting, type NamesrvConfig } from './settings.js';

interface ApiParts {
  readonly table: RouteTable;
  readonly clock: Clock;
  readonly probe: NamesrvProbe;
  readonly config: NamesrvConfig;
  readonly kv: KvConfig;
  readonly checks: BrokerChecks;
  readonly authorizer: Pick<Authorizer, 'applyVerdict'>;
  readonly logger: Logger;
  readonly hint: () => string;
  readonly networkAt: (localPort: number) => Network;
  readonly clientNetworks: ClientNetworks;
  readonly announced: AnnouncedQueues;
}

/** The sender of a request. */
interface Client {
  readonly id: string;
  readonly rotatesNameServers: boolean;
  readonly network: Network;
}

/**
 * The namespace of `mqadmin updateOrderConf`. It maps a topic to the queues that producers use, for
 * example `broker-a:4;broker-b:4`.
 */
const ORDER_NAMESPACE = 'ORDER_TOPIC_CONFIG';
/** RocketMQ's name of `scanIntervalMs`. */
const SCAN_INTERVAL = 'scanNotActiveBrokerInterval';
/** Running brokers find a new NameServer within this time. */
const REGISTRATION_WAIT_MS = 10_000;
const NO_ENTRY: FrameContent = {
  code: responseCode.QUERY_NOT_FOUND,
  remark: 'no such entry on this NameServer; entries are lost when it restarts',
};

/** Handles the requests that remoting clients and `mqadmin` send to a NameServer. */
export function remotingApi(parts: ApiParts): GuardedRemotingHandler {
  const slicer = new Slicer(parts.clock);
  const startedAtMs = parts.clock.monotonicMs();
  return async (request, { id, peer, localPort }, caller, signal) => {
    try {
      if (request.code === requestCode.GET_ROUTEINFO_BY_TOPIC) requireBrokers(parts, startedAtMs);
      const verdict = await parts.checks.check(request, peer);
      if (verdict !== null) parts.authorizer.applyVerdict(caller, verdict);
      const network = parts.networkAt(localPort);
      if (parts.config.internalPort !== 0) parts.clientNetworks.note(peer, network);
      // Such a client may have its route from another NameServer, so its host stands for it.
      const rotatesNameServers = remotingSdk.rotatesNameServers(request);
      const host = rotatesNameServers ? tryParseHostPort(peer)?.host : null;
      const response = respond(
        parts,
        request,
        verdict?.isNormalUser === true ? verdict.userName : null,
        { id: host ?? id, rotatesNameServers, network },
      );
      if ('code' in response) return response;
      return await longResponse(slicer, response, () => {
        if (signal.aborted) throw new MqError('REQUEST_TIMEOUT', 'the client has disconnected');
      });
    } catch (error) {
      if (isMqError(error)) return failureResponse(error);
      throw error;
    }
  };
}

/**
 * Clients keep their route after an error. With a partial route, consumers would give up the queues
 * of the other broker groups until their next refresh, and Apache's proxy would drop a missing topic.
 */
function requireBrokers({ table, clock }: ApiParts, startedAtMs: number): void {
  if (clock.monotonicMs() - startedAtMs < REGISTRATION_WAIT_MS && !table.isComplete)
    throw new MqError(
      'HA_NOT_AVAILABLE',
      'this NameServer has just started, and not all broker groups have registered yet; try again',
    );
}

function respond(
  parts: ApiParts,
  request: Frame,
  user: ShareUser,
  client: Client,
): FrameContent | TextPieces {
  const { table, clock, probe, config, kv, logger, hint } = parts;
  const fields = new Values(request.fields);
  switch (request.code) {
    case requestCode.GET_ROUTEINFO_BY_TOPIC:
      probe.topicQueries++;
      return routeResponse(parts, fields.text('topic'), client);
    case requestCode.GET_BROKER_CLUSTER_INFO:
      probe.clusterQueries++;
      return clusterResponse(table.cluster(clock.monotonicMs(), client.network));
    case requestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER:
      return topicList(table.topicNames(null));
    case requestCode.GET_TOPICS_BY_CLUSTER:
      return topicList(table.topicNames(fields.text('cluster')));
    case requestCode.GET_SYSTEM_TOPIC_LIST_FROM_NS: {
      const all = table.cluster(clock.monotonicMs());
      const names = new Set(all.flatMap(({ cluster, brokerGroup }) => [cluster, brokerGroup]));
      return jsonResponse({ topicList: [TRACE_TOPIC, PARKED_TRANSACTIONS_TOPIC, ...names] });
    }
    case requestCode.DELETE_TOPIC_IN_NAMESRV:
      // Tools delete the topic on the brokers first, and the next registration removes its route.
      return SUCCESS;
    case requestCode.PUT_KV_CONFIG:
      kv.set(fields.label('namespace'), fields.label('key'), fields.text('value'), user);
      return SUCCESS;
    case requestCode.DELETE_KV_CONFIG:
      kv.set(fields.text('namespace'), fields.text('key'), undefined, user);
      return SUCCESS;
    case requestCode.GET_KV_CONFIG: {
      const value = kv.namespace(fields.text('namespace'))?.get(fields.text('key'))?.value;
      return value === undefined ? NO_ENTRY : fieldsResponse({ value });
    }
    case requestCode.GET_KVLIST_BY_NAMESPACE: {
      const entries = kv.namespace(fields.text('namespace'));
      return entries === undefined
        ? NO_ENTRY
        : joinedText('{"table":{', entries, ([key, { value }]) => jsonMember(key, value), '}}');
    }
    case requestCode.WIPE_WRITE_PERM_OF_BROKER:
      return fieldsResponse({ wipeTopicCount: wipe(parts, fields.label('brokerName'), true) });
    case requestCode.ADD_WRITE_PERM_OF_BROKER:
      return fieldsResponse({ addTopicCount: wipe(parts, fields.label('brokerName'), false) });
    case requestCode.GET_NAMESRV_CONFIG:
      return settingsResponse({
        ...Object.fromEntries(Object.entries(config).filter(([name]) => !name.endsWith('File'))),
        listenPort: config.port,
        [SCAN_INTERVAL]: config.scanIntervalMs,
      });
    case requestCode.UPDATE_NAMESRV_CONFIG: {
      const { name, value } = settingIn(request.body);
      changeSetting(config, name === SCAN_INTERVAL ? 'scanIntervalMs' : name, value);
      logger.info({ setting: name, value }, 'setting changed until the next restart');
      return SUCCESS;
    }
    default:
      return unsupportedResponse(request.code, hint());
  }
}

/** Lists each name once. */
function topicList(names: Iterable<string>): TextPieces {
  const seen = new Set<string>();
  const once = (name: string): string | null => {
    if (seen.has(name)) return null;
    seen.add(name);
    return JSON.stringify(name);
  };
  return joinedText('{"topicList":[', names, once, ']}');
}

function wipe({ table, logger }: ApiParts, brokerGroup: string, isWiped: boolean): number {
  logger.info(
    { group: brokerGroup, isWritable: !isWiped },
    'write permission for remoting producers changed by an operator',
  );
  return table.setWiped(brokerGroup, isWiped);
}

/**
 * Some names have a route although no such topic exists: the template topic (the broker then
 * creates the topic, or explains how to); reply topics, whose messages are not stored; the name of
 * a broker group, to which `mqadmin clusterRT` sends; and a retry topic or the trace topic
 * before its first use, because a client that finds no route waits 30 s, or drops its traces.
 *
 * Tools find all broker groups of a cluster in the route of the cluster's name. That route is
 * therefore complete even if only some broker groups have such a topic.
 */
function routeOf(table: RouteTable, name: string, nowMs: number, network: Network): GroupRoute[] {
  const routes = table.topicRoute(name, nowMs, network);
  if (routes.length > 0 && !routes.some(({ cluster }) => cluster === name)) return routes;
  const all = table.cluster(nowMs, network);
  const isOneCluster = all.every(({ cluster }) => cluster === all[0]!.cluster);
  const isEverywhere =
    name === TEMPLATE_TOPIC ||
    (isOneCluster && (name === TRACE_TOPIC || name.startsWith(retryTopic(''))));
  const groups = all.filter(
    ({ cluster, brokerGroup }) =>
      isEverywhere || [brokerGroup, cluster, `${cluster}_REPLY_TOPIC`].includes(name),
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
  const lacking = groups.filter(
    ({ brokerGroup }) => !routes.some((route) => route.brokerGroup === brokerGroup),
  );
  // A send through one of these routes creates a topic, and stores a message in it.
  const isStored = name === TEMPLATE_TOPIC || name === TRACE_TOPIC;
  const readOnly = { ...topic, permission: READ_WRITE & ~WRITABLE };
  const shown = lacking.map((route) => ({
    ...route,
    topic: isStored && table.isDrained(route) ? readOnly : topic,
  }));
  return [...routes, ...shown];
}

function routeResponse(
  { table, clock, config, kv, announced }: ApiParts,
  name: string,
  { id, rotatesNameServers, network }: Client,
): FrameContent {
  const nowMs = clock.monotonicMs();
  const groups = routeOf(table, name, nowMs, network);
  const queues = groups.map((route) => ({
    brokerName: route.brokerGroup,
    perm: route.topic!.permission & ~(table.isWiped(route) ? WRITABLE : 0),
    readQueueNums: route.topic!.readQueues,
    topicSysFlag: 0,
    writeQueueNums: route.topic!.writeQueues,
  }));
  // A witness does not register, so two replicas that are no pair count too.
  const failsOver = groups
    .filter(({ replicas }) => replicas.filter(({ pairRole }) => !pairRole).length > 1)
    .map(({ brokerGroup }) => brokerGroup);
  const growths = rotatesNameServers ? groups.map((route) => table.lastGrowth(route)) : [];
  return jsonResponse({
    brokerDatas: groups.map(brokerData),
    filterServerTable: {},
    orderTopicConf: config.orderMessageEnable
      ? kv.namespace(ORDER_NAMESPACE)?.get(name)?.value
      : undefined,
    queueDatas: announced.announce(id, name, queues, failsOver, nowMs, growths),
  });
}

function clusterResponse(groups: readonly GroupRoute[]): FrameContent {
  const clusters = new Map<string, string[]>();
  for (const { cluster, brokerGroup } of groups)
    clusters.set(cluster, [...(clusters.get(cluster) ?? []), brokerGroup]);
  return jsonResponse({
    brokerAddrTable: Object.fromEntries(
      groups.map((route) => [route.brokerGroup, brokerData(route)]),
    ),
    clusterAddrTable: Object.fromEntries(clusters),
  });
}

/**
 * Broker id 0 (the master) is the leader, or during an election another replica, which forwards
 * requests. A pair whose master is down has no id 0, as in RocketMQ: producers then avoid it, and
 * consumers read from the slave.
 */
function brokerData(route: GroupRoute): object {
  const { cluster, brokerGroup, leaderId, replicas, floatingAddress } = route;
  const addresses = replicas
    .filter(({ nodeId, pairRole }) => pairRole !== 'master' || nodeId === leaderId)
    // Replicas behind a load balancer share an address.
    .filter(
      (one, i, all) => all.findIndex((at) => at.remotingAddress === one.remotingAddress) === i,
    )
    .map(({ nodeId, remotingAddress, pairRole }, i) => {
      const isSlave = pairRole === 'slave';
      return [
        i === 0 && !isSlave && !floatingAddress ? 0 : followerBrokerId(nodeId, isSlave),
        remotingAddress,
      ] as const;
    });
  return {
    // Consumers send heartbeats to every replica, so a new holder of the address knows their groups.
    brokerAddrs: {
      ...(floatingAddress && { 0: floatingAddress }),
      ...Object.fromEntries(addresses),
    },
    brokerName: brokerGroup,
    cluster,
    enableActingMaster: false,
  };
}
