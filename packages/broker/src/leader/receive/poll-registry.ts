import {
  MqError,
  type Clock,
  UserShares,
  type ShareUser,
  schedulerOf,
  type Scheduler,
  type GroupMs,
} from '@raftmq/base';
import { type DueItem } from '../../state/common/due-queue.js';
import { type ApplyEffects } from '../../state/tables/tables.js';
import { Alarm } from '../common/alarm.js';
import { responseMs } from '../common/delivery-cost.js';

/** The prefix of a pull call's {@link Poll.filterKey}. */
export const PULL_KEY = 'pull/';

/** A long polling receive or pull call that waits for messages. */
export interface Poll {
  readonly topic: string;
  readonly group: string;
  /** The consumer of lite topics, which has its own subscriptions; null for all other consumers. */
  readonly clientId: string | null;
  /** One queue, or null for all. */
  readonly queueId: number | null;
  /** Equal for polls that can be served by the same messages. */
  readonly filterKey: string;
  /** Maintained by the registry. */
  place: PollPlace | null;
  /** Whether the call has its response or error. */
  readonly settled?: boolean;
  /**
   * Tries to serve the poll now.
   * @returns null if the poll is being served and no longer waits; otherwise the group time of
   *   the next attempt
   */
  attempt(): GroupMs | null;
  /** Called when the long polling timeout expires without a message. */
  timedOut(): void;
  /** Called when the poll must end with an error. */
  failed(error: MqError): void;
}

/** The position of a waiting poll in the registry. */
export interface PollPlace extends DueItem {
  readonly poll: Poll;
  readonly user: ShareUser;
  readonly waitQueue: WaitQueue;
}

/** A consumer of lite topics. */
export interface LiteClient {
  readonly topic: string;
  readonly group: string;
  readonly clientId: string;
}

export interface PollLimits {
  /** Waiting polls per (topic, group, queue), and per consumer of lite topics. */
  readonly maxPollersPerQueue: number;
  readonly maxPollers: number;
}

/** Polls that the same messages can serve, oldest first. */
interface WaitQueue extends DueItem {
  readonly key: string;
  readonly pollGroup: PollGroup;
  /** The queue that its pulls read; null for receive calls. */
  readonly pulledQueueId: number | null;
  readonly polls: Set<Poll>;
  /** Whether there was a wake-up since the last attempt. */
  isWoken: boolean;
}

/** All wait queues on one topic of one consumer group, or of one consumer of lite topics. */
interface PollGroup {
  readonly topic: string;
  readonly group: string;
  readonly clientId: string | null;
  readonly waitQueues: Map<string, WaitQueue>;
  /** Counts of waiting polls: index 0 for polls on all queues, then one index per queue. */
  readonly counts: number[];
  /** All its wait queues are woken and deferred, so that another wake-up has no effect. */
  isDeferred: boolean;
}

/** What applied entries have changed in one topic. */
interface TopicChange {
  /** The queues that got messages. */
  readonly queueIds: number[];
  /** The consumer groups whose progress has changed. */
  readonly groups: Set<string>;
}

/** The waiters on one topic: groups by name, and consumers of lite topics by {@link clientKey}. */
interface TopicWaiters {
  readonly groups: Map<string, PollGroup>;
  readonly clients: Map<string, PollGroup>;
}

/**
 * Long polling: holds receive and pull calls until messages arrive or their timeout expires.
 *
 * Polls that the same messages can serve share one wait queue. A wake-up serves each wait queue
 * from the front and stops at the first poll that finds nothing, so its cost is the number of polls
 * served plus the number of wait queues. What does not fit into the time for deliveries
 * is deferred.
 *
 * A pull without a time for its next attempt waits at the end of its queue. Applied entries wake it
 * only with a message in that queue, or with a change of its consumer group.
 */
export class PollRegistry {
  readonly userShares = new UserShares({
    name: 'polls',
    unit: 'waiting polls',
    remedy: 'use fewer polling threads, or raise the setting maxPollers',
    limit: () => this.#limits.maxPollers,
    used: () => this.size,
  });
  /** The number of waiting polls. */
  size = 0;
  readonly #clock: Clock<GroupMs>;
  readonly #scheduler: Scheduler;
  readonly #limits: PollLimits;
  readonly #topics = new Map<string, TopicWaiters>();
  readonly #deadlines: Alarm<PollPlace>;
  readonly #recheck: Alarm<WaitQueue>;
  #changedTopics = new Map<string, TopicChange>();
  /** Consumer groups whose polls must be retried in all topics. */
  #changedGroups = new Set<string>();
  #changedClients: LiteClient[] = [];
  /** The number of poll groups of each consumer group. */
  readonly #groupCounts = new Map<string, number>();
  /** The wait queues to serve in later turns, by topic. The topics take turns. */
  readonly #deferred = new Map<string, Set<WaitQueue>>();
  #isDeferredQueued = false;

  constructor(clock: Clock<GroupMs>, limits: PollLimits) {
    this.#clock = clock;
    this.#scheduler = schedulerOf(clock);
    this.#limits = limits;
    this.#deadlines = new Alarm(clock, (place) => {
      this.remove(place.poll);
      place.poll.timedOut();
    });
    this.#recheck = new Alarm(clock, (waitQueue) => this.#serve(waitQueue));
  }

  /**
   * Suspends a poll until it is woken or times out.
   * @param deadlineMs the long polling timeout, on the monotonic clock
   * @param recheckAtMs the time that the poll's last attempt returned
   * @throws MqError TOO_MANY_REQUESTS if too many polls are waiting
   */
  park(poll: Poll, deadlineMs: number, recheckAtMs: GroupMs, user: ShareUser = null): void {
    // An attempt whose filter rejects all records suspends its poll again before it returns.
    this.remove(poll);
    this.userShares.check(user);
    const pollGroup = this.#pollGroup(poll);
    const queueKey = (poll.queueId ?? -1) + 1;
    const waiting = pollGroup.counts[queueKey] ?? 0;
    if (this.size >= this.#limits.maxPollers || waiting >= this.#limits.maxPollersPerQueue) {
      this.#dropIfEmpty(pollGroup);
      throw new MqError(
        'TOO_MANY_REQUESTS',
        `polling full: ${waiting} polls of group ${poll.group} wait on topic ${poll.topic}, ${this.size} in all; ` +
          'use fewer polling threads or a larger batch size',
      );
    }
    pollGroup.counts[queueKey] = waiting + 1;
    this.size++;
    this.userShares.add(user, 1);
    const waitQueue = waitQueueOf(pollGroup, poll);
    waitQueue.polls.add(poll);
    pollGroup.isDeferred = false;
    const place: PollPlace = { poll, user, waitQueue, dueMs: deadlineMs, heapIndex: -1 };
    poll.place = place;
    this.#deadlines.set(place, deadlineMs);
    const dueMs = this.#monotonic(recheckAtMs);
    if (waitQueue.heapIndex < 0 || dueMs < waitQueue.dueMs) this.#recheck.set(waitQueue, dueMs);
  }

  /** Removes a poll. Does nothing if the poll is not waiting. */
  remove(poll: Poll): void {
    const { place } = poll;
    if (place === null) return;
    poll.place = null;
    this.#deadlines.clear(place);
    const { waitQueue } = place;
    const { pollGroup } = waitQueue;
    waitQueue.polls.delete(poll);
    this.size--;
    this.userShares.add(place.user, -1);
    pollGroup.counts[(poll.queueId ?? -1) + 1]!--;
    if (waitQueue.polls.size > 0) return;
    this.#recheck.clear(waitQueue);
    pollGroup.waitQueues.delete(waitQueue.key);
    this.#dropIfEmpty(pollGroup);
  }

  /**
   * Wakes the polls affected by applied entries. The wake-up runs in a microtask after the Raft
   * driver returns, so each poll is retried once for any number of entries.
   */
  applied({ arrivals, groupsChanged, touched }: ApplyEffects): void {
    if (this.size === 0) return;
    if (this.#changedTopics.size + this.#changedGroups.size + this.#changedClients.length === 0)
      queueMicrotask(() => this.#wakeAffected());
    for (const { topic, queueId } of arrivals) this.#changeOf(topic).queueIds.push(queueId);
    for (const group of groupsChanged) this.#changedGroups.add(group);
    for (const { topic, group, clientId } of touched) {
      if (clientId === undefined) this.#changeOf(topic).groups.add(group);
      else this.#changedClients.push({ topic, group, clientId });
    }
  }

  /**
   * Retries the polls on a topic, for one consumer group or (with null) for all.
   * @param queueIds if given, the only queues at whose end a pull is retried
   */
  wake(topic: string, group: string | null, queueIds?: ReadonlySet<number>): void {
    const groups = this.#topics.get(topic)?.groups;
    if (groups === undefined) return;
    if (group === null)
      for (const pollGroup of [...groups.values()]) this.#servePollGroup(pollGroup, queueIds);
    else this.#servePollGroup(groups.get(group), queueIds);
  }

  /** Retries the polls of a consumer of lite topics. */
  wakeClient({ topic, group, clientId }: LiteClient): void {
    const pollGroup = this.#topics.get(topic)?.clients.get(clientKey(group, clientId));
    if (pollGroup === undefined) return;
    this.#servePollGroup(pollGroup);
  }

  /** Retries all polls of a consumer group after its configuration changed. */
  wakeGroup(group: string): void {
    if (!this.#groupCounts.has(group)) return;
    for (const { groups, clients } of [...this.#topics.values()]) {
      this.#servePollGroup(groups.get(group));
      for (const pollGroup of [...clients.values()])
        if (pollGroup.group === group) this.#servePollGroup(pollGroup);
    }
  }

  /** The consumer groups that have waiting polls on a topic. */
  groupsOf(topic: string): string[] {
    return [...(this.#topics.get(topic)?.groups.keys() ?? [])];
  }

  /** The consumer groups that have waiting receive calls on a topic. */
  receivingGroupsOf(topic: string): string[] {
    return [...(this.#topics.get(topic)?.groups.values() ?? [])].flatMap(({ group, waitQueues }) =>
      [...waitQueues.values()].some(({ pulledQueueId }) => pulledQueueId === null) ? group : [],
    );
  }

  /** Ends a consumer group's waiting pull calls on a topic with an empty response. */
  endPulls(topic: string, group: string): void {
    const waitQueues = this.#topics.get(topic)?.groups.get(group)?.waitQueues.values() ?? [];
    const pulls = [...waitQueues].flatMap(({ pulledQueueId, polls }) =>
      pulledQueueId === null ? [] : [...polls],
    );
    this.#end(pulls, (poll) => poll.timedOut());
  }

  /** Ends the polls of a consumer group now, as their timeout would. */
  timeOutGroup(group: string): void {
    const ended: Poll[] = [];
    for (const { groups } of this.#topics.values())
      for (const { polls } of groups.get(group)?.waitQueues.values() ?? [])
        for (const poll of polls) ended.push(poll);
    this.#end(ended, (poll) => poll.timedOut());
  }

  /** Fails every poll, or those of one topic. */
  failAll(error: MqError, topic: string | null = null): void {
    const failed: Poll[] = [];
    for (const waiters of topic === null ? this.#topics.values() : [this.#topics.get(topic)]) {
      if (waiters === undefined) continue;
      for (const { waitQueues } of [...waiters.groups.values(), ...waiters.clients.values()])
        for (const { polls } of waitQueues.values()) for (const poll of polls) failed.push(poll);
    }
    this.#end(failed, (poll) => poll.failed(error));
  }

  /** Removes the polls at once. Many get their responses over several turns. */
  #end(polls: readonly Poll[], respond: (poll: Poll) => void): void {
    for (const poll of polls) this.remove(poll);
    for (const poll of polls)
      this.#scheduler.run('deliveries', () => {
        this.#scheduler.reserve('deliveries', responseMs(0));
        // The timeout of a call that a retry has replaced would return the retry's leases.
        if (poll.settled !== true) respond(poll);
      });
  }

  /** Cancels all timers. Call {@link failAll} first. */
  stop(): void {
    this.#deadlines.stop();
    this.#recheck.stop();
    this.#deferred.clear();
  }

  #changeOf(topic: string): TopicChange {
    let change = this.#changedTopics.get(topic);
    if (change === undefined)
      this.#changedTopics.set(topic, (change = { queueIds: [], groups: new Set() }));
    return change;
  }

  #wakeAffected(): void {
    const changedTopics = this.#changedTopics;
    const changedGroups = this.#changedGroups;
    this.#changedTopics = new Map();
    this.#changedGroups = new Set();
    const changedClients = this.#changedClients;
    this.#changedClients = [];
    for (const [topic, { queueIds, groups }] of changedTopics) {
      const arrivals = new Set(queueIds);
      for (const group of arrivals.size > 0 ? [null] : groups) this.wake(topic, group, arrivals);
    }
    for (const group of changedGroups) this.wakeGroup(group);
    for (const client of changedClients) this.wakeClient(client);
  }

  get #isSliceOver(): boolean {
    return !this.#scheduler.hasTime('deliveries');
  }

  #defer(waitQueue: WaitQueue): void {
    const { topic } = waitQueue.pollGroup;
    this.#deferred.set(topic, (this.#deferred.get(topic) ?? new Set<WaitQueue>()).add(waitQueue));
    this.#scheduleDeferred();
  }

  #scheduleDeferred(): void {
    if (!this.#isDeferredQueued) this.#scheduler.queue('deliveries', () => this.#serveDeferred());
    this.#isDeferredQueued = true;
  }

  #serveDeferred(): void {
    this.#isDeferredQueued = false;
    for (const [topic, waitQueues] of this.#deferred) {
      if (this.#isSliceOver) return this.#scheduleDeferred();
      for (const waitQueue of waitQueues) {
        waitQueues.delete(waitQueue);
        this.#serve(waitQueue);
        if (this.#isSliceOver) break;
      }
      this.#deferred.delete(topic);
      if (waitQueues.size > 0) this.#deferred.set(topic, waitQueues);
    }
  }

  #servePollGroup(pollGroup: PollGroup | undefined, queueIds?: ReadonlySet<number>): void {
    if (pollGroup === undefined || pollGroup.isDeferred) return;
    const woken: WaitQueue[] = [];
    for (const waitQueue of pollGroup.waitQueues.values()) {
      const { pulledQueueId, heapIndex } = waitQueue;
      const isAtEnd = pulledQueueId !== null && heapIndex < 0;
      if (!isAtEnd || queueIds?.has(pulledQueueId) !== false) woken.push(waitQueue);
    }
    const isDeferred = this.#isSliceOver && woken.length === pollGroup.waitQueues.size;
    for (const waitQueue of woken) {
      waitQueue.isWoken = true;
      this.#serve(waitQueue);
    }
    pollGroup.isDeferred = isDeferred;
  }

  #serve(waitQueue: WaitQueue): void {
    waitQueue.pollGroup.isDeferred = false;
    for (const poll of waitQueue.polls) {
      if (this.#isSliceOver) return this.#defer(waitQueue);
      const { place } = poll;
      this.#scheduler.enter('deliveries');
      const recheckAtMs = poll.attempt();
      waitQueue.isWoken = false;
      if (recheckAtMs !== null) {
        this.#recheck.set(waitQueue, this.#monotonic(recheckAtMs));
        return;
      }
      if (poll.place === place) this.remove(poll);
    }
  }

  /** Converts group time to the monotonic clock. */
  #monotonic(atGroupMs: GroupMs): number {
    return this.#clock.monotonicMs() + Math.max(0, atGroupMs - this.#clock.wallMs());
  }

  #pollGroup({ topic, group, clientId }: Poll): PollGroup {
    let waiters = this.#topics.get(topic);
    if (waiters === undefined) {
      waiters = { groups: new Map(), clients: new Map() };
      this.#topics.set(topic, waiters);
    }
    const [among, key] = placeOf(waiters, group, clientId);
    let pollGroup = among.get(key);
    if (pollGroup === undefined) {
      pollGroup = { topic, group, clientId, waitQueues: new Map(), counts: [0], isDeferred: false };
      this.#groupCounts.set(group, (this.#groupCounts.get(group) ?? 0) + 1);
      among.set(key, pollGroup);
    }
    return pollGroup;
  }

  #dropIfEmpty({ topic, group, clientId, waitQueues }: PollGroup): void {
    const waiters = this.#topics.get(topic);
    if (waitQueues.size > 0 || waiters === undefined) return;
    const [among, key] = placeOf(waiters, group, clientId);
    among.delete(key);
    const count = this.#groupCounts.get(group)! - 1;
    if (count === 0) this.#groupCounts.delete(group);
    else this.#groupCounts.set(group, count);
    if (waiters.groups.size + waiters.clients.size === 0) this.#topics.delete(topic);
  }
}

function placeOf(
  { groups, clients }: TopicWaiters,
  group: string,
  clientId: string | null,
): readonly [among: Map<string, PollGroup>, key: string] {
  return clientId === null ? [groups, group] : [clients, clientKey(group, clientId)];
}

function clientKey(group: string, clientId: string): string {
  return `${group}/${clientId}`;
}

function waitQueueOf(pollGroup: PollGroup, { filterKey: key, queueId }: Poll): WaitQueue {
  let waitQueue = pollGroup.waitQueues.get(key);
  if (waitQueue === undefined) {
    waitQueue = {
      key,
      pollGroup,
      pulledQueueId: key.startsWith(PULL_KEY) ? queueId : null,
      polls: new Set(),
      isWoken: false,
      dueMs: Infinity,
      heapIndex: -1,
    };
    pollGroup.waitQueues.set(key, waitQueue);
  }
  return waitQueue;
}
