import {
  assert,
  BoundedMap,
  Listeners,
  MqError,
  type Logger,
  counter,
  gauge,
  type ProbedMetric,
  type ShareUser,
  type SchedulingClock,
} from '@raftmq/base';
import { ALL_MESSAGES, isGroupTopic } from '@raftmq/protocol';
import { REFUSED_MEMBERS, type ConsumerTable, type Member } from '../consumers/consumer-table.js';
import { SILENT_MS } from '../consumers/timings.js';
import { addCount } from '../common/counts.js';
import { getOrInsert } from '../common/maps.js';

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
  readonly clock: SchedulingClock;
  readonly logger: Logger;
  readonly consumerTable: ConsumerTable;
  readonly groupExists?: (group: string) => boolean;
}

/** The limit on tracked topics per member. */
const TOPICS_MAX = 1_024;
/** Groups without members whose filters are remembered. */
const GROUPS_LEFT_MAX = 1_024;
/** A client can name any group. Beyond this number, only existing groups get a placeholder. */
const PLACEHOLDERS_MAX = 1_024;
const CLIENT_IDS_SHOWN_MAX = 5;
const FILTER_LOGGED_MAX = 500;
/** How many members a new or changed member is compared with. */
const ASKED_MAX = 32;
const GONE_MAX = 1_024;
const NONE: ReadonlyMap<string, never> = new Map<string, never>();

/**
 * The subscriptions of the members in the `ConsumerTable`. Sees the Settings and heartbeats of
 * local clients and, on the leader, the filter of every receive and pull. It reports members that
 * differ, and rejects none, because they legitimately differ during a rolling deployment.
 */
export class SubscriptionWatch {
  /** How often a subscription mismatch was detected. */
  mismatches = 0;
  readonly #options: SubscriptionWatchOptions;
  readonly #table: ConsumerTable;
  /** Groups that had inconsistent subscriptions at their last check. */
  readonly #inconsistent = new Set<string>();
  /** The filter of the last member that left, by group and topic; `*` is not stored. */
  readonly #left = new BoundedMap<string, Map<string, string>>(GROUPS_LEFT_MAX);
  /** When members left, by `group/clientId`. */
  readonly #goneAtMs = new BoundedMap<string, number>(GONE_MAX);
  /** Called for a member that joins, leaves or changes. It may differ from another one. */
  readonly onChange = new Listeners<[group: string, differs: boolean, user: ShareUser]>();
  /** Called for a heartbeat of a member whose filters are unknown. */
  readonly onUnknownMember = new Listeners<[group: string]>();

  constructor(options: SubscriptionWatchOptions) {
    this.#options = options;
    this.#table = options.consumerTable;
    this.#table.onRemoved.add((member) => this.#removed(member));
    this.#table.onConnectionChanged.add(({ group, topics, user }) => {
      if (topics.size > 0) this.onChange.emit(group, false, user);
    });
  }

  /** Groups whose members disagree now. */
  inconsistentGroupNames(): string[] {
    return [...this.#inconsistent].filter((group) => this.conflicts(group).length > 0);
  }

  /** The groups whose members have subscriptions, which may include silent members. */
  subscribedGroups(): string[] {
    return [...this.#table.groups.keys()].filter((group) => this.filterCounts(group).size > 0);
  }

  /** Whether {@link ofMember} has all of a member's topics. */
  isDeclared(clientId: string, group: string): boolean {
    return this.#table.member(clientId, group)?.declared === true;
  }

  /** A live view, which may include silent members. */
  filterCounts(group: string): FilterCounts {
    return this.#table.groups.get(group)?.filterCounts ?? NONE;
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

  /** Whether a filter has members, and the connections of all of them have closed. */
  isDisconnected(group: string, topic: string, key: string): boolean {
    let left = this.filterCounts(group).get(topic)?.get(key) ?? 0;
    if (left === 0) return false;
    for (const { topics, closed } of this.#members(group)) {
      if (topics.get(topic) !== key) continue;
      if (closed === null) return false;
      left--;
      if (left === 0) return true;
    }
    return false;
  }

  /** Key of the filter by topic, as far as known here. */
  ofMember(clientId: string, group: string): ReadonlyMap<string, string> {
    return this.#table.member(clientId, group)?.topics ?? NONE;
  }

  /**
   * Records all subscriptions of a client: the filter key by topic.
   * @param source the client's own Settings or heartbeat, or another replica's report of them
   */
  declared(
    clientId: string,
    group: string,
    topics: ReadonlyMap<string, string>,
    source: 'client' | 'report' = 'client',
    user: ShareUser = null,
  ): void {
    const goneAtMs = this.#goneAtMs.get(`${group}/${clientId}`) ?? -Infinity;
    if (source === 'report' && this.#options.clock.monotonicMs() < goneAtMs + SILENT_MS) return;
    const member = clientId === REFUSED_MEMBERS ? null : this.#table.seen(clientId, group, user);
    if (member === null) return this.#refused(group, topics, user);
    const isKnown = member.declared && sameTopics(member.topics, topics);
    member.declared = true;
    if (isKnown) return;
    for (const topic of member.topics.keys()) this.#setFilter(member, topic, null);
    for (const [topic, filter] of topics) {
      if (member.topics.size < TOPICS_MAX) this.#setFilter(member, topic, filter);
    }
    this.onChange.emit(group, this.#compare(member, [...topics.keys()]), user);
  }

  /** Whether a member of the group was refused within the expiry time. */
  hasRefused(group: string): boolean {
    const placeholder = this.#table.member(REFUSED_MEMBERS, group);
    return placeholder !== undefined && !this.#table.isExpired(placeholder);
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
    const member = this.#table.seen(clientId, group, user);
    if (member === null) {
      const refusal = this.#table.refusal(clientId, group, user);
      assert(refusal !== null, 'a member that was not added has a refusal');
      this.#refused(group, new Map([[topic, filter]]), user);
      throw refusal;
    }
    if (member.topics.get(topic) === filter) return;
    if (!member.topics.has(topic) && member.topics.size >= TOPICS_MAX)
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `this member of group ${group} reads ${TOPICS_MAX} topics, which is the limit; read topic ${topic} with another group`,
      );
    this.#setFilter(member, topic, filter);
    this.onChange.emit(group, this.#compare(member, [topic]), user);
  }

  /** Records the heartbeat of a member, which may be too busy to poll. */
  seen(clientId: string, group: string, user: ShareUser = null): void {
    const member = this.#table.seen(clientId, group, user);
    if (member !== null && (member.declared || member.topics.size > 0)) return;
    if (this.hasRefused(group)) this.#table.seen(REFUSED_MEMBERS, group);
    this.onUnknownMember.emit(group);
  }

  /** Removes a client that terminated. */
  gone(clientId: string, group: string): void {
    this.#goneAtMs.set(`${group}/${clientId}`, this.#options.clock.monotonicMs());
    this.#table.remove(clientId, group);
  }

  /** What members of a group disagree about now, by topic. */
  conflicts(group: string): readonly SubscriptionConflict[] {
    this.#table.expireMembers(group);
    const members = [...this.#members(group)];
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
    this.#table.expireMembers(group);
    const filters = this.filterCounts(group).get(topic);
    if (filters !== undefined) return [...filters.keys()];
    const left = this.#left.get(group)?.get(topic);
    return left === undefined ? [] : [left];
  }

  /**
   * Whether a group has members, and all of them are known not to read a topic. A pull consumer that
   * assigns its own queues declares no subscription, so its pulls count too.
   */
  isUnsubscribed(group: string, topic: string): boolean {
    const counts = this.filterCounts(group);
    if (counts.size === 0 || counts.has(topic) || isGroupTopic(topic)) return false;
    const queues = [...(this.#table.cursors(group, topic)?.queues.values() ?? [])];
    return [...this.#members(group)].every(
      ({ declared, clientId }) => declared && !queues.some((cursors) => cursors.has(clientId)),
    );
  }

  metrics(): ProbedMetric[] {
    return [
      gauge(
        'raftmq_api_inconsistent_subscription_groups',
        'Consumer groups whose members subscribe differently, as far as this replica knows; "raftmq group describe" names them.',
        () => this.inconsistentGroupNames().length,
      ),
      counter(
        'raftmq_api_subscription_mismatches_total',
        'Times a member of a consumer group was found to subscribe differently from another one.',
        () => this.mismatches,
      ),
    ];
  }

  #members(group: string): Iterable<Member> {
    return this.#table.groups.get(group)?.members.values() ?? [];
  }

  /** Adds filters to the group's placeholder. Different filters for one topic count as `*`. */
  #refused(group: string, topics: ReadonlyMap<string, string>, user: ShareUser): void {
    if (!this.hasRefused(group)) {
      this.#table.remove(REFUSED_MEMBERS, group);
      const isFull = this.#table.placeholders >= PLACEHOLDERS_MAX;
      if (isFull && this.#options.groupExists?.(group) !== true) return;
    }
    const member = this.#table.seen(REFUSED_MEMBERS, group);
    assert(member !== null, 'no limit refuses the placeholder of refused members');
    const changed: string[] = [];
    for (const [topic, filter] of topics) {
      const before = member.topics.get(topic);
      if (before === filter || before === ALL_MESSAGES.key) continue;
      if (before === undefined && member.topics.size >= TOPICS_MAX) continue;
      this.#setFilter(member, topic, before === undefined ? filter : ALL_MESSAGES.key);
      changed.push(topic);
    }
    if (changed.length > 0) this.onChange.emit(group, this.#compare(member, changed), user);
  }

  /** @param filter null removes the topic */
  #setFilter(member: Member, topic: string, filter: string | null): void {
    const counts = this.#table.groupOf(member).filterCounts;
    const filters = counts.get(topic) ?? new Map<string, number>();
    const before = member.topics.get(topic);
    if (filter === null) member.topics.delete(topic);
    else {
      member.topics.set(topic, filter);
      addCount(filters, filter, 1);
    }
    if (before !== undefined) {
      assert(filters.has(before), 'the filter of a member is counted in its group');
      addCount(filters, before, -1);
    }
    if (filters.size === 0) counts.delete(topic);
    else counts.set(topic, filters);
  }

  /**
   * Whether another member disagrees about one of the topics. A sample suffices while all agree.
   */
  #compare(member: Member, topics: readonly string[]): boolean {
    let asked = 0;
    for (const other of this.#members(member.group)) {
      if (other === member) continue;
      if (this.#table.isExpired(other)) {
        this.#table.remove(other.clientId, other.group);
        continue;
      }
      if (++asked > ASKED_MAX) break;
      const topic = disputedTopic(member, other, topics);
      if (topic === undefined) continue;
      this.mismatches++;
      this.#inconsistent.add(member.group);
      this.#warn(topic, member, other);
      return true;
    }
    return false;
  }

  #warn(topic: string, member: Member, other: Member): void {
    const { group } = member;
    const { warnings } = this.#table.groupOf(member);
    const suppressed = warnings.pass(this.#options.clock.monotonicMs());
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

  #removed(member: Member): void {
    const { group, topics, user } = member;
    if (this.#table.groupOf(member).members.size === 0) this.#inconsistent.delete(group);
    if (topics.size === 0) return;
    this.#keepFilters(member);
    for (const topic of topics.keys()) this.#setFilter(member, topic, null);
    this.onChange.emit(group, false, user);
  }

  #keepFilters(member: Member): void {
    const { group, topics, declared } = member;
    // The last member decides, if it has named all of its topics.
    const isFinal = declared && this.#table.groupOf(member).members.size === 0;
    const earlier = isFinal ? undefined : this.#left.get(group);
    const left = earlier ?? new BoundedMap<string, string>(TOPICS_MAX);
    this.#left.delete(group);
    for (const [topic, filter] of topics) {
      left.delete(topic);
      left.set(topic, filter);
    }
    if (left.size > 0) this.#left.set(group, left);
  }
}

/** Shortens a filter for logging. */
function shown(filter: string | undefined): string {
  if (filter === undefined) return 'not subscribed';
  return filter.length > FILTER_LOGGED_MAX ? `${filter.slice(0, FILTER_LOGGED_MAX)}…` : filter;
}

/** The first of `topics` about which two members disagree, or else one that only `other` reads. */
function disputedTopic(
  member: Member,
  other: Member,
  topics: readonly string[],
): string | undefined {
  const isDisputed = (topic: string): boolean => disagree(member, other, topic);
  const topic = topics.find(isDisputed);
  if (topic !== undefined || !member.declared) return topic;
  return [...other.topics.keys()].find(isDisputed);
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
    getOrInsert(clients, filter, () => []).push(member.clientId);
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
