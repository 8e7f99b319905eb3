import { Listeners } from '@raftmq/base';
import { type GroupQueue, type PullRequest, type ReceiveRequest } from '../../messaging.js';
import { type Delivery } from '../../state/deliveries/rows.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import { type PollRegistry } from './poll-registry.js';
import { RETURN_MS } from '../consumers/timings.js';
import { type LeaderContext } from '../common/context.js';

export interface QueueDivisionOptions extends LeaderContext {
  readonly consumerTable: ConsumerTable;
  readonly polls: PollRegistry;
}

/** A queue held by remoting consumers. All times in this file are on the monotonic clock. */
interface Hold {
  sinceMs: number;
  untilMs: number;
}

/** The state of one topic for a consumer group that has remoting consumers. */
interface TopicDivision {
  /** By queue id. */
  readonly holds: (Hold | undefined)[];
  /** Until this time, the offsets of remoting consumers may lag behind consumption by lease. */
  mixedUntilMs: number;
}

/** A gRPC consumer counts as a member for this many hold times after its last poll ends. */
const RECEIVER_HOLDS = 3;
/** A pull waits for only a fraction of the hold time, so that the next pull renews the hold. */
const PULLS_PER_HOLD = 3;
/** The maximum number of consumed messages that one pull skips, which takes about 1 ms. */
const SKIP_MAX = 50_000;

/**
 * Divides a topic's queues within a mixed consumer group, between remoting consumers that pull and
 * consumers that receive by lease. Remoting consumers hold a queue while they use it; leases are
 * granted from all other queues. See `docs/internals/adr/0024-groups-of-both-protocols.md`.
 *
 * This state is not replicated. If it is missing or stale, messages may be delivered twice, but
 * none is lost.
 */
export class QueueDivision {
  readonly #options: QueueDivisionOptions;
  /** Contains only consumer groups with remoting consumers that divide queues among themselves. */
  readonly #groups = new Map<string, Map<string, TopicDivision>>();
  /** Called when a group must rebalance, for example because {@link receivers} may have changed. */
  readonly onChange = new Listeners<[group: string]>();

  constructor(options: QueueDivisionOptions) {
    this.#options = options;
  }

  /** Records whether the group has remoting consumers that divide queues among themselves. */
  setRemoting(group: string, hasMembers: boolean): void {
    if (hasMembers === this.#groups.has(group)) return;
    if (hasMembers) this.#groups.set(group, new Map());
    else this.#groups.delete(group);
    this.#options.polls.wakeGroup(group);
  }

  hasRemoting(group: string): boolean {
    return this.#groups.has(group);
  }

  forgetTopic(topic: string): void {
    for (const topics of this.#groups.values()) topics.delete(topic);
  }

  /** Called when a gRPC consumer leaves a consumer group, or (with null) all groups. */
  receiverGone(clientId: string, group: string | null): void {
    const { consumerTable } = this.#options;
    for (const name of group === null ? consumerTable.groupsOf(clientId) : [group]) {
      const member = consumerTable.member(clientId, name);
      if (member?.receivesUntilMs === undefined) continue;
      delete member.receivesUntilMs;
      this.notifyChange(name);
    }
  }

  /** The number of gRPC consumers that receive from all the given topics that exist here. */
  receivers(
    group: string,
    topics: readonly string[],
    isLeftOut?: (clientId: string) => boolean,
  ): number {
    const { consumerTable, tables, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const existing = topics.filter((topic) => tables.topics.has(topic));
    if (existing.length === 0) return 0;
    return [...(consumerTable.groups.get(group)?.members.values() ?? [])].filter(
      ({ clientId, receivesUntilMs }) =>
        existing.every((topic) => (receivesUntilMs?.get(topic) ?? 0) > nowMs) &&
        isLeftOut?.(clientId) !== true,
    ).length;
  }

  /** Records that the group consumes a topic by lease. `deadlineMs` ends the long polling. */
  noteReceive({ request, deadlineMs }: { request: ReceiveRequest; deadlineMs: number }): void {
    const division = this.#of(request.group, request.topic);
    if (division === undefined) return;
    const { clock, settings } = this.#options;
    const nowMs = clock.monotonicMs();
    const untilMs = Math.max(nowMs, deadlineMs) + RECEIVER_HOLDS * settings.pulledQueueHoldMs;
    division.mixedUntilMs = Math.max(division.mixedUntilMs, untilMs + RETURN_MS);
    if (request.isRemoting !== true) this.#noteReceiver(request, nowMs, untilMs);
  }

  /** Renews the hold of a pull. @returns the time for which it may long poll */
  notePull(request: PullRequest): number {
    const { pollingMs } = request;
    if (request.isBroadcasting === true) return pollingMs;
    this.used(request);
    if (!this.sharesWithLeases(request)) return pollingMs;
    return Math.min(pollingMs, this.#options.settings.pulledQueueHoldMs / PULLS_PER_HOLD);
  }

  /** The time for which remoting consumers still hold a queue; 0 or less if it is free. */
  heldMs(group: string, topic: string, queueId: number): number {
    const division = this.#of(group, topic);
    if (division === undefined) return 0;
    const untilMs = this.#heldUntilMs(division, { group, topic, queueId });
    return untilMs - this.#options.clock.monotonicMs();
  }

  /** Renews the hold on a queue that a remoting consumer has just used. */
  used(queue: GroupQueue): void {
    const division = this.#of(queue.group, queue.topic);
    if (division !== undefined) this.#hold(division, queue);
  }

  /** Called on every replica when an orderly remoting consumer unlocks a queue. */
  unlocked({ topic, group }: GroupQueue): void {
    this.#options.polls.wake(topic, group);
  }

  /** Whether the group has remoting consumers and also consumed the topic by lease recently. */
  isMixed({ group, topic, queueId }: GroupQueue): boolean {
    const division = this.#of(group, topic);
    if (division === undefined) return false;
    const { tables, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    if (tables.delivery(group, topic, queueId)?.state.quiet === false)
      division.mixedUntilMs = Math.max(division.mixedUntilMs, nowMs + RETURN_MS);
    return nowMs < division.mixedUntilMs;
  }

  /** Whether a pull has a hold on a queue that the group also consumes by lease. */
  sharesWithLeases(request: PullRequest): boolean {
    return this.#holdOf(request) !== undefined && this.isMixed(request);
  }

  /** Whether a queue was acquired recently, and a consumer may still be processing a lease of it. */
  awaitsLeases(queue: GroupQueue): boolean {
    const { tables, clock, settings } = this.#options;
    const sinceMs = this.#holdOf(queue)?.sinceMs ?? -Infinity;
    if (clock.monotonicMs() >= sinceMs + settings.pulledQueueHoldMs) return false;
    const state = tables.delivery(queue.group, queue.topic, queue.queueId)?.state;
    for (const { count } of state?.holdings(clock.wallMs()) ?? []) if (count > 0) return true;
    return false;
  }

  #holdOf({ group, topic, queueId }: GroupQueue): Hold | undefined {
    return this.#of(group, topic)?.holds[queueId];
  }

  #heldUntilMs({ holds }: TopicDivision, queue: GroupQueue): number {
    const lock = this.#options.consumerTable.lockOf(queue);
    return Math.max(holds[queue.queueId]?.untilMs ?? -Infinity, lock?.heldUntilMs ?? -Infinity);
  }

  #hold(division: TopicDivision, queue: GroupQueue): void {
    const { tables, clock, settings } = this.#options;
    const { topic, queueId } = queue;
    const nowMs = clock.monotonicMs();
    let hold = division.holds[queueId];
    if (hold === undefined) {
      if (!(queueId >= 0 && queueId < tables.topics.get(topic)!.readQueues)) return;
      hold = division.holds[queueId] = { sinceMs: nowMs, untilMs: nowMs };
    } else if (this.#heldUntilMs(division, queue) <= nowMs) hold.sinceMs = nowMs;
    hold.untilMs = nowMs + settings.pulledQueueHoldMs;
  }

  #noteReceiver({ group, topic, clientId }: ReceiveRequest, nowMs: number, untilMs: number): void {
    const member = this.#options.consumerTable.member(clientId, group);
    if (member === undefined) return;
    member.receivesUntilMs ??= new Map();
    const knownUntilMs = member.receivesUntilMs.get(topic) ?? 0;
    member.receivesUntilMs.set(topic, Math.max(knownUntilMs, untilMs));
    if (knownUntilMs <= nowMs) this.notifyChange(group);
  }

  /** Makes the group's remoting members divide the queues again. */
  notifyChange(group: string): void {
    this.#options.probe.divisionsChanged++;
    this.onChange.emit(group);
  }

  /** Returns undefined if the group has no remoting consumers or the topic does not exist. */
  #of(group: string, topic: string): TopicDivision | undefined {
    const topics = this.#groups.get(group);
    if (topics === undefined) return undefined;
    let division = topics.get(topic);
    if (division === undefined && this.#options.tables.topics.has(topic))
      topics.set(topic, (division = { holds: [], mixedUntilMs: -Infinity }));
    return division;
  }
}

/** Skips a limited number of the messages that were consumed under a lease. */
export function firstUnconsumed(state: Delivery, fromOffset: number): number {
  let offset = Math.max(fromOffset, state.committedOffset);
  for (let left = SKIP_MAX; left > 0 && state.isConsumed(offset); left--) offset++;
  return offset;
}
