import {
  LogRateLimiter,
  MqError,
  type Clock,
  type Logger,
  type Steps,
  counter,
  gauge,
  type ProbedMetric,
  UserShares,
  type ShareUser,
  pauseOn,
  runYielding,
} from '@raftmq/base';
import { ALL_MESSAGES } from '@raftmq/protocol';
import { type GroupQueue } from '../../messaging.js';

/** One way in which members of a group subscribe to a topic. */
interface SubscriptionChoice {
  /** Key of the filter; null = the topic is not among what these clients subscribe to. */
  readonly filter: string | null;
  readonly clientCount: number;
  /** A sample of the clients. */
  readonly clientIds: readonly string[];
}

/** A topic to which members of one group subscribe in different ways. */
export interface SubscriptionConflict {
  readonly topic: string;
  /** At least two, the most common first. */
  readonly choices: readonly SubscriptionChoice[];
}

/** The number of members by topic, then by filter key. */
export type FilterCounts = ReadonlyMap<string, ReadonlyMap<string, number>>;

export interface SubscriptionWatchOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  /** The limit on tracked members; further ones may not read. */
  readonly maxClients: number;
  /** A member that is not registered here is forgotten when it is silent for this long. */
  readonly expiryMs: number;
  readonly groupExists?: (group: string) => boolean;
}

interface Member {
  readonly clientId: string;
  readonly user: ShareUser;
  /** See {@link REFUSED_MEMBERS}. */
  readonly isPlaceholder: boolean;
  /** Key of the filter by topic. */
  readonly topics: Map<string, string>;
  /** `topics` is complete, because the client declared it in its Settings or a heartbeat. */
  declared: boolean;
  /** A gRPC client of this replica, which the client registry expires. */
  isRegistered: boolean;
  lastSeenMs: number;
  /** Where its gRPC pulls continue, by topic and queue ID. */
  pulled?: Map<string, Map<number, number>>;
}

interface Group {
  readonly members: Map<string, Member>;
  /** See {@link FilterCounts}. */
  readonly counts: Map<string, Map<string, number>>;
  readonly logLimiter: LogRateLimiter;
  /** When expired members were last removed. */
  sweptAtMs: number;
}

/**
 * The ID of a placeholder that has the filters of a group's refused members, so that the others do
 * not skip their messages. It does not count toward the limit on members.
 */
export const REFUSED_MEMBERS = '(refused members)';
/** The limit on tracked topics per member. */
const TOPICS_MAX = 1_024;
/** Groups without members whose filters are remembered. */
const GROUPS_LEFT_MAX = 1_024;
/** A client can name any group. Beyond this number, only existing groups get a placeholder. */
const PLACEHOLDERS_MAX = 1_024;
const CLIENT_IDS_SHOWN_MAX = 5;
const FILTER_LOGGED_MAX = 500;
const WARNING_INTERVAL_MS = 60_000;
/** How many members a new or changed member is compared with. */
const ASKED_MAX = 32;
const MEMBERS_PER_STEP = 64;
const SILENT_INTERVAL_MS = 1_000;
/** For this long, other replicas may still report a member that has left. */
const GONE_MS = 10_000;
const GONE_MAX = 1_024;
const NONE: ReadonlyMap<string, never> = new Map<string, never>();

/**
 * The members of each consumer group and their subscriptions. Sees the Settings and heartbeats of
 * local clients and, on the leader, the filter of every receive and pull. It reports members that
 * differ, and rejects none, because they legitimately differ during a rolling deployment.
 */
export class SubscriptionWatch {
  /** How often a subscription mismatch was detected. */
  mismatches = 0;
  readonly userShares = new UserShares({
    name: 'group_members',
    unit: 'members of consumer groups',
    remedy: 'stop unused consumers, or raise the setting maxClients',
    limit: () => this.#options.maxClients,
    used: () => this.#size,
    expire: () => this.#expireForShares(),
  });
  readonly #options: SubscriptionWatchOptions;
  readonly #groups = new Map<string, Group>();
  /** Groups that had inconsistent subscriptions at their last check. */
  readonly #inconsistent = new Set<string>();
  /** The filter of the last member that left, by group and topic; `*` is not stored. */
  readonly #left = new Map<string, Map<string, string>>();
  /** When members left, by `group/clientId`. */
  readonly #goneAtMs = new Map<string, number>();
  #size = 0;
  #placeholders = 0;
  /** Infinity while that expiry runs. */
  #sharesExpiredAtMs = -Infinity;
  #changed: (group: string, differs: boolean, user: ShareUser) => void = () => undefined;
  #unknownSeen: (group: string) => void = () => undefined;

  constructor(options: SubscriptionWatchOptions) {
    this.#options = options;
  }

  /** Members remembered. */
  get size(): number {
    return this.#size;
  }

  /** Groups whose members disagree now. */
  get inconsistentGroups(): number {
    return this.inconsistentGroupNames().length;
  }

  inconsistentGroupNames(): string[] {
    return [...this.#inconsistent].filter((group) => this.conflicts(group).length > 0);
  }

  /** Removes the silent members of all groups. @returns the groups that still have members */
  expire(): string[] {
    for (const group of [...this.#groups.keys()]) this.#dropSilent(group);
    return [...this.#groups.keys()];
  }

  /** Like {@link expire}, in steps. */
  *expireSteps(): Steps<void> {
    const oldestMs = this.#options.clock.monotonicMs() - this.#options.expiryMs;
    let cost = 0;
    for (const [group, { members }] of this.#groups) {
      for (const { clientId, topics, isRegistered, lastSeenMs } of members.values()) {
        if (!isRegistered && lastSeenMs < oldestMs) {
          cost += 1 + topics.size;
          this.#forget(clientId, group);
        }
        for (cost++; cost >= MEMBERS_PER_STEP; cost -= MEMBERS_PER_STEP) yield;
      }
    }
  }

  /** Whether {@link ofMember} has all of a member's topics. */
  isDeclared(clientId: string, group: string): boolean {
    return this.#groups.get(group)?.members.get(clientId)?.declared === true;
  }

  /** Sets the listener for a member that joins, leaves or changes. It may differ from another one. */
  onChange(changed: (group: string, differs: boolean, user: ShareUser) => void): void {
    this.#changed = changed;
  }

  /** Sets the listener for a heartbeat of a member whose filters are unknown. */
  onUnknownMember(seen: (group: string) => void): void {
    this.#unknownSeen = seen;
  }

  /** A live view, which may include silent members. */
  filterCounts(group: string): FilterCounts {
    return this.#groups.get(group)?.counts ?? NONE;
  }

  /**
   * {@link filterCounts}, with `*` for every topic while the placeholder is full: this replica, or
   * one that reports to it, may have left out the filter of a refused member.
   */
  possibleFilters(group: string): FilterCounts {
    const counts = this.filterCounts(group);
    if (this.ofMember(REFUSED_MEMBERS, group).size < TOPICS_MAX) return counts;
    return new Map(
      Array.from(counts, ([topic, keys]) => [topic, new Map([[ALL_MESSAGES.key, 1], ...keys])]),
    );
  }

  /** One group whose members disagree now; null = there is none. */
  *findInconsistentGroup(): Steps<string | null> {
    const oldestMs = this.#options.clock.monotonicMs() - this.#options.expiryMs;
    for (const group of this.#inconsistent) {
      const filters = new Map<string, string>();
      let declaredMin = Infinity;
      let scanned = 0;
      for (const { topics, declared, isRegistered, lastSeenMs } of this.#groups
        .get(group)
        ?.members.values() ?? []) {
        if (scanned++ % MEMBERS_PER_STEP === 0) yield;
        if (!isRegistered && lastSeenMs < oldestMs) continue;
        if (declared) declaredMin = Math.min(declaredMin, topics.size);
        for (const [topic, filter] of topics) {
          if ((filters.get(topic) ?? filter) !== filter) return group;
          filters.set(topic, filter);
        }
      }
      if (declaredMin < filters.size) return group;
    }
    return null;
  }

  /** Key of the filter by topic, as far as known here. */
  ofMember(clientId: string, group: string): ReadonlyMap<string, string> {
    return this.#groups.get(group)?.members.get(clientId)?.topics ?? NONE;
  }

  /**
   * Records all subscriptions of a client: the filter key by topic.
   * @param source gRPC Settings, a remoting heartbeat, or a replica's report of such a heartbeat
   */
  declared(
    clientId: string,
    group: string,
    topics: ReadonlyMap<string, string>,
    source: 'settings' | 'heartbeat' | 'report' = 'settings',
    user: ShareUser = null,
  ): void {
    const goneAtMs = this.#goneAtMs.get(`${group}/${clientId}`) ?? -Infinity;
    if (source === 'report' && this.#options.clock.monotonicMs() < goneAtMs + GONE_MS) return;
    const member = clientId === REFUSED_MEMBERS ? null : this.#member(clientId, group, user);
    if (member === null) return this.#refused(group, topics, user);
    const isKnown = member.declared && sameTopics(member.topics, topics);
    member.declared = true;
    if (source !== 'report') member.isRegistered = source === 'settings';
    if (isKnown) return;
    for (const topic of member.topics.keys()) if (!topics.has(topic)) member.pulled?.delete(topic);
    for (const topic of member.topics.keys()) this.#setFilter(group, member, topic, null);
    for (const [topic, filter] of topics) {
      if (member.topics.size < TOPICS_MAX) this.#setFilter(group, member, topic, filter);
    }
    this.#changed(group, this.#compare(group, member, [...topics.keys()]), user);
  }

  /** Whether a member of the group was refused within the expiry time. */
  hasRefused(group: string): boolean {
    const { clock, expiryMs } = this.#options;
    const placeholder = this.#groups.get(group)?.members.get(REFUSED_MEMBERS);
    return placeholder !== undefined && clock.monotonicMs() <= placeholder.lastSeenMs + expiryMs;
  }

  /** The error for a member that cannot be tracked. */
  refusal(clientId: string, group: string, user: ShareUser = null): MqError | null {
    const { maxClients } = this.#options;
    if (this.#size < maxClients && this.userShares.allows(user)) return null;
    if (this.#groups.get(group)?.members.has(clientId) === true) return null;
    if (this.#size < maxClients) return this.userShares.refuse(user);
    return new MqError(
      'TOO_MANY_REQUESTS',
      `consumer groups have ${maxClients} members here, which is the limit; stop unused consumers, or raise the setting maxClients`,
    );
  }

  /**
   * A client received or pulled with this filter. Cheap while nothing changes.
   * @throws MqError TOO_MANY_REQUESTS at the limit on members, or on the topics of a member
   */
  used(
    clientId: string,
    group: string,
    topic: string,
    filter: string,
    user: ShareUser = null,
  ): void {
    const member = this.#member(clientId, group, user);
    if (member === null) {
      const refusal = this.refusal(clientId, group, user)!;
      this.#refused(group, new Map([[topic, filter]]), user);
      throw refusal;
    }
    if (member.topics.get(topic) === filter) return;
    if (!member.topics.has(topic) && member.topics.size >= TOPICS_MAX)
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `this member of group ${group} reads ${TOPICS_MAX} topics, which is the limit; read topic ${topic} with another group`,
      );
    this.#setFilter(group, member, topic, filter);
    this.#changed(group, this.#compare(group, member, [topic]), user);
  }

  /** Notes where a gRPC member continues, because it may never commit an offset. */
  pulled(clientId: string, { group, topic, queueId }: GroupQueue, nextOffset: number): void {
    const member = this.#groups.get(group)?.members.get(clientId);
    if (member?.topics.has(topic) !== true) return;
    member.pulled ??= new Map();
    if (!member.pulled.has(topic)) member.pulled.set(topic, new Map());
    member.pulled.get(topic)!.set(queueId, nextOffset);
  }

  /** What {@link pulled} has noted for the current members. */
  *pullPositions(): Iterable<GroupQueue & { readonly offset: number }> {
    for (const [group, { members }] of this.#groups)
      for (const { pulled } of members.values())
        for (const [topic, offsets] of pulled ?? NONE)
          for (const [queueId, offset] of offsets) yield { group, topic, queueId, offset };
  }

  /** Called when leadership ends: the members continue elsewhere. */
  forgetPulls(): void {
    for (const { members } of this.#groups.values())
      for (const { pulled } of members.values()) pulled?.clear();
  }

  /** Keeps a member that sends heartbeats, but may be too busy to poll. */
  seen(clientId: string, group: string): void {
    if (this.#groups.get(group)?.members.has(clientId) === true) this.#member(clientId, group);
    else {
      if (this.hasRefused(group)) this.#member(REFUSED_MEMBERS, group);
      this.#unknownSeen(group);
    }
  }

  /** The client registry has expired a client, which may still poll through another replica. */
  unregistered(clientId: string, group: string): void {
    const member = this.#groups.get(group)?.members.get(clientId);
    if (member !== undefined) member.isRegistered = false;
  }

  /** Removes a client that terminated. */
  gone(clientId: string, group: string): void {
    this.#goneAtMs.set(`${group}/${clientId}`, this.#options.clock.monotonicMs());
    dropOldest(this.#goneAtMs, GONE_MAX);
    this.#forget(clientId, group);
  }

  /** What members of a group disagree about now, by topic. */
  conflicts(group: string): readonly SubscriptionConflict[] {
    this.#dropSilent(group);
    const members = [...(this.#groups.get(group)?.members.values() ?? [])];
    const topics = new Set(members.flatMap((member) => [...member.topics.keys()]));
    const conflicts: SubscriptionConflict[] = [];
    for (const topic of [...topics].sort()) {
      const choices = choicesOf(members, topic);
      if (choices.length > 1) conflicts.push({ topic, choices });
    }
    if (conflicts.length > 0) this.#inconsistent.add(group);
    else this.#inconsistent.delete(group);
    return conflicts;
  }

  /**
   * The filter keys with which a group reads a topic: those of its members, or else that of the
   * last member that left. Empty if this replica has seen no member read the topic.
   */
  filtersOf(group: string, topic: string): readonly string[] {
    this.#dropSilent(group);
    const filters = this.filterCounts(group).get(topic);
    if (filters !== undefined) return [...filters.keys()];
    const left = this.#left.get(group)?.get(topic);
    return left === undefined ? [] : [left];
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_api_inconsistent_subscription_groups',
        'Consumer groups whose members subscribe differently, as far as this replica knows; "raftmq group describe" names them.',
        () => this.inconsistentGroups,
      ),
      counter(
        'raftmq_api_subscription_mismatches_total',
        'Times a member of a consumer group was found to subscribe differently from another one.',
        () => this.mismatches,
      ),
    ];
  }

  #expireForShares(): void {
    const { clock } = this.#options;
    if (clock.monotonicMs() < this.#sharesExpiredAtMs + SILENT_INTERVAL_MS) return;
    this.#sharesExpiredAtMs = Infinity;
    void runYielding(this.expireSteps(), pauseOn(clock)).then(() => {
      this.#sharesExpiredAtMs = clock.monotonicMs();
    });
  }

  /** Finds or adds a member; null at the limit, or at the user's share. */
  #member(clientId: string, groupName: string, user: ShareUser = null): Member | null {
    const member = this.#groups.get(groupName)?.members.get(clientId);
    if (member !== undefined) {
      member.lastSeenMs = this.#options.clock.monotonicMs();
      return member;
    }
    if (this.#size >= this.#options.maxClients) this.expire();
    if (this.#size >= this.#options.maxClients) return null;
    if (!this.userShares.allows(user)) this.#expireForShares();
    return this.userShares.allows(user) ? this.#add(clientId, groupName, user, false) : null;
  }

  #add(clientId: string, group: string, user: ShareUser, isPlaceholder: boolean): Member {
    if (!this.#groups.has(group))
      this.#groups.set(group, {
        members: new Map(),
        counts: new Map(),
        logLimiter: new LogRateLimiter(WARNING_INTERVAL_MS),
        sweptAtMs: -Infinity,
      });
    const member: Member = {
      clientId,
      user,
      isPlaceholder,
      topics: new Map(),
      declared: false,
      isRegistered: false,
      lastSeenMs: this.#options.clock.monotonicMs(),
    };
    this.#groups.get(group)!.members.set(clientId, member);
    if (isPlaceholder) this.#placeholders++;
    else this.#size++;
    this.userShares.add(user, 1);
    return member;
  }

  /** Adds filters to the group's placeholder. Different filters for one topic count as `*`. */
  #refused(group: string, topics: ReadonlyMap<string, string>, user: ShareUser): void {
    const { clock, groupExists } = this.#options;
    if (!this.hasRefused(group)) this.#forget(REFUSED_MEMBERS, group);
    const known = this.#groups.get(group)?.members.get(REFUSED_MEMBERS);
    if (
      known === undefined &&
      this.#placeholders >= PLACEHOLDERS_MAX &&
      groupExists?.(group) !== true
    )
      return;
    const member = known ?? this.#add(REFUSED_MEMBERS, group, null, true);
    member.lastSeenMs = clock.monotonicMs();
    const changed: string[] = [];
    for (const [topic, filter] of topics) {
      const before = member.topics.get(topic);
      if (before === filter || before === ALL_MESSAGES.key) continue;
      if (before === undefined && member.topics.size >= TOPICS_MAX) continue;
      this.#setFilter(group, member, topic, before === undefined ? filter : ALL_MESSAGES.key);
      changed.push(topic);
    }
    if (changed.length > 0) this.#changed(group, this.#compare(group, member, changed), user);
  }

  /** @param filter null removes the topic */
  #setFilter(group: string, { topics }: Member, topic: string, filter: string | null): void {
    const { counts } = this.#groups.get(group)!;
    const filters = counts.get(topic) ?? new Map<string, number>();
    const before = topics.get(topic);
    if (filter === null) topics.delete(topic);
    else {
      topics.set(topic, filter);
      filters.set(filter, (filters.get(filter) ?? 0) + 1);
    }
    if (before !== undefined && filters.set(before, filters.get(before)! - 1).get(before) === 0)
      filters.delete(before);
    if (filters.size === 0) counts.delete(topic);
    else counts.set(topic, filters);
  }

  /**
   * Whether another member disagrees about one of the topics. A sample suffices while all agree.
   */
  #compare(groupName: string, member: Member, topics: readonly string[]): boolean {
    const group = this.#groups.get(groupName);
    const nowMs = this.#options.clock.monotonicMs();
    if (group !== undefined && nowMs - group.sweptAtMs >= SILENT_INTERVAL_MS) {
      group.sweptAtMs = nowMs;
      this.#dropSilent(groupName);
    }
    let asked = 0;
    for (const other of group?.members.values() ?? []) {
      if (other === member) continue;
      if (++asked > ASKED_MAX) break;
      const topic =
        topics.find((name) => disagree(member, other, name)) ??
        (member.declared
          ? [...other.topics.keys()].find((n) => disagree(member, other, n))
          : undefined);
      if (topic === undefined) continue;
      this.mismatches++;
      this.#inconsistent.add(groupName);
      this.#warn(groupName, group!.logLimiter, topic, member, other);
      return true;
    }
    return false;
  }

  #warn(
    group: string,
    logLimiter: LogRateLimiter,
    topic: string,
    member: Member,
    other: Member,
  ): void {
    const suppressed = logLimiter.pass(this.#options.clock.monotonicMs());
    if (suppressed === null) return;
    this.#options.logger.warn(
      {
        group,
        topic,
        clientId: member.clientId,
        filter: shown(member.topics.get(topic)),
        otherClientId: other.clientId,
        otherFilter: shown(other.topics.get(topic)),
        suppressed,
      },
      'members of a consumer group subscribe differently, which delays messages; ' +
        'finish the deployment, or give them separate groups',
    );
  }

  #forget(clientId: string, groupName: string): void {
    const group = this.#groups.get(groupName);
    const member = group?.members.get(clientId);
    if (group === undefined || member === undefined) return;
    group.members.delete(clientId);
    if (member.isPlaceholder) this.#placeholders--;
    else this.#size--;
    this.userShares.add(member.user, -1);
    this.#keepFilters(groupName, member);
    for (const topic of member.topics.keys()) this.#setFilter(groupName, member, topic, null);
    this.#changed(groupName, false, member.user);
    if (group.members.size > 0) return;
    this.#groups.delete(groupName);
    this.#inconsistent.delete(groupName);
  }

  #keepFilters(group: string, { topics }: Member): void {
    const left = this.#left.get(group) ?? new Map<string, string>();
    this.#left.delete(group);
    for (const [topic, filter] of topics) {
      left.delete(topic);
      if (filter !== ALL_MESSAGES.key) left.set(topic, filter);
    }
    if (left.size === 0) return;
    dropOldest(left, TOPICS_MAX);
    this.#left.set(group, left);
    dropOldest(this.#left, GROUPS_LEFT_MAX);
  }

  #dropSilent(groupName: string): void {
    const oldestMs = this.#options.clock.monotonicMs() - this.#options.expiryMs;
    for (const member of this.#groups.get(groupName)?.members.values() ?? []) {
      if (!member.isRegistered && member.lastSeenMs < oldestMs)
        this.#forget(member.clientId, groupName);
    }
  }
}

function dropOldest(map: Map<string, unknown>, sizeMax: number): void {
  for (const key of map.keys()) {
    if (map.size <= sizeMax) return;
    map.delete(key);
  }
}

/** Shortens a filter for logging. */
function shown(filter: string | undefined): string {
  if (filter === undefined) return 'not subscribed';
  return filter.length > FILTER_LOGGED_MAX ? `${filter.slice(0, FILTER_LOGGED_MAX)}…` : filter;
}

/** Whether both members' subscriptions to the topic are known and differ. */
function disagree(a: Member, b: Member, topic: string): boolean {
  const filterA = choiceOf(a, topic);
  const filterB = choiceOf(b, topic);
  return filterA !== undefined && filterB !== undefined && filterA !== filterB;
}

/** undefined when nothing is known, null when the member does not subscribe to the topic. */
function choiceOf(member: Member, topic: string): string | null | undefined {
  return member.topics.get(topic) ?? (member.declared ? null : undefined);
}

function choicesOf(members: readonly Member[], topic: string): SubscriptionChoice[] {
  const clients = new Map<string | null, string[]>();
  for (const member of members) {
    const filter = choiceOf(member, topic);
    if (filter === undefined) continue;
    const ids = clients.get(filter);
    if (ids === undefined) clients.set(filter, [member.clientId]);
    else ids.push(member.clientId);
  }
  return [...clients]
    .map(([filter, ids]) => ({
      filter,
      clientCount: ids.length,
      clientIds: ids.slice(0, CLIENT_IDS_SHOWN_MAX),
    }))
    .sort((a, b) => b.clientCount - a.clientCount);
}

function sameTopics(a: ReadonlyMap<string, string>, b: ReadonlyMap<string, string>): boolean {
  return a.size === b.size && [...a].every(([topic, filter]) => b.get(topic) === filter);
}
