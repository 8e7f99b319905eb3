import { BoundedMap } from '@raftmq/base';
import {
  internalAddressOf,
  isGroupTopic,
  type BrokerRegistration,
  type GroupRoute,
  type RegistrationAck,
  type RouteTopic,
} from '@raftmq/protocol';
import { validateRegistration, type RegistrationLimits } from './registration-check.js';

/** Which addresses of the brokers a caller gets (ADR 0083). */
export type Network = 'advertised' | 'internal';

/** Stands for one open Register stream; compared by identity. */
type StreamToken = object;

/** A registration whose long topic list the caller may have indexed. The table keeps the index. */
export interface IndexedRegistration extends BrokerRegistration {
  readonly topicsByName?: Map<string, RouteTopic>;
}

/** When a broker group got more queues of a topic, in monotonic time, and how many it had before. */
export interface Growth {
  readonly fromQueues: number;
  readonly atMs: number;
}

/** Of all broker groups together. The queues of a growth that was dropped count as old. */
const GROWTHS_MAX = 10_000;

interface ReplicaRecord {
  /** Stored without its topics, which are in `topics`. */
  registration: BrokerRegistration;
  topics: readonly RouteTopic[];
  /** The number of registered topics that are not in `topics`, because of `maxTopics`. */
  omittedTopics: number;
  topicsVersion: number;
  stream: StreamToken;
  seenMs: number;
}

/** The replicas of a broker group, as one of its leaders has registered them. */
type Members = Required<Pick<BrokerRegistration, 'dataId' | 'term' | 'memberIds'>>;

interface GroupRecord {
  readonly cluster: string;
  readonly brokerGroup: string;
  /** When it first registered, or returned. */
  readonly listedAtMs: number;
  /** The highest term reported by any replica, and the first leader reported for it (-1 = none). */
  term: number;
  leaderId: number;
  /** The replicas according to the leader of that term; empty until it has registered. */
  memberIds: readonly number[];
  /** The newest topic list of a leader, and its version. Kept during elections. */
  topicsVersion: number;
  topics: Map<string, RouteTopic>;
  /** The list that `topics` indexes. */
  topicList: readonly RouteTopic[];
  /** The replica whose list that is; -1 = none. */
  topicsNodeId: number;
  /** Whether the last registration in the highest term came from a master-slave pair. */
  isPair: boolean;
  /** The number of topics of that list that have no route. */
  omittedTopics: number;
  readonly replicas: Map<number, ReplicaRecord>;
  /**
   * An operator has removed the write permission for remoting producers (`mqadmin wipeWritePerm`).
   */
  isWiped: boolean;
}

/**
 * All broker groups, replicas and topics that brokers have registered. Deterministic: the caller
 * passes the time and reports closed streams.
 *
 * Invariants: an older term never overwrites the leader of a newer term. A registration from an
 * earlier start of a process never replaces one from a later start. Only the leader's topic list
 * enters the routes, and its version never decreases. A closed stream removes its replica at once;
 * `expire` removes replicas that stopped registering. A group without replicas is removed. A
 * topic that has a route never loses it to `maxTopics`. The term of a master-slave pair outlasts
 * its replicas, so that an old master learns of a promotion while the new master is down. So do the
 * members of a broker group, for the replicas that a recovery has excluded (ADR 0109). Of brokers
 * with different data under one name, only those with the earliest start have a route, whatever the
 * order of their registrations (ADR 0068).
 */
export class RouteTable {
  readonly #limits: RegistrationLimits;
  readonly #groups = new Map<string, GroupRecord>();
  /** Pairs without a registered replica, oldest first; at most `maxGroups`. */
  readonly #absentPairs: BoundedMap<string, GroupRoute>;
  /** According to the last leader of each broker group that they include; at most `maxGroups`. */
  readonly #members: BoundedMap<string, Members>;
  /** By {@link growthKey}. */
  readonly #growths = new BoundedMap<string, Growth>(GROWTHS_MAX);

  constructor(limits: RegistrationLimits) {
    this.#limits = limits;
    this.#absentPairs = new BoundedMap(limits.maxGroups);
    this.#members = new BoundedMap(limits.maxGroups);
  }

  get groupCount(): number {
    return this.#groups.size;
  }

  get replicaCount(): number {
    let count = 0;
    for (const group of this.#groups.values()) count += group.replicas.size;
    return count;
  }

  get topicCount(): number {
    let count = 0;
    for (const group of this.#groups.values()) count += group.topics.size;
    return count;
  }

  /** The number of topics that have no route because of `maxTopics`. */
  get omittedTopicCount(): number {
    let count = 0;
    for (const group of this.#groups.values()) count += group.omittedTopics;
    return count;
  }

  /**
   * Records a replica's registration.
   *
   * @param stream the Register stream on which it arrived
   * @param nowMs monotonic time
   */
  register(registration: IndexedRegistration, stream: StreamToken, nowMs: number): RegistrationAck {
    const fault = validateRegistration(registration);
    if (fault !== null) return refused(fault);
    const key = `${registration.cluster}\n${registration.brokerGroup}`;
    const group = this.#groups.get(key) ?? newGroup(registration, nowMs);
    const { nodeId, brokerGroup, startedAtMs } = registration;
    const others = [...group.replicas.values()]
      .map((replica) => replica.registration)
      .filter((other) => other.nodeId !== nodeId || !hasSameAddresses(other, registration));
    const foreign = others.filter((other) => hasOtherData(other, registration));
    const conflicts = others
      .filter((other) => other.nodeId === nodeId || foreign.includes(other))
      .map(internalAddressOf);
    const owner = foreign.find((other) => other.startedAtMs <= startedAtMs);
    if (owner !== undefined) {
      // It may have registered before it knew its data ID.
      if (group.replicas.get(nodeId)?.stream === stream) evict(group, nodeId);
      const reason = `the name ${brokerGroup} is already used by the broker at ${internalAddressOf(owner)}, which has other data: choose another brokerGroup`;
      return { ...refused(reason), conflicts };
    }
    for (const other of foreign) evict(group, other.nodeId);
    if (group.replicas.size === 0) this.#groups.delete(key);
    const ack = this.#store(key, group, registration, stream, nowMs);
    return conflicts.length === 0 ? ack : { ...ack, conflicts };
  }

  #store(
    key: string,
    group: GroupRecord,
    { topicsByName, ...registration }: IndexedRegistration,
    stream: StreamToken,
    nowMs: number,
  ): RegistrationAck {
    const before = group.replicas.get(registration.nodeId);
    if (before !== undefined && before.registration.startedAtMs > registration.startedAtMs) {
      return refused(
        `node ${registration.nodeId} of ${registration.brokerGroup} was registered by a newer start: stop the older process`,
      );
    }
    const all = topicsOf(registration, before, stream);
    if (all === null)
      return refused('send the list of topics: this NameServer does not have that version');
    const { maxTopics } = this.#limits;
    const topics = limitedTopics(all, group.topics, maxTopics);
    const omittedTopics = all.length - topics.length;
    if (!this.#groups.has(key)) {
      if (this.#groups.size >= this.#limits.maxGroups)
        return refused(
          `the NameServer already has ${this.#groups.size} broker groups, which is its maxGroups`,
        );
      this.#groups.set(key, group);
      // A master without a slave starts a new history.
      if (registration.pairRole) group.term = this.#absentPairs.get(key)?.term ?? 0;
      this.#absentPairs.delete(key);
    }
    const { topicsVersion, nodeId } = registration;
    group.replicas.set(nodeId, {
      registration: { ...registration, topics: [], changedTopics: [] },
      topics,
      omittedTopics,
      topicsVersion,
      stream,
      seenMs: nowMs,
    });
    takeLeader(group, registration);
    if (registration.term === group.term) group.isPair = Boolean(registration.pairRole);
    if (group.topicsVersion >= 0 && topicsVersion > group.topicsVersion)
      this.#noteGrowths(group, registration.topics, nowMs);
    takeTopics(group, (list) => {
      if (list === registration.topics && topicsByName !== undefined) return topicsByName;
      const isChange = list === all && registration.topicsUnchanged && list !== group.topicList;
      if (!isChange || before?.topics !== group.topicList) return indexOf(list);
      for (const name of registration.changedTopics) group.topics.delete(name);
      return indexOf(registration.topics, group.topics);
    });
    const omitting = this.#checkMembers(key, registration);
    return { topicsVersion, refused: '', maxTopics, omittedTopics, ...omitting };
  }

  /** Returns the members of a later term if they omit this replica. Otherwise, records a leader's. */
  #checkMembers(key: string, registration: BrokerRegistration): Omit<Members, 'dataId'> | null {
    const { nodeId, leaderId, term, dataId = '', memberIds = [] } = registration;
    const known = this.#members.get(key);
    if (known?.dataId === dataId && known.term > term && !known.memberIds.includes(nodeId))
      return { term: known.term, memberIds: known.memberIds };
    const isLeader = nodeId === leaderId && term === this.#groups.get(key)!.term;
    if (isLeader && dataId !== '' && memberIds.length > 0)
      this.#members.renew(key, { dataId, term, memberIds });
    return null;
  }

  #noteGrowths(group: GroupRecord, topics: readonly RouteTopic[], atMs: number): void {
    let left = GROWTHS_MAX;
    for (const { name, readQueues } of topics) {
      const fromQueues = group.topics.get(name)?.readQueues ?? 0;
      if (readQueues <= fromQueues) continue;
      this.#growths.renew(growthKey(group, name), { fromQueues, atMs });
      if (--left === 0) return;
    }
  }

  /** @param route from {@link topicRoute} */
  lastGrowth(route: GroupRoute): Growth {
    const atMs = this.#groups.get(`${route.cluster}\n${route.brokerGroup}`)!.listedAtMs;
    const growth = this.#growths.get(growthKey(route, route.topic!.name));
    return growth !== undefined && growth.atMs >= atMs ? growth : { fromQueues: 0, atMs };
  }

  /** Removes the replicas of a closed stream, unless they have registered on a newer stream. */
  streamClosed(stream: StreamToken): void {
    this.#removeReplicas((replica) => replica.stream === stream);
  }

  /**
   * Removes replicas that have not registered for `silenceMs`.
   *
   * @returns the number of removed replicas
   */
  expire(nowMs: number, silenceMs: number): number {
    return this.#removeReplicas((replica) => nowMs - replica.seenMs >= silenceMs);
  }

  /** All groups that have the topic, in order of their names. */
  topicRoute(topic: string, nowMs: number, network: Network = 'advertised'): GroupRoute[] {
    const routes: GroupRoute[] = [];
    for (const group of this.#sorted()) {
      const entry = group.topics.get(topic);
      if (entry !== undefined) routes.push(routeOf(group, entry, nowMs, network));
    }
    return routes;
  }

  /** All groups, in order of their names. */
  cluster(nowMs: number, network: Network = 'advertised'): GroupRoute[] {
    return this.#sorted().map((group) => routeOf(group, null, nowMs, network));
  }

  /** Whether it has the topics of any broker group, and of all that the registered brokers know of. */
  get isComplete(): boolean {
    const groups = [...this.#groups.values()];
    const listedIn = (name: string): number =>
      groups.filter(({ cluster, topicsVersion }) => cluster === name && topicsVersion >= 0).length;
    const expectedBy = ({ replicas }: GroupRecord): number =>
      Math.max(1, ...[...replicas.values()].map((one) => one.registration.brokerGroupCount ?? 0));
    return groups.length > 0 && groups.every((one) => listedIn(one.cluster) >= expectedBy(one));
  }

  /** The master-slave pairs that have no registered replica, with their last term. */
  absentPairs(): GroupRoute[] {
    return [...this.#absentPairs.values()];
  }

  /**
   * The topic names of each broker group in one cluster, or in all if `cluster` is null. The caller
   * may pause while it iterates; a topic that changes meanwhile can appear again.
   */
  *topicNames(cluster: string | null): Iterable<string> {
    for (const group of this.#sorted())
      if (cluster === null || group.cluster === cluster) yield* group.topics.keys();
  }

  /**
   * Removes or restores the write permission that remoting producers see for the broker groups with
   * this name. The setting lasts as long as a group stays registered.
   *
   * @returns the number of topics of these groups
   */
  setWiped(name: string, isWiped: boolean): number {
    const groups = this.#sorted().filter(({ brokerGroup }) => brokerGroup === name);
    for (const group of groups) group.isWiped = isWiped;
    return groups.reduce((sum, { topics }) => sum + topics.size, 0);
  }

  /** See {@link setWiped}. */
  isWiped({ cluster, brokerGroup }: GroupRoute): boolean {
    return this.#groups.get(`${cluster}\n${brokerGroup}`)?.isWiped ?? false;
  }

  /** Whether a broker group reports that it is drained. The leader decides, if there is one. */
  isDrained({ cluster, brokerGroup, leaderId }: GroupRoute): boolean {
    const replicas = this.#groups.get(`${cluster}\n${brokerGroup}`)?.replicas;
    const replica = replicas?.get(leaderId) ?? replicas?.values().next().value;
    return replica?.registration.isDrained === true;
  }

  #sorted(): GroupRecord[] {
    return [...this.#groups.entries()]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([, group]) => group);
  }

  #removeReplicas(gone: (replica: ReplicaRecord) => boolean): number {
    let removed = 0;
    for (const [key, group] of this.#groups) {
      for (const [nodeId, replica] of group.replicas) {
        if (!gone(replica)) continue;
        group.replicas.delete(nodeId);
        removed++;
      }
      if (group.replicas.size > 0) continue;
      this.#groups.delete(key);
      if (group.isPair) this.#absentPairs.set(key, routeOf(group, null, 0, 'advertised'));
    }
    return removed;
  }
}

function growthKey({ cluster, brokerGroup }: GroupRecord | GroupRoute, topic: string): string {
  return `${cluster}\n${brokerGroup}\n${topic}`;
}

function newGroup(
  { cluster, brokerGroup, pairRole }: BrokerRegistration,
  nowMs: number,
): GroupRecord {
  return {
    cluster,
    brokerGroup,
    listedAtMs: nowMs,
    term: 0,
    leaderId: -1,
    memberIds: [],
    topicsVersion: -1,
    topics: new Map(),
    topicList: [],
    topicsNodeId: -1,
    isPair: !!pairRole,
    omittedTopics: 0,
    replicas: new Map(),
    isWiped: false,
  };
}

/** Replicas behind a load balancer share one address, and containers on two hosts may share the other. */
function hasSameAddresses(a: BrokerRegistration, b: BrokerRegistration): boolean {
  return a.grpcAddress === b.grpcAddress && internalAddressOf(a) === internalAddressOf(b);
}

/** A broker that does not know its data ID conflicts only with one that has its node ID. */
function hasOtherData(a: BrokerRegistration, b: BrokerRegistration): boolean {
  const ids = [a.dataId ?? '', b.dataId ?? ''];
  return ids[0] !== ids[1] && (a.nodeId === b.nodeId || !ids.includes(''));
}

/** Removes a replica with other data, and the term, leader and topics that it has reported. */
function evict(group: GroupRecord, nodeId: number): void {
  group.replicas.delete(nodeId);
  group.term = 0;
  group.memberIds = [];
  group.leaderId = group.topicsVersion = -1;
  group.topics = new Map();
  group.topicList = [];
  for (const { registration } of group.replicas.values()) takeLeader(group, registration);
  takeTopics(group);
}

function refused(reason: string): RegistrationAck {
  return { topicsVersion: 0, refused: reason };
}

/** The full topic list of a registration; null if it builds on a list unknown to this stream. */
function topicsOf(
  registration: BrokerRegistration,
  before: ReplicaRecord | undefined,
  stream: StreamToken,
): readonly RouteTopic[] | null {
  const { topics, topicsUnchanged, topicsVersion, changedTopics, changedSinceVersion } =
    registration;
  if (!topicsUnchanged) return topics;
  if (before?.stream !== stream || before.omittedTopics > 0) return null;
  if (before.topicsVersion === topicsVersion) return before.topics;
  // Some changes may already be applied: a replica sends more without waiting for the response.
  if (before.topicsVersion < changedSinceVersion || changedTopics.length === 0) return null;
  const changed = new Set(changedTopics);
  return before.topics.filter(({ name }) => !changed.has(name)).concat(topics);
}

/**
 * The topics that get a route: all that have one, then others up to the limit. Retry and
 * dead-letter topics come last, because clients create them without any setting.
 */
function limitedTopics(
  topics: readonly RouteTopic[],
  routed: GroupRecord['topics'],
  maxTopics: number,
): readonly RouteTopic[] {
  if (topics.length <= maxTopics) return topics;
  const kept = topics.filter(({ name }) => routed.has(name));
  const added = topics
    .filter(({ name }) => !routed.has(name))
    .sort((a, b) => Number(isGroupTopic(a.name)) - Number(isGroupTopic(b.name)));
  return kept.concat(added.slice(0, Math.max(0, maxTopics - kept.length)));
}

function takeLeader(group: GroupRecord, registration: BrokerRegistration): void {
  const { nodeId, term, leaderId, memberIds = [] } = registration;
  if (term > group.term) {
    group.term = term;
    group.leaderId = leaderId;
    group.memberIds = [];
  } else if (term === group.term && group.leaderId === -1) {
    group.leaderId = leaderId;
  }
  if (term === group.term && nodeId === group.leaderId) group.memberIds = memberIds;
}

/**
 * Adopts the current leader's topic list, which may have arrived before it was elected. While the
 * master of a pair is down, its slave's list serves the consumers.
 */
function takeTopics(group: GroupRecord, index = indexOf): void {
  const leader =
    group.replicas.get(group.leaderId) ??
    [...group.replicas.values()].find(({ registration }) => registration.pairRole === 'slave');
  if (leader === undefined) return;
  const { nodeId, pairRole, term } = leader.registration;
  // A slave may have missed a restart of its master.
  if (term !== group.term && pairRole !== 'slave') return;
  // A promoted slave may lack the last changes of its old master.
  if (pairRole === 'master' && nodeId !== group.topicsNodeId) group.topicsVersion = -1;
  if (leader.topicsVersion < group.topicsVersion) return;
  // The same list can yield more routes after `maxTopics` was raised.
  if (leader.topicsVersion === group.topicsVersion && leader.omittedTopics >= group.omittedTopics)
    return;
  group.omittedTopics = leader.omittedTopics;
  group.topicsVersion = leader.topicsVersion;
  group.topicsNodeId = nodeId;
  group.topics = index(leader.topics);
  group.topicList = leader.topics;
}

function indexOf(
  list: readonly RouteTopic[],
  into = new Map<string, RouteTopic>(),
): Map<string, RouteTopic> {
  for (const topic of list) into.set(topic.name, topic);
  return into;
}

function addressesOf(registration: BrokerRegistration, network: Network) {
  const { grpcAddress, remotingAddress } = registration;
  const { internalAddress = '', internalRemotingAddress = '' } = registration;
  if (network === 'advertised')
    return { grpcAddress, remotingAddress, ...(internalAddress === '' ? {} : { internalAddress }) };
  return {
    grpcAddress: internalAddressOf(registration),
    remotingAddress: internalRemotingAddress === '' ? remotingAddress : internalRemotingAddress,
    ...(internalAddress === '' ? {} : { advertisedAddress: grpcAddress }),
  };
}

/** Lists the leader first, then the others by node id. An unregistered leader is reported as -1. */
function routeOf(
  group: GroupRecord,
  topic: RouteTopic | null,
  nowMs: number,
  network: Network,
): GroupRoute {
  const leaderId = group.replicas.has(group.leaderId) ? group.leaderId : -1;
  const replicas = [...group.replicas.values()]
    .map(({ registration, seenMs }) => ({
      nodeId: registration.nodeId,
      ...addressesOf(registration, network),
      metricsAddress: registration.metricsAddress,
      raftAddress: registration.raftAddress,
      ageMs: Math.max(0, Math.round(nowMs - seenMs)),
      ...(registration.pairRole ? { pairRole: registration.pairRole } : {}),
      ...(registration.machineName
        ? { machineName: registration.machineName, zone: registration.zone ?? '' }
        : {}),
    }))
    .sort(
      (a, b) =>
        Number(b.nodeId === leaderId) - Number(a.nodeId === leaderId) || a.nodeId - b.nodeId,
    );
  return {
    cluster: group.cluster,
    brokerGroup: group.brokerGroup,
    term: group.term,
    leaderId,
    replicas,
    ...(topic === null && group.memberIds.length > 0 && { memberIds: group.memberIds }),
    topic,
    ...floatingAddressOf(group, network),
  };
}

/** The leader decides. The address is in the network of the advertised addresses. */
function floatingAddressOf(
  { replicas, leaderId }: GroupRecord,
  network: Network,
): Pick<GroupRoute, 'floatingAddress'> {
  const record =
    replicas.get(leaderId) ??
    [...replicas.values()].find(({ registration }) => registration.floatingAddress);
  const { floatingAddress, internalAddress } = record?.registration ?? {};
  return floatingAddress && !(network === 'internal' && internalAddress) ? { floatingAddress } : {};
}
