import { isIP, isIPv4, isIPv6 } from 'node:net';
import { type HostPort } from '@raftmq/base';
import {
  acceptedMessageTypes,
  addressScheme,
  grpcSdk,
  queuePermission,
  type Endpoints,
  type Resource,
  type RouteQueue,
} from '@raftmq/protocol';
import { READABLE, WRITABLE, type ReplicaAddress } from '../../messaging.js';
import { withEnvelope, type ApiCall } from '../../cluster/forwarding/api-call.js';
import { type GroupReplicas, type TopicGroup } from '../../cluster/nameservers/group-directory.js';
import { routeAddressOf } from '../../config/node-settings.js';
import { type ApiServices } from '../common/services.js';

/** Clients send to, and receive from, brokers with this id only. */
const MASTER_ID = 0;
/** Queue id of an assignment that stands for all queues of a broker. */
const ALL_QUEUES = -1;

/** A broker as clients see it. */
export interface ShownBroker {
  readonly name: string;
  readonly endpoints: Endpoints;
}

/** How a client needs several IP addresses: as a list, with the scheme before it, or one by one. */
type AddressForm = 'list' | 'scheme-in-host' | 'separate';

/** Whether the client's own connection uses TLS. */
function usesTls({ hops, envelope, context }: ApiCall): boolean {
  return hops > 0 ? envelope.usesTls : context.isSecure === true;
}

/** The call to forward, so that {@link addressFormOf} has the same result at the leader. */
export function withTlsUse(call: ApiCall): ApiCall {
  return usesTls(call) ? withEnvelope(call, { usesTls: true }) : call;
}

export function addressFormOf(call: ApiCall): AddressForm {
  if (grpcSdk.needsSchemeInHost(call)) return 'scheme-in-host';
  return grpcSdk.verifiesJoinedAddresses(call) && usesTls(call) ? 'separate' : 'list';
}

/**
 * The brokers that represent a broker group in a route. Any replica serves any queue, so all are
 * listed, with the leader first to save a hop:
 *
 * - IP addresses of one family: one broker with several addresses.
 * - Host names, mixed families or the form `separate`: one broker per replica, because the scheme
 *   DOMAIN_NAME allows only one address. The leader's has the broker group's name, the others
 *   `<group>@<id>`.
 *
 * Replicas that advertise the same address (a load balancer) are listed once. Every broker has id
 * 0, because clients send and receive only at id 0.
 *
 * The Node.js SDK joins a broker's addresses with commas into one gRPC target, which grpc-js
 * mistakes for a host name. With the scheme before the first host, grpc-js reads a list and fails
 * over between the addresses.
 */
export function groupBrokers(group: GroupReplicas, form: AddressForm): readonly ShownBroker[] {
  const replicas = leaderFirst(group);
  const schemeInHost = form === 'scheme-in-host';
  const families = [
    { isOwn: isIPv4, scheme: addressScheme.IPV4, prefix: 'ipv4' },
    { isOwn: isIPv6, scheme: addressScheme.IPV6, prefix: 'ipv6' },
  ] as const;
  for (const { isOwn, scheme, prefix } of families) {
    if (form === 'separate' || !replicas.every(({ host }) => isOwn(host))) continue;
    const endpoints = { scheme, addresses: addresses(replicas, schemeInHost ? prefix : null) };
    return [{ name: group.group, endpoints }];
  }
  return replicas.map((replica, i) => ({
    name: i === 0 ? group.group : `${group.group}@${replica.nodeId}`,
    endpoints: {
      scheme:
        families.find(({ isOwn }) => isOwn(replica.host))?.scheme ?? addressScheme.DOMAIN_NAME,
      addresses: addresses([replica], schemeInHost && isIPv6(replica.host) ? 'ipv6' : null),
    },
  }));
}

/**
 * Whether this client's routes name every broker of the cluster for each broker group, so that no
 * broker group's failure leaves one without a reachable address (ADR 0098). The client then has a
 * single connection, and its broker places its messages and relays its other calls.
 */
export function usesAnyBroker(services: ApiServices, call: ApiCall): boolean {
  if (call.hops > 0 || !grpcSdk.stallsOnUnreachableBroker(call)) return false;
  const { messaging, settings, ownGroup, directory } = services;
  if (messaging.metadata.memberGroups().length < 2) return false;
  const shared = routeAddressOf(settings.routeAddress, 'gRPC', ownGroup);
  return fitsOneList(shared === null ? directory.ownReplicas : [shared]);
}

/** The broker groups of a topic, each at the addresses through which this client should use it. */
export async function shownGroups(
  services: ApiServices,
  call: ApiCall,
  endpoints: readonly HostPort[],
  groups: readonly TopicGroup[],
): Promise<readonly TopicGroup[]> {
  const shown = await reachableFrom(services, endpoints, groups);
  if (!grpcSdk.stallsOnUnreachableBroker(call)) return shown;
  const rest = await reachableFrom(services, endpoints, services.directory.groupsBesides(groups));
  const replicas = joinedReplicas([...shown, ...rest]);
  if (shown.length + rest.length < 2 || !fitsOneList(replicas)) return shown;
  return shown.map((group) => ({ ...group, leaderId: null, replicas }));
}

/**
 * Omits the broker groups that accept no connections, or that consumers have yet to find, unless that
 * is all of them. The Java SDK does not start while a broker of its route is down.
 */
export async function usableGroups(
  { directory, liveness }: ApiServices,
  groups: readonly TopicGroup[],
): Promise<readonly TopicGroup[]> {
  if (groups.length < 2) return groups;
  const reached = await Promise.all(groups.map(({ group }) => liveness.isReachable(group)));
  const up = reached.includes(true) ? groups.filter((_, i) => reached[i]) : groups;
  const found = up.filter(({ group }) => directory.unassignedForMs(group) === 0);
  return found.some(({ topic }) => topic.permission & WRITABLE) ? found : up;
}

/**
 * Like {@link shownGroups}, for an assignment. A broker group that is down stays in it, and gets the
 * addresses of the others, which forward its polls. A consumer that cannot connect backs off, and would
 * notice the return up to two minutes late.
 */
export async function assignedGroups(
  services: ApiServices,
  call: ApiCall,
  endpoints: readonly HostPort[],
  routed: readonly TopicGroup[],
): Promise<readonly TopicGroup[]> {
  const { directory, liveness } = services;
  const all = [...routed, ...directory.absentFrom(routed[0]!.topic.name, routed)];
  directory.noteAssignment();
  if (all.length < 2) return shownGroups(services, call, endpoints, routed);
  const isSteady = await Promise.all(all.map(({ group }) => liveness.isSteady(group)));
  const steady = all.filter((_, i) => isSteady[i]);
  if (steady.length === 0) return shownGroups(services, call, endpoints, routed);
  const shown = await shownGroups(services, call, endpoints, steady);
  const replicas = joinedReplicas(shown);
  // The Node.js SDK takes the new addresses of a broker only if its name changes too.
  const forwarded = all
    .filter((_, i) => !isSteady[i])
    .map((one) => ({ ...one, group: `${one.group}@forwarded`, leaderId: null, replicas }));
  return [...shown, ...forwarded];
}

/**
 * Brokers place message groups, so the broker to which an SDK pins one need not be its owner. Such an
 * SDK therefore writes through the addresses of all broker groups, and reads at each group's own.
 */
export function withSharedWrites(
  call: ApiCall,
  groups: readonly TopicGroup[],
): readonly TopicGroup[] {
  if (groups.length < 2 || !grpcSdk.pinsMessageGroups(call)) return groups;
  const isPinned = groups.every(({ topic }) => topic.type === 'FIFO');
  const replicas = joinedReplicas(groups);
  if (!isPinned || addressFormOf(call) === 'separate' || !fitsOneList(replicas)) return groups;
  return groups.flatMap((group) => {
    const only = (bit: number): TopicGroup[] =>
      group.topic.permission & bit
        ? [{ ...group, topic: { ...group.topic, permission: bit } }]
        : [];
    const writes = only(WRITABLE).map((one) => ({
      ...one,
      readQueues: one.topic.queues,
      leaderId: null,
      // An SDK that tries the addresses in order spreads its sends as before.
      replicas: [...leaderFirst(group), ...replicas],
    }));
    return writes.length === 0 ? group : [...only(READABLE), ...writes];
  });
}

/** The replicas of several broker groups, in the same order at every broker. */
function joinedReplicas(groups: readonly GroupReplicas[]): readonly ReplicaAddress[] {
  return groups
    .toSorted((a, b) => (a.group < b.group ? -1 : 1))
    .flatMap(({ replicas }) => replicas);
}

/** Whether one broker of a route can have all these addresses. */
function fitsOneList(replicas: readonly HostPort[]): boolean {
  return [isIPv4, isIPv6].some((isOwn) => replicas.every(({ host }) => isOwn(host)));
}

/**
 * The broker groups at the addresses that a client can reach, judging by those that it was
 * configured with (ADR 0083).
 */
async function reachableFrom<G extends GroupReplicas>(
  services: ApiServices,
  endpoints: readonly HostPort[],
  groups: readonly G[],
): Promise<readonly G[]> {
  const { settings, addresses, directory, messaging, ownGroup } = services;
  if (routeAddressOf(settings.routeAddress, 'gRPC', ownGroup) !== null)
    return atRouteAddress(groups, settings.routeAddress);
  const network = addresses.networkOf(endpoints);
  // Among several broker groups, an unknown address may lead to any of them.
  const isAlone =
    messaging.metadata.brokerGroups().every(({ name }) => name === ownGroup) &&
    groups.every(({ group }) => group === ownGroup);
  const isRepeated = network === 'unknown' && isAlone;
  // An SDK sends its endpoints to any broker group of a route.
  if (network === 'internal' || (!isRepeated && (await directory.namesInternalAddress(endpoints))))
    return groups.map((group) => withoutLostNames(services, directory.atInternalAddresses(group)));
  if (!isRepeated) {
    const named = groups.map((group) => withoutLostNames(services, group));
    return directory.atFloatingAddresses(named, endpoints);
  }
  const replicas = endpoints.map((address, nodeId) => ({ nodeId, ...address }));
  return groups.map((group) => ({ ...group, leaderId: null, replicas }));
}

/**
 * Each host name is a broker of its own, and the Java SDK does not start while a broker of its route
 * is down. The NameServers already omit the stopped replicas of the other broker groups.
 */
function withoutLostNames<G extends GroupReplicas>(
  { ownGroup, isConnected }: ApiServices,
  group: G,
): G {
  if (group.group !== ownGroup || group.replicas.every(({ host }) => isIP(host) !== 0))
    return group;
  const replicas = group.replicas.filter(({ nodeId }) => isConnected(nodeId));
  return replicas.length === 0 ? group : { ...group, replicas };
}

/** Replaces each broker group's replicas with its `routeAddress`, which must have an item for gRPC. */
export function atRouteAddress<G extends GroupReplicas>(
  groups: readonly G[],
  routeAddress: readonly string[],
): readonly G[] {
  return groups.map((group) => ({
    ...group,
    replicas: [{ nodeId: MASTER_ID, ...routeAddressOf(routeAddress, 'gRPC', group.group)! }],
  }));
}

/** The broker group of a broker name from a route, with or without a suffix that starts with `@`. */
export function groupOfBrokerName(name: string): string {
  const at = name.indexOf('@');
  return at < 0 ? name : name.slice(0, at);
}

function addresses(
  replicas: readonly ReplicaAddress[],
  nodeScheme: 'ipv4' | 'ipv6' | null,
): { host: string; port: number }[] {
  return replicas.map((replica, i) => {
    const host = nodeScheme === 'ipv6' ? `[${replica.host}]` : replica.host;
    return {
      host: nodeScheme !== null && i === 0 ? `${nodeScheme}:${host}` : host,
      port: replica.port,
    };
  });
}

/** Each address once. */
function leaderFirst(group: GroupReplicas): readonly ReplicaAddress[] {
  const leader = group.replicas.find((replica) => replica.nodeId === group.leaderId);
  const all = leader === undefined ? group.replicas : [leader, ...group.replicas];
  return all.filter(
    ({ host, port }, i) => all.findIndex((one) => one.host === host && one.port === port) === i,
  );
}

/** All queues of a topic for QueryRoute; the topic is the client's own spelling. */
export function routeQueues(
  topic: Resource,
  groups: readonly TopicGroup[],
  form: AddressForm,
): readonly RouteQueue[] {
  const queues: RouteQueue[] = [];
  for (const group of groups) {
    const acceptMessageTypes = acceptedMessageTypes(group.topic.type);
    for (const broker of groupBrokers(group, form)) {
      for (let queueId = 0; queueId < group.readQueues; queueId++) {
        queues.push(shownQueue(topic, group, broker, queueId, acceptMessageTypes));
      }
    }
  }
  return queues;
}

/**
 * The queues that every member of a consumer group polls. Which message goes to whom is decided at
 * the poll, so all members get the same list: one entry per broker, or with an ordered group one
 * per queue.
 */
export function assignedQueues(
  topic: Resource,
  groups: readonly TopicGroup[],
  ordered: boolean,
  form: AddressForm,
): readonly RouteQueue[] {
  const queues: RouteQueue[] = [];
  for (const group of groups) {
    if ((group.topic.permission & READABLE) === 0) continue;
    for (const broker of groupBrokers(group, form)) {
      const fromId = ordered ? 0 : ALL_QUEUES;
      const endId = ordered ? group.readQueues : ALL_QUEUES + 1;
      for (let queueId = fromId; queueId < endId; queueId++) {
        queues.push(shownQueue(topic, group, broker, queueId, []));
      }
    }
  }
  return queues;
}

function shownQueue(
  topic: Resource,
  group: TopicGroup,
  broker: ShownBroker,
  queueId: number,
  acceptMessageTypes: readonly number[],
): RouteQueue {
  const { queues, permission } = group.topic;
  return {
    topic,
    queueId,
    // A queue that is being removed is read-only.
    permission: wirePermission(queueId < queues ? permission : permission & READABLE),
    brokerName: broker.name,
    brokerId: MASTER_ID,
    endpoints: broker.endpoints,
    acceptMessageTypes,
  };
}

function wirePermission(bits: number): number {
  const readable = (bits & READABLE) !== 0;
  const writable = (bits & WRITABLE) !== 0;
  if (readable && writable) return queuePermission.READ_WRITE;
  if (readable) return queuePermission.READ;
  return writable ? queuePermission.WRITE : queuePermission.NONE;
}
