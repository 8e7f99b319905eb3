import { type Clock } from '@raftmq/base';
import { storedQueueOffset } from '@raftmq/protocol';
import { type GroupQueue, type PullRequest, type PullResult } from '../../messaging.js';
import { type Delivery } from '../../state/deliveries/rows.js';
import { type Tables } from '../../state/tables/tables.js';
import { type MessagingProbe } from '../common/probe.js';
import { type MessagingSettings } from '../common/settings.js';
import { type PollRegistry } from './poll-registry.js';
import { type Puller } from './puller.js';
import { type ReceiveCall } from './waiting-calls.js';

export interface QueueSharesOptions {
  readonly tables: Tables;
  readonly polls: PollRegistry;
  readonly clock: Clock;
  readonly settings: Pick<MessagingSettings, 'pulledQueueHoldMs'>;
  readonly probe: MessagingProbe;
}

/** A queue in the hands of classic members. All times in this file are on the monotonic clock. */
interface Hold {
  sinceMs: number;
  untilMs: number;
  lockedUntilMs: number;
}

/** What is known of one topic of a group with classic members. */
interface TopicShares {
  /** By queue id. */
  readonly holds: (Hold | undefined)[];
  /** Members of version 5, and until when each counts. */
  readonly receivers: Map<string, number>;
  /** Until then, classic members may be behind what was consumed by lease. */
  sharedUntilMs: number;
}

/** Classic members stop consuming so long after they have locked a queue. */
const LOCKED_MS = 30_000;
/** What a classic member needs at most to hear of a rebalance, take its queues and commit there. */
const CATCH_UP_MS = 60_000;
/** A member of version 5 counts for so many hold times behind the end of its last poll. */
const RECEIVER_HOLDS = 3;
/** Of one group and topic. Further ones receive as well, but make the share of version 5 no larger. */
const RECEIVERS_MAX = 1_024;
/** A pull waits for a part of the hold time only: the next one says that its member still has the queue. */
const PULLS_PER_HOLD = 3;
/** A pull looks so often whether the leases of its new queue have ended. */
const HANDOVER_LOOK_MS = 100;
/** Consumed messages that one pull passes over, in about 1 ms. */
const SKIP_MAX = 50_000;

/**
 * Shares the queues of a topic out between the classic members of a group, which pull, and those that receive by lease. A queue
 * is the classic members' while they use it; leases are given from all others. See `docs/adr/0024-groups-of-both-protocols.md`.
 *
 * All of it is memory of one replica. Where that is missing or wrong, messages come twice; none is lost.
 */
export class QueueShares {
  readonly #options: QueueSharesOptions;
  /** Only groups with classic members that share queues out. */
  readonly #groups = new Map<string, Map<string, TopicShares>>();
  #changed: (group: string) => void = () => undefined;

  constructor(options: QueueSharesOptions) {
    this.#options = options;
  }

  /** Who wants to know that {@link receivers} may be another number now. */
  watch(changed: (group: string) => void): void {
    this.#changed = changed;
  }

  /** Whether the group has classic members that share queues out. */
  setRemoting(group: string, hasMembers: boolean): void {
    if (hasMembers === this.#groups.has(group)) return;
    if (hasMembers) this.#groups.set(group, new Map());
    else this.#groups.delete(group);
    this.#options.polls.wakeGroup(group);
  }

  forgetTopic(topic: string): void {
    for (const topics of this.#groups.values()) topics.delete(topic);
  }

  /** A member of version 5 has left a group, or with null all of them. */
  receiverGone(clientId: string, group: string | null): void {
    for (const name of group === null ? this.#groups.keys() : [group]) {
      const topics = [...(this.#groups.get(name)?.values() ?? [])];
      if (topics.filter(({ receivers }) => receivers.delete(clientId)).length > 0)
        this.#tellChange(name);
    }
  }

  /** How many members of version 5 receive from all of these topics, as far as this broker group has them. */
  receivers(group: string, topics: readonly string[]): number {
    const nowMs = this.#options.clock.monotonicMs();
    const [first, ...others] = topics.flatMap((topic) => this.#of(group, topic)?.receivers ?? []);
    if (first === undefined) return 0;
    const isEverywhere = (clientId: string): boolean =>
      [first, ...others].every((receivers) => (receivers.get(clientId) ?? 0) > nowMs);
    return [...first.keys()].filter(isEverywhere).length;
  }

  /**
   * A receive call looks for messages.
   * @returns for a queue id, the milliseconds for which classic members have it, 0 or less = they have not; null without such members
   */
  heldFor(call: ReceiveCall): ((queueId: number) => number) | null {
    const shares = this.#of(call.group, call.topic);
    if (shares === undefined) return null;
    const { clock, settings } = this.#options;
    const nowMs = clock.monotonicMs();
    const untilMs = Math.max(nowMs, call.deadlineMs) + RECEIVER_HOLDS * settings.pulledQueueHoldMs;
    shares.sharedUntilMs = Math.max(shares.sharedUntilMs, untilMs + CATCH_UP_MS);
    if (call.request.isRemoting !== true) this.#noteReceiver(shares, call, nowMs, untilMs);
    return (queueId) => endOf(shares.holds[queueId]) - nowMs;
  }

  /** A classic member has shown that the queue is its own. */
  used(queue: GroupQueue): void {
    const shares = this.#of(queue.group, queue.topic);
    if (shares !== undefined) this.#hold(shares, queue);
  }

  /** An orderly classic member has locked a queue, or given it up; every replica hears of that. */
  locked(queue: GroupQueue, isLocked: boolean): void {
    const shares = this.#of(queue.group, queue.topic);
    const hold = shares === undefined ? null : this.#hold(shares, queue);
    if (hold === null) return;
    hold.lockedUntilMs = isLocked ? this.#options.clock.monotonicMs() + LOCKED_MS : 0;
    if (!isLocked) this.#options.polls.wake(queue.topic, queue.group);
  }

  /** Whether the group has classic members, and has lately consumed the topic by lease too. */
  isShared({ group, topic, queueId }: GroupQueue): boolean {
    const shares = this.#of(group, topic);
    if (shares === undefined) return false;
    const { tables, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    if (tables.delivery(group, topic, queueId)?.state.quiet === false)
      shares.sharedUntilMs = Math.max(shares.sharedUntilMs, nowMs + CATCH_UP_MS);
    return nowMs < shares.sharedUntilMs;
  }

  /** As `Puller.pull`. In a shared topic it leaves out what was consumed by lease. */
  pull(request: PullRequest, puller: Puller): Promise<PullResult> {
    const shares = this.#of(request.group, request.topic);
    const hold = shares === undefined ? null : this.#hold(shares, request);
    return hold !== null && this.isShared(request)
      ? this.#pullShared(request, hold, puller)
      : puller.pull(request);
  }

  async #pullShared(request: PullRequest, hold: Hold, puller: Puller): Promise<PullResult> {
    const { tables, clock, settings } = this.#options;
    const { group, topic, queueId } = request;
    const holdMs = settings.pulledQueueHoldMs;
    const pollingMs = Math.min(request.pollingMs, holdMs / PULLS_PER_HOLD);
    const stateNow = (): Delivery | undefined => tables.delivery(group, topic, queueId)?.state;
    const before = stateNow();
    if (clock.monotonicMs() < hold.sinceMs + holdMs && isAnyOut(before, clock.wallMs())) {
      await new Promise<void>((resolve) =>
        clock.setTimer(Math.min(pollingMs, HANDOVER_LOOK_MS), resolve),
      );
      return { records: [], nextOffset: request.offset, misplaced: null };
    }
    const offset = firstUnconsumed(before, request.offset);
    const result = await puller.pull({ ...request, offset, pollingMs });
    const state = stateNow();
    const isLeft = (record: Buffer): boolean =>
      state?.isConsumed(storedQueueOffset(record)) !== true;
    return { ...result, records: result.records.filter(isLeft) };
  }

  /** @returns null when there is no such queue */
  #hold(shares: TopicShares, { topic, queueId }: GroupQueue): Hold | null {
    const { tables, clock, settings } = this.#options;
    let hold = shares.holds[queueId];
    if (hold === undefined) {
      if (!(queueId >= 0 && queueId < tables.topics.get(topic)!.readQueues)) return null;
      hold = shares.holds[queueId] = { sinceMs: 0, untilMs: -Infinity, lockedUntilMs: -Infinity };
    }
    const nowMs = clock.monotonicMs();
    if (endOf(hold) <= nowMs) hold.sinceMs = nowMs;
    hold.untilMs = nowMs + settings.pulledQueueHoldMs;
    return hold;
  }

  #noteReceiver(
    { receivers }: TopicShares,
    { group, request: { clientId } }: ReceiveCall,
    nowMs: number,
    untilMs: number,
  ): void {
    const knownUntilMs = receivers.get(clientId) ?? 0;
    if (knownUntilMs <= nowMs) {
      for (const [other, otherUntilMs] of receivers)
        if (otherUntilMs <= nowMs) receivers.delete(other);
      if (receivers.size >= RECEIVERS_MAX) return;
    }
    receivers.set(clientId, Math.max(knownUntilMs, untilMs));
    if (knownUntilMs <= nowMs) this.#tellChange(group);
  }

  #tellChange(group: string): void {
    this.#options.probe.sharesChanged++;
    this.#changed(group);
  }

  /** undefined when the group has no classic members, or the topic does not exist. */
  #of(group: string, topic: string): TopicShares | undefined {
    const topics = this.#groups.get(group);
    if (topics === undefined) return undefined;
    let shares = topics.get(topic);
    if (shares === undefined && this.#options.tables.topics.has(topic))
      topics.set(topic, (shares = { holds: [], receivers: new Map(), sharedUntilMs: -Infinity }));
    return shares;
  }
}

function endOf(hold: Hold | undefined): number {
  return hold === undefined ? -Infinity : Math.max(hold.untilMs, hold.lockedUntilMs);
}

/** Whether somebody may be working on a message of the queue. @param nowMs wall clock */
function isAnyOut(state: Delivery | undefined, nowMs: number): boolean {
  for (const { count } of state?.holdings(nowMs) ?? []) if (count > 0) return true;
  return false;
}

function firstUnconsumed(state: Delivery | undefined, fromOffset: number): number {
  if (state === undefined) return fromOffset;
  let offset = Math.max(fromOffset, state.committedOffset);
  for (let left = SKIP_MAX; left > 0 && state.isConsumed(offset); left--) offset++;
  return offset;
}
