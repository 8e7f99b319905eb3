import {
  errorText,
  formatHostPort,
  LogRateLimiter,
  tryParseHostPort,
  BoundedMap,
  sleep,
  within,
  type Clock,
  type HostPort,
  type Logger,
} from '@raftmq/base';
import {
  grpcSdk,
  internalAddressOf,
  isGroupTopic,
  parseTopicType,
  type NameserverClient,
  type TopicType,
} from '@raftmq/protocol';
import { type RoleStatus } from '@raftmq/raft';
import { type ReplicaAddress, type TopicConfig } from '../../messaging.js';
import { type TopicsAndGroups } from '../../leader/metadata/topics-and-groups.js';
import { getOrInsert } from '../../leader/common/maps.js';
import { isAmong } from './addresses.js';
import { HostNames } from './host-names.js';

/** A broker group and its replicas. */
export interface GroupReplicas {
  readonly group: string;
  /** The leader, or the last one known. */
  readonly leaderId: number | null;
  /** At their advertised addresses; ascending by id, at least one. */
  readonly replicas: readonly ReplicaAddress[];
}

/** A broker group's part in the route of one topic. */
export interface TopicGroup extends GroupReplicas {
  readonly topic: TopicConfig;
  /** See `TopicsAndGroups.readQueues`. */
  readonly readQueues: number;
}

interface RemoteReplica {
  readonly nodeId: number;
  readonly grpcAddress: string;
  /** '' or absent = `grpcAddress`. */
  readonly internalAddress?: string;
  readonly advertisedAddress?: string;
}

/** A route as the NameServer gives it; the part that is needed here. */
export interface RemoteGroupRoute {
  readonly brokerGroup: string;
  readonly leaderId: number;
  readonly replicas: readonly RemoteReplica[];
  /** `host:port` for remoting clients; '' or absent while routes name no floating address. */
  readonly floatingAddress?: string;
  readonly topic: {
    readonly name: string;
    readonly type: string;
    readonly readQueues: number;
    readonly writeQueues: number;
    readonly permission: number;
  } | null;
}

/** Queries a NameServer; rejects if none responds. */
export type RouteLookup = (topic: string) => Promise<readonly RemoteGroupRoute[]>;

export interface GroupDirectoryOptions {
  readonly ownGroup: string;
  readonly role: () => RoleStatus;
  /** All replicas of this group as clients reach them, ascending by id; at least this one. */
  readonly ownReplicas: () => readonly ReplicaAddress[];
  /** The same replicas, at the addresses that they use between themselves. */
  readonly ownPeers: () => readonly ReplicaAddress[];
  /** The floating address of this group, while routes name it. */
  readonly ownFloatingHost?: () => string | undefined;
  readonly metadata: TopicsAndGroups;
  /** See `ApiServices.trustsAddresses`. */
  readonly trustsAddresses?: (remembered: readonly HostPort[]) => boolean;
  /** null without NameServers: then this group is the whole cluster. */
  readonly lookup: RouteLookup | null;
  readonly nameservers: Pick<NameserverClient, 'cluster'> | null;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly cacheMs: number;
}

interface CachedRoute {
  groups: readonly TopicGroup[];
  fetchedAtMs: number;
  pending: Promise<void> | null;
  /** The topic's owners at the time of the fetch; undefined until the first fetch has ended. */
  owners?: readonly string[] | null;
  /** The topic's record in the cluster's metadata when `groups` was last compared with it. */
  record?: object | null;
}

const CACHED_TOPICS_MAX = 10_000;
/** An unknown topic is cached only briefly, because it may be being created. */
const UNKNOWN_TOPIC_CACHE_MS = 250;
/** How long a route that lacks a broker group waits for the NameServers, or for this replica's log. */
const INCOMPLETE_WAIT_MS = 500;
const RECHECK_MS = 20;
const GROUP_REFRESH_PAUSE_MS = 200;
/** Brokers register at a NameServer within seconds of its start; one that does not is down. */
const MISSING_KEPT_MS = 30_000;
const LOST_LEADER_KEPT_MS = 200;
const RESOLVED_ENDPOINTS_MAX = 8;
const LOG_INTERVAL_MS = 60_000;

/**
 * The route cache: broker groups, their leaders and their topics. This broker group's data comes
 * from local state, that of the others from the NameServers.
 */
export class GroupDirectory {
  readonly #options: GroupDirectoryOptions;
  readonly #routes = new BoundedMap<string, CachedRoute>(CACHED_TOPICS_MAX);
  /**
   * Other broker groups as last seen, each with a topic to query when its leader must be refreshed.
   */
  readonly #others = new Map<string, TopicGroup>();
  /** Both addresses of the replicas of other broker groups, also of groups in no cached route. */
  readonly #addresses = new Map<
    string,
    Record<'internal' | 'advertised', readonly ReplicaAddress[]>
  >();
  /** The floating addresses of other broker groups, while routes name them. */
  readonly #floatingHosts = new Map<string, string | undefined>();
  readonly #refreshedAtMs = new Map<string, number>();
  /** Since when NameServers do not name a group that the cluster has. */
  readonly #missingSinceMs = new Map<string, number>();
  /** For each member group, the time of the last assignment from before it was known. */
  readonly #unassignedAtMs = new Map<string, number>();
  #assignedAtMs = -Infinity;
  readonly #logLimiter = new LogRateLimiter(LOG_INTERVAL_MS);
  readonly #hostNames: HostNames;
  #lastLeaderId: number | null = null;
  #followed: RoleStatus | null = null;
  #followedAtMs = 0;
  #addressFetch = { atMs: -Infinity, done: Promise.resolve() };

  constructor(options: GroupDirectoryOptions) {
    this.#options = options;
    this.#hostNames = new HostNames(options.clock);
  }

  /** gRPC address of a group's leader, for this replica; null while none is known. */
  leaderAddress(group: string): string | null {
    if (group === this.#options.ownGroup)
      return addressOf(this.#options.ownPeers(), this.#ownLeaderId());
    return addressOf(this.peersOf(group), this.#others.get(group)?.leaderId ?? null);
  }

  /** The replicas of this broker group, at their advertised addresses. */
  get ownReplicas(): readonly ReplicaAddress[] {
    return this.#options.ownReplicas();
  }

  /** The replicas of another broker group as last seen, at their internal addresses. */
  peersOf(group: string): readonly ReplicaAddress[] {
    return this.#addresses.get(group)?.internal ?? [];
  }

  /** The other broker groups of the cluster that this replica has seen in a route. */
  routedGroups(): readonly string[] {
    return this.#options.metadata.memberGroups().filter((name) => this.#others.has(name));
  }

  /** The broker groups of the cluster that are not among `groups`, with their advertised addresses. */
  groupsBesides(groups: readonly GroupReplicas[]): readonly GroupReplicas[] {
    const { metadata, ownGroup } = this.#options;
    return metadata.memberGroups().flatMap((group) => {
      const replicas =
        group === ownGroup ? this.ownReplicas : this.#addresses.get(group)?.advertised;
      const isListed = groups.some((one) => one.group === group);
      return isListed || !replicas?.length ? [] : { group, leaderId: null, replicas };
    });
  }

  /**
   * Whether a client names a replica by an internal address, and none by an advertised one. Only a
   * replica with two different addresses shows the client's network. Never rejects.
   */
  async namesInternalAddress(endpoints: readonly HostPort[]): Promise<boolean> {
    const { ownPeers, ownReplicas } = this.#options;
    const groups = [
      ...this.#addresses.values(),
      { internal: ownPeers(), advertised: ownReplicas() },
    ];
    const advertised = groups.flatMap((group) =>
      group.advertised.filter((one) => !isAmong(one, group.internal, [])),
    );
    const internal = groups.flatMap((group) =>
      group.internal.filter((one) => !isAmong(one, group.advertised, [])),
    );
    if (internal.length === 0) return false;
    const resolved = (some: readonly HostPort[]): Promise<HostPort[]> =>
      this.#hostNames.resolve(some);
    return (
      isInternal(endpoints, advertised, internal) ??
      isInternal(
        await resolved(endpoints.slice(0, RESOLVED_ENDPOINTS_MAX)),
        await resolved(advertised),
        await resolved(internal),
      ) ??
      false
    );
  }

  /**
   * Gives each broker group only its floating address, if the client's endpoints name any of them.
   * gRPC clients keep a connection to a lost or frozen host, unless the next holder resets it.
   * One is enough, because the Python SDK names only the broker group that it asks. Never rejects.
   */
  async atFloatingAddresses<G extends GroupReplicas>(
    groups: readonly G[],
    endpoints: readonly HostPort[],
  ): Promise<readonly G[]> {
    const { ownGroup, ownFloatingHost } = this.#options;
    const hosts = new Map(this.#floatingHosts).set(ownGroup, ownFloatingHost?.());
    if (groups.every(({ group }) => hosts.get(group) === undefined)) return groups;
    const named = await this.#hostNames.resolve(endpoints.slice(0, RESOLVED_ENDPOINTS_MAX));
    const all = new Set(hosts.values());
    if (![...endpoints, ...named].some(({ host }) => all.has(host))) return groups;
    return groups.map((group) => {
      const host = hosts.get(group.group);
      if (host === undefined) return group;
      // The replicas of a broker group with a floating address have the same ports.
      return { ...group, leaderId: null, replicas: [{ ...group.replicas[0]!, host }] };
    });
  }

  /** A result of {@link groupsOf} for a client inside the cluster's network. */
  atInternalAddresses<G extends GroupReplicas>(group: G): G {
    const { ownGroup, ownPeers } = this.#options;
    if (group.group === ownGroup)
      return { ...group, replicas: withAddressesOf(ownPeers(), group.replicas) };
    // A cached route can list a replica that has since stopped, and has no internal address here.
    const replicas = this.peersOf(group.group);
    return replicas.length === 0 ? group : { ...group, replicas };
  }

  /**
   * Briefly keeps a leader that disconnected: it may just have removed this replica, which still
   * has clients.
   */
  #ownLeaderId(): number | null {
    const role = this.#options.role();
    const nowMs = this.#options.clock.monotonicMs();
    if (role.leaderId !== null) {
      this.#followed = role.role === 'follower' ? role : null;
      this.#followedAtMs = nowMs;
      return role.leaderId;
    }
    if (this.#followed?.term !== role.term) return null;
    return nowMs - this.#followedAtMs < LOST_LEADER_KEPT_MS ? this.#followed.leaderId : null;
  }

  /** Refreshes a broker group's leader in the background, after a call to it failed. */
  suspect(group: string): void {
    const other = this.#others.get(group);
    if (other === undefined) return;
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - (this.#refreshedAtMs.get(group) ?? -Infinity) < GROUP_REFRESH_PAUSE_MS) return;
    this.#refreshedAtMs.set(group, nowMs);
    void this.#refresh(other.topic.name);
  }

  /** Without NameServers there is this group alone. */
  get mayHaveOthers(): boolean {
    return this.#options.lookup !== null;
  }

  /** Whether this is the local broker group, or one that a NameServer has reported. */
  knows(group: string): boolean {
    return group === this.#options.ownGroup || this.#others.has(group);
  }

  /** This group's view of a topic of its own; null when it has no such topic. */
  own(topicName: string): TopicGroup | null {
    const { metadata } = this.#options;
    const topic = metadata.topic(topicName);
    if (topic === null) return null;
    this.#lastLeaderId = this.#options.role().leaderId ?? this.#lastLeaderId;
    return {
      group: this.#options.ownGroup,
      leaderId: this.#lastLeaderId,
      replicas: this.#options.ownReplicas(),
      topic,
      // Lazy: every send creates this object, but only routes read the field.
      get readQueues(): number {
        return metadata.readQueues(topicName);
      },
    };
  }

  /**
   * All groups that have the topic, ascending by name; none when it is unknown. Other groups come
   * from a cache that is refreshed in the background; only a topic that is new to the cache, or new
   * at a broker group, waits for the NameServer.
   */
  async groupsOf(topicName: string): Promise<readonly TopicGroup[]> {
    const own = this.own(topicName);
    if (this.#options.lookup === null) return own === null ? [] : [own];
    const { metadata, ownGroup } = this.#options;
    const others = await this.#othersOf(
      topicName,
      own !== null && metadata.brokerGroupState(ownGroup) === 'active',
    );
    const groups = (own === null ? others : [...others, own]).flatMap((one) => {
      if (metadata.brokerGroupState(one.group) === 'left') return [];
      const permission = metadata.routePermission(one.topic, one.group);
      return permission === one.topic.permission
        ? one
        : { ...one, topic: { ...one.topic, permission } };
    });
    return groups.length < 2 ? groups : [...groups].sort((a, b) => (a.group < b.group ? -1 : 1));
  }

  /**
   * Like {@link groupsOf}, for the route of a client, which may never ask again. Waits briefly for a
   * broker group that has returned, and for this one while the topic is being created.
   */
  async routeOf(topicName: string): Promise<readonly TopicGroup[]> {
    const { clock } = this.#options;
    const cached = this.#routes.get(topicName);
    const isOld = clock.monotonicMs() > (cached?.fetchedAtMs ?? Infinity) + UNKNOWN_TOPIC_CACHE_MS;
    if (isOld && cached?.owners !== undefined) await this.#complete(topicName, cached);
    const groups = await this.groupsOf(topicName);
    const isHere = groups.some(({ group }) => group === this.#options.ownGroup);
    if (groups.length === 0 || isHere) return groups;
    const endMs = clock.monotonicMs() + INCOMPLETE_WAIT_MS;
    while (this.#awaitsTopic(topicName) && clock.monotonicMs() < endMs)
      await sleep(clock, RECHECK_MS);
    return this.groupsOf(topicName);
  }

  /** Whether this broker group may be about to get a topic that another one has. */
  #awaitsTopic(topicName: string): boolean {
    const { metadata, ownGroup } = this.#options;
    if (metadata.topic(topicName) !== null || isGroupTopic(topicName)) return false;
    if (metadata.otherMembers().length === 0 || metadata.brokerGroupState(ownGroup) !== 'active')
      return false;
    return metadata.clusterTopic(topicName)?.brokerGroups?.includes(ownGroup) ?? true;
  }

  /** Whether the cluster's metadata gives the topic to another broker group that is not in `groups`. */
  #lacksGroup(topicName: string, groups: readonly TopicGroup[]): boolean {
    const { metadata } = this.#options;
    const known = metadata.clusterTopic(topicName);
    if (known === null) return false;
    const isAbsent = (name: string): boolean => !groups.some(({ group }) => group === name);
    return metadata
      .otherMembers()
      .some(({ name }) => (known.brokerGroups?.includes(name) ?? true) && isAbsent(name));
  }

  /** Refreshes a route that lacks a broker group. Without a timely response, the metadata decides. */
  async #complete(topicName: string, entry: CachedRoute): Promise<void> {
    const { clock, metadata } = this.#options;
    if (this.#lacksGroup(topicName, entry.groups)) {
      await within(clock, INCOMPLETE_WAIT_MS, this.#refresh(topicName));
      this.#addUnnamed(topicName, entry);
    } else entry.record = metadata.clusterTopic(topicName);
  }

  /** The member groups that have a topic, but are not in its route, usually because they are down. */
  absentFrom(topicName: string, route: readonly TopicGroup[]): readonly TopicGroup[] {
    const { metadata, ownGroup } = this.#options;
    const known = metadata.clusterTopic(topicName);
    if (known === null) return [];
    const { topic, brokerGroups } = known;
    return this.groupsBesides(route)
      .filter(({ group }) => group !== ownGroup && (brokerGroups?.includes(group) ?? true))
      .map((group) => ({ ...group, topic, readQueues: topic.queues }));
  }

  /** Records that a push consumer gets an assignment now. */
  noteAssignment(): void {
    for (const { group } of this.groupsBesides([]))
      if (!this.#unassignedAtMs.has(group)) this.#unassignedAtMs.set(group, this.#assignedAtMs);
    this.#assignedAtMs = this.#options.clock.monotonicMs();
  }

  /**
   * The time until the push consumers of this broker have found a new member group; 0 if they have.
   * Its messages would wait for that long (ADR 0101).
   */
  unassignedForMs(group: string): number {
    const { metadata, clock } = this.#options;
    if (!metadata.memberGroups().includes(group)) return 0;
    const atMs = this.#unassignedAtMs.get(group) ?? this.#assignedAtMs;
    return Math.max(0, atMs + grpcSdk.assignmentIntervalMs - clock.monotonicMs());
  }

  /** Like {@link groupsOf}, but asks a NameServer first. The route of an idle topic can be old. */
  async currentGroupsOf(topicName: string): Promise<readonly TopicGroup[]> {
    await this.#refresh(topicName);
    return this.groupsOf(topicName);
  }

  async #othersOf(topicName: string, hasOwn: boolean): Promise<readonly TopicGroup[]> {
    const nowMs = this.#options.clock.monotonicMs();
    const cached = this.#routes.get(topicName);
    if (cached?.owners === undefined) {
      await this.#refresh(topicName);
      return this.#routes.get(topicName)?.groups ?? [];
    }
    const ageMs = nowMs - cached.fetchedAtMs;
    const unknown = cached.groups.length === 0 && !hasOwn;
    // Messages are about to go to an owning broker group that the cached route lacks.
    const owners = this.#options.metadata.owners(topicName);
    const hasMoved = owners !== cached.owners;
    const isBlind = hasMoved && owners?.some((name) => !this.knows(name)) === true;
    if (isBlind || (unknown && ageMs > UNKNOWN_TOPIC_CACHE_MS)) {
      await this.#refresh(topicName);
      return this.#routes.get(topicName)?.groups ?? [];
    }
    if (hasMoved || ageMs > this.#options.cacheMs) void this.#refresh(topicName);
    // The route is from before the topic was created or changed.
    if (cached.record !== this.#options.metadata.clusterTopic(topicName))
      await this.#complete(topicName, cached);
    return cached.groups;
  }

  /** These other groups have just been given the topic: the NameServers will know in a moment. */
  created(topicName: string, routes: readonly RemoteGroupRoute[]): void {
    const fetchedAtMs = this.#options.clock.monotonicMs();
    const entry = this.#routes.get(topicName) ?? { groups: [], fetchedAtMs, pending: null };
    this.#routes.set(topicName, entry);
    entry.fetchedAtMs = fetchedAtMs;
    entry.owners = this.#options.metadata.owners(topicName);
    this.#take(topicName, entry, routes);
  }

  #take(topicName: string, entry: CachedRoute, routes: readonly RemoteGroupRoute[]): void {
    const named = routes
      .map((route) => toTopicGroup(route))
      .filter((group) => group !== null)
      .filter((group) => group.group !== this.#options.ownGroup);
    for (const route of routes) this.#noteAddresses(route);
    for (const group of named) {
      this.#missingSinceMs.delete(group.group);
      this.#checkAddresses(group);
    }
    const nowMs = this.#options.clock.monotonicMs();
    const unnamed = this.#unnamed(topicName, named);
    for (const { group } of unnamed) getOrInsert(this.#missingSinceMs, group, () => nowMs);
    this.#store(topicName, entry, [...named, ...unnamed]);
    for (const group of entry.groups) this.#others.set(group.group, group);
  }

  #addUnnamed(topicName: string, entry: CachedRoute): void {
    this.#store(topicName, entry, [...entry.groups, ...this.#unnamed(topicName, entry.groups)]);
  }

  #store(topicName: string, entry: CachedRoute, groups: readonly TopicGroup[]): void {
    entry.groups = groups;
    entry.record = this.#options.metadata.clusterTopic(topicName);
    for (const group of groups) if (!this.knows(group.group)) this.#others.set(group.group, group);
  }

  #noteAddresses(route: Omit<RemoteGroupRoute, 'topic'>): void {
    if (route.brokerGroup === this.#options.ownGroup) return;
    const internal = internalReplicas(route);
    this.#addresses.set(route.brokerGroup, { internal, advertised: advertisedReplicas(route) });
    this.#floatingHosts.set(route.brokerGroup, tryParseHostPort(route.floatingAddress ?? '')?.host);
  }

  /**
   * A client may be configured with a broker group that has none of its topics. Waits only for an
   * unknown group, because an unknown replica may be down for long.
   */
  async #fetchMissingAddresses(): Promise<void> {
    const { metadata, ownGroup } = this.#options;
    const others = metadata.brokerGroups().filter(({ name }) => name !== ownGroup);
    const isComplete = others.every(({ name, replicas }) => {
      const known = this.#addresses.get(name)?.internal ?? [];
      return replicas.every((one) => known.some(({ nodeId }) => nodeId === one.nodeId));
    });
    if (isComplete) return;
    const fetched = this.#fetchCluster();
    if (others.some(({ name }) => !this.#addresses.has(name))) await fetched;
  }

  /** Asks for all registered broker groups, at most once per `cacheMs`. */
  #fetchCluster(): Promise<void> {
    const { clock, cacheMs } = this.#options;
    if (clock.monotonicMs() - this.#addressFetch.atMs >= cacheMs)
      this.#addressFetch = { atMs: clock.monotonicMs(), done: this.#fetchAddresses() };
    return this.#addressFetch.done;
  }

  async #fetchAddresses(): Promise<void> {
    const { nameservers, logger } = this.#options;
    try {
      for (const route of (await nameservers?.cluster()) ?? []) {
        this.#noteAddresses(route);
        if (route.leaderId >= 0) this.#missingSinceMs.delete(route.brokerGroup);
      }
    } catch (error) {
      logger.debug({ error: errorText(error) }, 'address lookup failed');
    }
  }

  /** Two broker groups must not share an address: each serves only its own queues and clients. */
  #checkAddresses({ group, replicas }: TopicGroup): void {
    const { ownReplicas, clock, logger } = this.#options;
    const own = new Set(ownReplicas().map(({ host, port }) => formatHostPort(host, port)));
    const address = replicas
      .map(({ host, port }) => formatHostPort(host, port))
      .find((other) => own.has(other));
    if (address === undefined || this.#logLimiter.pass(clock.monotonicMs()) === null) return;
    logger.error(
      { address, brokerGroup: group },
      'another broker group advertises the address of this one: give each its own advertisedHost or advertisedPort',
    );
  }

  /** Broker groups with the topic that the NameServer does not list, perhaps after its restart. */
  #unnamed(topicName: string, named: readonly TopicGroup[]): readonly TopicGroup[] {
    const { metadata, ownGroup, clock, trustsAddresses } = this.#options;
    const known = metadata.clusterTopic(topicName);
    if (known === null) return [];
    const nowMs = clock.monotonicMs();
    const isNamed = new Set(named.map(({ group }) => group)).add(ownGroup);
    const missing = metadata
      .brokerGroups()
      .flatMap((group) => {
        if (trustsAddresses?.(group.replicas) !== false) return group;
        const replicas = this.#addresses.get(group.name)?.internal;
        return replicas === undefined ? [] : { ...group, replicas };
      })
      .filter(({ name }) => !isNamed.has(name) && (known.brokerGroups?.includes(name) ?? true))
      .filter(({ name }) => nowMs - (this.#missingSinceMs.get(name) ?? nowMs) < MISSING_KEPT_MS);
    for (const { name, replicas } of missing) {
      const advertised = this.#addresses.get(name)?.advertised ?? replicas;
      this.#addresses.set(name, { internal: replicas, advertised });
    }
    return missing.map(({ name, replicas }) => ({
      group: name,
      leaderId: this.#others.get(name)?.leaderId ?? replicas[0]?.nodeId ?? null,
      // The metadata has only the internal addresses.
      replicas: withAddressesOf(this.#addresses.get(name)?.advertised, replicas),
      topic: known.topic,
      readQueues: known.topic.queues,
    }));
  }

  #refresh(topicName: string): Promise<void> {
    const { lookup, clock, logger } = this.#options;
    if (lookup === null) return Promise.resolve();
    const cached = this.#routes.get(topicName);
    if (cached !== undefined && cached.pending !== null) return cached.pending;
    const entry: CachedRoute = cached ?? { groups: [], fetchedAtMs: 0, pending: null };
    this.#routes.set(topicName, entry);
    entry.pending = lookup(topicName)
      .then((routes) => this.#take(topicName, entry, routes))
      .then(() => this.#fetchMissingAddresses())
      .then(async () => {
        // A broker group that counts as down may be running, and only have yet to register the topic.
        if (!this.#lacksGroup(topicName, entry.groups)) return;
        await this.#fetchCluster();
        this.#addUnnamed(topicName, entry);
      })
      .catch((error: unknown) => {
        // Old routes stay in use: a cluster lives on without its NameServers.
        logger.debug({ topic: topicName, error: errorText(error) }, 'route lookup failed');
        this.#addUnnamed(topicName, entry);
      })
      .finally(() => {
        entry.fetchedAtMs = clock.monotonicMs();
        entry.pending = null;
        entry.owners = this.#options.metadata.owners(topicName);
      });
    return entry.pending;
  }
}

/** @returns null if the endpoints are in neither list */
function isInternal(
  endpoints: readonly HostPort[],
  advertised: readonly HostPort[],
  internal: readonly HostPort[],
): boolean | null {
  // Routes have one port of each replica, so the second round compares only the hosts.
  for (const atAnyPort of [false, true]) {
    const names = (replicas: readonly HostPort[]): boolean =>
      endpoints.some((one) => isAmong(one, replicas, atAnyPort ? [one.port] : []));
    if (names(advertised)) return false;
    if (names(internal)) return true;
  }
  return null;
}

function addressOf(replicas: readonly ReplicaAddress[], nodeId: number | null): string | null {
  if (nodeId === null) return null;
  const replica = replicas.find((candidate) => candidate.nodeId === nodeId);
  return replica === undefined ? null : formatHostPort(replica.host, replica.port);
}

/** Gives each replica the address that it has in `source`, if it has one there. */
export function withAddressesOf(
  source: readonly ReplicaAddress[] | undefined,
  replicas: readonly ReplicaAddress[],
): readonly ReplicaAddress[] {
  return replicas.map((one) => source?.find(({ nodeId }) => nodeId === one.nodeId) ?? one);
}

/** The advertised addresses in a NameServer's route, ascending by id. */
export function advertisedReplicas({
  replicas,
}: Pick<RemoteGroupRoute, 'replicas'>): readonly ReplicaAddress[] {
  return parsedReplicas(replicas, ({ grpcAddress, advertisedAddress = '' }) =>
    advertisedAddress === '' ? grpcAddress : advertisedAddress,
  );
}

/** The internal addresses in a NameServer's route, ascending by id. */
export function internalReplicas({
  replicas,
}: Pick<RemoteGroupRoute, 'replicas'>): readonly ReplicaAddress[] {
  return parsedReplicas(replicas, internalAddressOf);
}

function parsedReplicas(
  replicas: readonly RemoteReplica[],
  select: (replica: RemoteReplica) => string,
): readonly ReplicaAddress[] {
  return replicas
    .flatMap((replica) => {
      const address = tryParseHostPort(select(replica));
      return address === null ? [] : { nodeId: replica.nodeId, ...address };
    })
    .sort((a, b) => a.nodeId - b.nodeId);
}

function toTopicGroup(route: RemoteGroupRoute): TopicGroup | null {
  const { topic } = route;
  const type: TopicType | null = topic === null ? null : parseTopicType(topic.type);
  if (topic === null || type === null) return null;
  const replicas = advertisedReplicas(route);
  if (replicas.length === 0) return null;
  return {
    group: route.brokerGroup,
    leaderId: route.leaderId < 0 ? null : route.leaderId,
    replicas,
    topic: {
      name: topic.name,
      type,
      queues: topic.writeQueues,
      permission: topic.permission,
    },
    readQueues: Math.max(topic.readQueues, topic.writeQueues),
  };
}
