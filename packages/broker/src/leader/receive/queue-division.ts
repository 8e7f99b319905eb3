import { Listeners, sleep, type GroupMs } from '@raftmq/base';
import { storedQueueOffset } from '@raftmq/protocol';
import { type GroupQueue, type PullRequest, type PullResult } from '../../messaging.js';
import { type Delivery } from '../../state/deliveries/rows.js';
import { type ConsumerTable } from '../consumers/consumer-table.js';
import { type PollRegistry } from './poll-registry.js';
import { type Puller } from './puller.js';
import { type ReceiveCall } from './waiting-calls.js';
import { RECHECK_MS, RETURN_MS } from '../consumers/timings.js';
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

  /**
   * Registers a receive call, and reports which queues remoting consumers hold.
   * @returns a function from queue id to the remaining hold time in milliseconds (0 or less if the
   *   queue is free); null if the group has no remoting consumers
   */
  heldFor(call: ReceiveCall): ((queueId: number) => number) | null {
    const division = this.#of(call.group, call.topic);
    if (division === undefined) return null;
    const { clock, settings } = this.#options;
    const nowMs = clock.monotonicMs();
    const untilMs = Math.max(nowMs, call.deadlineMs) + RECEIVER_HOLDS * settings.pulledQueueHoldMs;
    division.mixedUntilMs = Math.max(division.mixedUntilMs, untilMs + RETURN_MS);
    if (call.request.isRemoting !== true) this.#noteReceiver(call, nowMs, untilMs);
    const { group, topic } = call;
    return (queueId) => this.#heldUntilMs(division, { group, topic, queueId }) - nowMs;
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

  /** Like `Puller.pull`, but in a topic with both kinds of consumers it omits messages that were consumed by lease. */
  pull(request: PullRequest, puller: Puller): Promise<PullResult> {
    const division = this.#of(request.group, request.topic);
    const hold = division === undefined ? null : this.#hold(division, request);
    return hold !== null && this.isMixed(request)
      ? this.#pullMixed(request, hold, puller)
      : puller.pull(request);
  }

  async #pullMixed(request: PullRequest, hold: Hold, puller: Puller): Promise<PullResult> {
    const { tables, clock, settings } = this.#options;
    const { group, topic, queueId } = request;
    const holdMs = settings.pulledQueueHoldMs;
    const pollingMs = Math.min(request.pollingMs, holdMs / PULLS_PER_HOLD);
    const stateNow = (): Delivery | undefined => tables.delivery(group, topic, queueId)?.state;
    const before = stateNow();
    if (clock.monotonicMs() < hold.sinceMs + holdMs && isAnyOut(before, clock.wallMs())) {
      await sleep(clock, Math.min(pollingMs, RECHECK_MS));
      return { records: [], nextOffset: request.offset, misplaced: null };
    }
    const offset = firstUnconsumed(before, request.offset);
    const result = await puller.pull({ ...request, offset, pollingMs, followerRead: undefined });
    const state = stateNow();
    const isLeft = (record: Buffer): boolean =>
      state?.isConsumed(storedQueueOffset(record)) !== true;
    return { ...result, records: result.records.filter(isLeft) };
  }

  #heldUntilMs({ holds }: TopicDivision, queue: GroupQueue): number {
    const lock = this.#options.consumerTable.lockOf(queue);
    return Math.max(holds[queue.queueId]?.untilMs ?? -Infinity, lock?.heldUntilMs ?? -Infinity);
  }

  /** @returns null when there is no such queue */
  #hold(division: TopicDivision, queue: GroupQueue): Hold | null {
    const { tables, clock, settings } = this.#options;
    const { topic, queueId } = queue;
    const nowMs = clock.monotonicMs();
    let hold = division.holds[queueId];
    if (hold === undefined) {
      if (!(queueId >= 0 && queueId < tables.topics.get(topic)!.readQueues)) return null;
      hold = division.holds[queueId] = { sinceMs: nowMs, untilMs: nowMs };
    } else if (this.#heldUntilMs(division, queue) <= nowMs) hold.sinceMs = nowMs;
    hold.untilMs = nowMs + settings.pulledQueueHoldMs;
    return hold;
  }

  #noteReceiver({ group, topic, request }: ReceiveCall, nowMs: number, untilMs: number): void {
    const member = this.#options.consumerTable.member(request.clientId, group);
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

/**
 * Whether a consumer may still be processing a message of the queue.
 */
function isAnyOut(state: Delivery | undefined, nowMs: GroupMs): boolean {
  for (const { count } of state?.holdings(nowMs) ?? []) if (count > 0) return true;
  return false;
}

function firstUnconsumed(state: Delivery | undefined, fromOffset: number): number {
  if (state === undefined) return fromOffset;
  let offset = Math.max(fromOffset, state.committedOffset);
  for (let left = SKIP_MAX; left > 0 && state.isConsumed(offset); left--) offset++;
  return offset;
}
