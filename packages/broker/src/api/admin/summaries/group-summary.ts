import { type Clock, type MeterWindow, type Slicer, type GroupMs } from '@raftmq/base';
import {
  ALL_MESSAGES,
  deadLetterTopic,
  propertyName,
  retryTopic,
  storedMessageId,
  storedProperty,
  storedQueueOffset,
  storedTag,
  type MessageFilter,
} from '@raftmq/protocol';
import { addressOfConnection, type adminProto, type ProtoComplete } from '@raftmq/rpc';
import { type Reply } from '../wire/response.js';
import {
  isUnsubscribed,
  type GroupProgress,
  groupProgress,
  type ProgressSource,
} from '../../common/consumer-progress.js';
import { groupToWire, wireConflicts } from '../wire/group.js';
import { rateOf, RECENT, type Traffic } from '../../common/traffic.js';
import { type GroupMembers } from '../../../cluster/peers/member-list.js';
import { type PendingTimers } from '../../../leader/timers/pending-timers.js';
import { type LaneStatus } from '../../../leader/lanes/lanes.js';
import { type MessagingService } from '../../../leader/messaging-service.js';
import { type ReadTest } from '../../../leader/query/found-message.js';
import { READABLE } from '../../../messaging.js';
import { nullIfUnavailable } from '../../../state/combined-log.js';
import { type OpenDelivery } from '../../../state/deliveries/delivery.js';
import { type DeliveryRow, type GroupRow, type TopicRow } from '../../../state/tables/tables.js';
import { type FilteredBacklog, ReadBudget, tagHashesOf } from '../../common/filtered-backlog.js';
import {
  type BlockerKind,
  blockerKind,
  classifyHeads,
  lateAfterMs,
  type QueueHead,
  stallLimits,
  type StallLimits,
} from './blockers.js';
import { type QueueMessages } from './queue-messages.js';
import { RECENT_DEAD_LETTERS_MS, type RecentDeadLetters } from './recent-dead-letters.js';
import { SILENT_MS } from '../../../leader/consumers/timings.js';
import { HOUR, MINUTE } from '../../../leader/common/statistics-windows.js';

/** The newest messages of a queue that are compared with an SQL filter. */
const SQL_SAMPLE = 64;
/** Messages that are read for examples of their tags. */
const TAG_SAMPLE = 16;
const FILTER_LENGTH_MAX = 200;
/** The shortest window of `Traffic` that always covers `RECENT_DEAD_LETTERS_MS`. */
const LAST_MINUTES = { spanMs: 2 * HOUR.stepMs, stepMs: HOUR.stepMs };
const NO_DEAD_LETTERS = { waiting: 0, recent: 0 };

export type GroupSummary = ProtoComplete<adminProto.GroupSummary> & {
  readonly group: { readonly name: string };
  readonly lane: LaneStatus | null;
  readonly deadLetters: number;
  readonly topics: readonly adminProto.SubscriptionSummary[];
};

export interface GroupSummarySource {
  readonly progress: ProgressSource;
  /** Separate from the backlog of `progress`, which remembers one range per queue. */
  readonly samples: FilteredBacklog;
  readonly messages: QueueMessages;
  readonly recentDeadLetters: RecentDeadLetters;
  readonly messaging: MessagingService;
  readonly traffic: Traffic;
  /** See `Quotas.isLimited`. */
  readonly isLimited: (group: string) => boolean;
  /** The clock of `traffic`. */
  readonly clock: Pick<Clock, 'wallMs'>;
  /** The clock of the log's timestamps. */
  readonly groupClock: Pick<Clock<GroupMs>, 'wallMs'>;
}

/** What the summaries of one response share. */
export interface Pass {
  readonly slicer: Slicer;
  readonly budget: ReadBudget;
  readonly members: ReadonlyMap<string, GroupMembers>;
  /** An operator's limit; 0 = see `stallLimits`. */
  readonly stalledAfterMs: number;
  readonly delayedRetries: Pick<PendingTimers, 'countOf'>;
  /** When this leader was elected, by the clock of the log. */
  readonly electedAtMs: GroupMs;
}

/** A consumer group's lag in one topic. An age is -1 if it is unknown. */
export interface Backlog {
  readonly group: string;
  readonly topic: string;
  readonly lag: number;
  /** The part of the lag that was delivered. */
  readonly inFlight: number;
  /** The age of the oldest message of the lag, and of the oldest that was not delivered. */
  readonly lagMs: number;
  readonly readyMs: number;
  /** How long an ordered or held message has stopped a queue at this leader; -1 if none has. */
  readonly blockedMs: number;
}

/** By group and topic: the store time of the oldest message, while the offsets stay the same. */
type OldestTimes = WeakMap<GroupRow, Map<string, { key: string; atMs: GroupMs | null }>>;

interface Queue {
  readonly progress: GroupProgress;
  readonly row: DeliveryRow | undefined;
  readonly head: QueueHead | null;
  readonly retrying: number;
}

/** Summarizes consumer groups: their lag, their rates, and the messages that block them. */
export class GroupSummaries {
  readonly #source: GroupSummarySource;
  readonly #startedAtMs: GroupMs;
  readonly #oldest: OldestTimes = new WeakMap();
  readonly #oldestReady: OldestTimes = new WeakMap();

  constructor(source: GroupSummarySource) {
    this.#source = source;
    this.#startedAtMs = source.groupClock.wallMs();
  }

  async summarize(group: GroupRow, pass: Pass): Promise<GroupSummary> {
    return this.#summarize(group, await this.#queues(group, pass), pass);
  }

  /** The figures for metrics. */
  async backlogs(group: GroupRow, pass: Pass): Promise<Backlog[]> {
    const { progress: source, messaging } = this.#source;
    const { name } = group.config;
    const undelivered = (progress: GroupProgress): GroupProgress => {
      const { topic, queueId, committedOffset, lag } = progress;
      const state = source.tables.delivery(name, topic, queueId)?.state;
      const pulled =
        messaging.clientManagedOffsets.holderOf({ group: name, topic, queueId }, committedOffset)
          ?.count ?? 0;
      return {
        ...progress,
        committedOffset: Math.max(state?.nextOffset ?? 0, committedOffset + pulled),
        inFlight: 0,
        lag: Math.max(0, lag - Math.max(progress.inFlight, pulled)),
      };
    };
    const backlogs: Backlog[] = [];
    const queues = await this.#queues(group, pass);
    const blockers = blockersOf(queues, this.#limits(group, pass)).filter(
      (one) => one.kind >= blockerKind.HELD,
    );
    for (const [topic, own] of groupBy(queues, (queue) => queue.progress.topic)) {
      if (isUnsubscribed(this.#source.progress, name, topic)) continue;
      const filters = this.#filters(name, topic);
      const lagging = own.map(({ progress }) => progress).filter(({ lag }) => lag > 0);
      const ready = lagging.map(undelivered).filter(({ lag }) => lag > 0);
      const lag = total(lagging, (queue) => queue.lag);
      const inFlight = lag - total(ready, (queue) => queue.lag);
      const lagMs = await this.#lagMs(group, lagging, filters, pass);
      const readyMs =
        inFlight === 0 ? lagMs : await this.#lagMs(group, ready, filters, pass, this.#oldestReady);
      const blocked = blockers
        .filter(({ message }) => message.topic === topic)
        .map(({ message, stalledMs }) => Math.min(message.openMs, stalledMs));
      const blockedMs = Math.min(Math.max(-1, ...blocked), this.#ageMs(pass.electedAtMs));
      backlogs.push({ group: name, topic, lag, inFlight, lagMs, readyMs, blockedMs });
      if (pass.slicer.isDue) await pass.slicer.pause();
    }
    return backlogs;
  }

  /** @param countMax the limit on open messages */
  async inspect(
    group: GroupRow,
    countMax: number,
    pass: Pass,
    mayRead: ReadTest,
  ): Promise<Reply<'InspectGroup'> & { readonly summary: GroupSummary }> {
    const { messages, messaging } = this.#source;
    const { name } = group.config;
    const queues = await this.#queues(group, pass);
    const summary = await this.#summarize(group, queues, pass);
    const details: adminProto.QueueDetail[] = [];
    for (const { progress, head } of queues) {
      const filters = this.#filters(name, progress.topic);
      const lagMs =
        progress.lag === 0
          ? 0
          : this.#ageMs(await messages.oldestStoredAtMs([progress], filters, pass.slicer));
      details.push({ progress, lagMs, clientId: head?.message.clientId ?? '' });
    }
    const openMessages: adminProto.OpenMessage[] = [];
    for (const message of this.#openMessages(queues, countMax, pass)) {
      openMessages.push(await this.#identify(name, message, mayRead));
      if (pass.slicer.isDue) await pass.slicer.pause();
    }
    const topics: adminProto.SubscriptionSummary[] = [];
    const unmatchedTags: adminProto.TopicTags[] = [];
    for (const one of summary.topics as readonly adminProto.SubscriptionSummary[]) {
      const { topic, blocker, unmatched } = one;
      topics.push({ ...one, blocker: blocker && (await this.#identify(name, blocker, mayRead)) });
      const tags = unmatched > 0 ? await this.#newestTags(topic, queues, mayRead) : [];
      if (tags.length > 0) unmatchedTags.push({ topic, tags });
    }
    const conflicts = wireConflicts(messaging.subscriptions.conflicts(name));
    return {
      summary: { ...summary, topics },
      queues: details,
      conflicts,
      openMessages,
      unmatchedTags,
    };
  }

  async #queues(group: GroupRow, pass: Pass): Promise<readonly Queue[]> {
    const { progress: source, groupClock } = this.#source;
    const { name } = group.config;
    const queues: Queue[] = [];
    for (const known of [this.#oldest.get(group), this.#oldestReady.get(group)])
      for (const topic of known?.keys() ?? [])
        if (!group.deliveries.has(topic)) known!.delete(topic);
    for (const progress of await pass.slicer.run(groupProgress(source, name, pass.budget))) {
      if (progress.lag + progress.inFlight === 0) {
        queues.push({ progress, row: undefined, head: null, retrying: 0 });
        continue;
      }
      const row = source.tables.delivery(name, progress.topic, progress.queueId) ?? undefined;
      const retrying = row?.state.retryingCount(groupClock.wallMs()) ?? 0;
      queues.push({ progress, row, head: this.#head(group, progress, row, pass), retrying });
      if (pass.slicer.isDue) await pass.slicer.pause();
    }
    return queues;
  }

  #head(
    { config }: GroupRow,
    progress: GroupProgress,
    row: DeliveryRow | undefined,
    pass: Pass,
  ): QueueHead | null {
    const { messaging, groupClock } = this.#source;
    const { name: group } = config;
    const { topic, queueId, committedOffset } = progress;
    const nowMs = groupClock.wallMs();
    const stalledMs = nowMs - Math.max(row?.movedAtMs ?? 0, this.#startedAtMs);
    if (row !== undefined) {
      const { kind, openCount, nextOffset } = row.state;
      for (const first of row.state.openDeliveries(nowMs)) {
        // Messages that a filter skips also count as consumed.
        const isOvertaken =
          nextOffset - first.offset > openCount &&
          this.#filters(group, topic).every((filter) => filter === ALL_MESSAGES);
        const message = this.#openMessage(row, progress, first, nowMs, pass);
        const askedLeftMs = first.isClientTimed ? first.visibleAtMs - nowMs : null;
        return {
          message,
          openCount,
          stalledMs,
          isOrdered: kind === 'ordered',
          isOvertaken,
          askedLeftMs,
        };
      }
    }
    const holder = messaging.clientManagedOffsets.holderOf(
      { group, topic, queueId },
      committedOffset,
    );
    const member = pass.members
      .get(group)
      ?.members.find((one) => one.clientId === holder?.name || one.connectionId === holder?.name);
    if (holder === null || member === undefined) return null;
    const heldMs = Math.round(Math.min(holder.heldMs, stalledMs));
    return {
      message: {
        ...unidentified(progress, committedOffset),
        clientId: member.clientId,
        attempt: 0,
        retrying: false,
        openMs: heldMs,
        heldMs,
        visibleAtMs: 0,
      },
      openCount: Math.min(holder.count, progress.lag),
      stalledMs,
      isOrdered: messaging.consumerTable.isOrderly(group, topic),
      isOvertaken: false,
      askedLeftMs: null,
    };
  }

  #openMessage(
    { group }: DeliveryRow,
    progress: GroupProgress,
    open: OpenDelivery,
    nowMs: GroupMs,
    { members }: Pass,
  ): adminProto.OpenMessage {
    const member = members.get(group)?.members.find((one) => one.connectionId === open.clientId);
    return {
      ...unidentified(progress, open.offset),
      clientId: member?.clientId ?? addressOfConnection(open.clientId),
      attempt: open.attempts,
      retrying: open.isRetrying,
      openMs: this.#ageMs(open.firstAtMs, nowMs),
      heldMs: this.#ageMs(open.lastAtMs, nowMs),
      visibleAtMs: this.#source.messaging.clockCorrections.toWallMs(open.visibleAtMs),
    };
  }

  /** The first open message of each queue, then the second, and so on. */
  *#openMessages(
    queues: readonly Queue[],
    countMax: number,
    pass: Pass,
  ): Iterable<adminProto.OpenMessage> {
    const nowMs = this.#source.groupClock.wallMs();
    const turns = queues
      .filter(({ head }) => head !== null)
      .map((queue) => ({ queue, rest: queue.row?.state.openDeliveries(nowMs)[Symbol.iterator]() }));
    for (let count = 0; count < countMax && turns.length > 0;) {
      const turn = turns.shift()!;
      const { head, row, progress } = turn.queue;
      const step = turn.rest?.next();
      if (head!.message.attempt === 0) yield head!.message;
      else if (step?.done !== false) continue;
      else {
        turns.push(turn);
        yield this.#openMessage(row!, progress, step.value, nowMs, pass);
      }
      count++;
    }
  }

  async #summarize(group: GroupRow, queues: readonly Queue[], pass: Pass): Promise<GroupSummary> {
    const { progress, messaging } = this.#source;
    const { name } = group.config;
    const blockers = blockersOf(queues, this.#limits(group, pass));
    const topics: adminProto.SubscriptionSummary[] = [];
    for (const [topic, own] of groupBy(queues, (queue) => queue.progress.topic)) {
      const worst = blockers.find(({ message }) => message.topic === topic);
      topics.push(await this.#subscription(group, topic, own, worst, pass));
    }
    const letters = progress.tables.topics.get(deadLetterTopic(name));
    const { waiting, recent } = letters ? await this.#deadLetters(letters) : NO_DEAD_LETTERS;
    return {
      group: groupToWire(progress.tables.metadata, group.config),
      clientIds: [...new Set(pass.members.get(name)?.members.map(({ clientId }) => clientId))],
      sharedClientId: [...(pass.members.get(name)?.sharedIds ?? [])][0] ?? '',
      refusedFilter: messaging.outcomes.refusedFilterOf(group, SILENT_MS),
      orderly: messaging.consumerTable.hasLocks(name),
      lane: messaging.lanes.statusOf(name),
      rateLimited: this.#source.isLimited(name),
      deadLetters: waiting,
      delayedRetries: pass.delayedRetries.countOf(retryTopic(name)),
      lastMinute: this.#outcomes(group, MINUTE),
      lastHour: this.#outcomes(group, HOUR),
      recentDeadLetters: recent,
      recentMessages:
        recent === 0 ? 0 : total(topics, ({ topic }) => this.#recentMessages(group, topic)),
      deletedUnread: progress.tables.deletedUnread.of(name).map((one) => ({
        ...one,
        lastAtMs: messaging.clockCorrections.toWallMs(one.lastAtMs),
      })),
      conflictTopic:
        messaging.subscriptions.conflicts(name)[0]?.topic ??
        messaging.overlaps.waitingTopic(name) ??
        '',
      topics,
    };
  }

  #outcomes(group: GroupRow, window: MeterWindow): adminProto.DeliveryOutcomes | undefined {
    const outcomes = this.#source.messaging.outcomes.of(group);
    const nowMs = this.#source.groupClock.wallMs();
    return (
      outcomes && {
        delivered: outcomes.delivered.within(window, nowMs).messages,
        succeeded: outcomes.succeeded.within(window, nowMs).messages,
        failed: outcomes.failed.within(window, nowMs).messages,
      }
    );
  }

  async #deadLetters(letters: TopicRow): Promise<typeof NO_DEAD_LETTERS> {
    const { progress, recentDeadLetters, groupClock } = this.#source;
    const from = progress.consumeQueues.minOffset(letters.config.name, 0);
    const end = letters.queues[0]?.endOffset ?? from;
    const waiting = end - from - letters.resolved.countFrom(from);
    if (waiting === 0) return NO_DEAD_LETTERS;
    const start = await recentDeadLetters.startOf(letters, from, end, groupClock.wallMs());
    return { waiting, recent: Math.max(0, end - start - letters.resolved.countFrom(start)) };
  }

  /** Deliveries beyond the sends count as redeliveries, as far as `maxAttempts` allows. */
  #recentMessages({ config }: GroupRow, topic: string): number {
    const { traffic, clock } = this.#source;
    const nowMs = clock.wallMs();
    const inRate = rateOf(traffic.topic(topic)?.sent, LAST_MINUTES, nowMs);
    const outRate = rateOf(traffic.reader(topic, config.name)?.received, LAST_MINUTES, nowMs);
    const rate = Math.max(Math.min(inRate, outRate), outRate / config.maxAttempts);
    return Math.round((rate * RECENT_DEAD_LETTERS_MS) / 1_000);
  }

  async #subscription(
    group: GroupRow,
    topic: string,
    queues: readonly Queue[],
    worst: Blocker | undefined,
    pass: Pass,
  ): Promise<adminProto.SubscriptionSummary> {
    const { progress: source, messaging, traffic, clock } = this.#source;
    const { name } = group.config;
    const filters = this.#filters(name, topic);
    const lagging = queues.map(({ progress }) => progress).filter(({ lag }) => lag > 0);
    const retrying = total(queues, (queue) => queue.retrying);
    const nowMs = clock.wallMs();
    return {
      topic,
      lag: total(lagging, ({ lag }) => lag),
      lagEstimated: queues.some(({ progress }) => progress.lagEstimated),
      lagMs: await this.#lagMs(group, lagging, filters, pass),
      inFlight: total(queues, ({ head }) => head?.openCount ?? 0) - retrying,
      retrying,
      inRate: rateOf(traffic.topic(topic)?.sent, RECENT, nowMs),
      outRate: rateOf(traffic.reader(topic, name)?.received, RECENT, nowMs),
      unreadable:
        ((source.tables.topics.get(topic)?.config.permission ?? READABLE) & READABLE) === 0,
      filter: messaging.subscriptions.filtersOf(name, topic)[0]?.slice(0, FILTER_LENGTH_MAX) ?? '',
      // A lane may rightly select none of the newest messages.
      unmatched:
        messaging.lanes.shareOf(name, topic) === null
          ? await this.#unmatched(topic, queues, filters, pass)
          : 0,
      blocker: worst?.message ?? null,
      blockerKind: worst?.kind ?? blockerKind.NONE,
      unservedMs: this.#unservedMs(queues, pass),
      lateAfterMs: lateAfterMs(
        queues.flatMap(({ head }) => head ?? []),
        this.#limits(group, pass),
      ),
      unsubscribed: isUnsubscribed(source, name, topic),
      waitReason: await this.#waitReason(name, lagging, pass),
    };
  }

  /** See `SubscriptionSummary.wait_reason`. */
  async #waitReason(group: string, lagging: readonly GroupProgress[], pass: Pass): Promise<string> {
    let reason = '';
    for (const { topic, queueId, committedOffset } of lagging) {
      const rule = this.#source.messaging.readRules.waitAt(
        { group, topic, queueId },
        committedOffset,
      );
      if (rule === null) return '';
      reason ||= rule;
      if (pass.slicer.isDue) await pass.slicer.pause();
    }
    return reason;
  }

  #limits(group: GroupRow, { stalledAfterMs }: Pass): StallLimits {
    return stallLimits(this.#source.messaging.outcomes.longestHoldOf(group), stalledAfterMs);
  }

  /** See `SubscriptionSummary.unserved_ms`. */
  #unservedMs(queues: readonly Queue[], { electedAtMs }: Pass): number {
    const ledMs = this.#ageMs(electedAtMs);
    const isUnserved = ({ row, head }: Queue): boolean =>
      row !== undefined &&
      (head === null ? row.movedAtMs < electedAtMs : head.message.heldMs > ledMs);
    return queues.some(isUnserved) ? ledMs : -1;
  }

  async #lagMs(
    group: GroupRow,
    lagging: readonly GroupProgress[],
    filters: readonly MessageFilter[],
    { slicer }: Pick<Pass, 'slicer'>,
    times = this.#oldest,
  ): Promise<number> {
    if (lagging.length === 0) return 0;
    const { messages, progress } = this.#source;
    const { topic } = lagging[0]!;
    const key = [
      progress.tables.topics.get(topic)?.epoch,
      ...filters.map((filter) => filter.key),
      ...lagging.map(
        ({ queueId, committedOffset }) =>
          `${queueId}:${Math.max(committedOffset, progress.consumeQueues.minOffset(topic, queueId))}`,
      ),
    ].join(' ');
    let known = times.get(group);
    if (known === undefined) times.set(group, (known = new Map<string, never>()));
    let oldest = known.get(topic);
    if (oldest?.key !== key || oldest.atMs === null) {
      oldest = { key, atMs: await messages.oldestStoredAtMs(lagging, filters, slicer) };
      known.set(topic, oldest);
    }
    return this.#ageMs(oldest.atMs);
  }

  /** See `SubscriptionSummary.unmatched`. */
  async #unmatched(
    topic: string,
    queues: readonly Queue[],
    filters: readonly MessageFilter[],
    { slicer }: Pass,
  ): Promise<number> {
    const { progress: source, samples } = this.#source;
    if (filters.length === 0 || filters.includes(ALL_MESSAGES)) return 0;
    const topicEpoch = source.tables.topics.get(topic)?.epoch ?? 0;
    const isTags = tagHashesOf(filters) !== null;
    let unmatched = 0;
    for (const { progress } of queues) {
      const { queueId, maxOffset: endOffset, refused } = progress;
      const minOffset = source.consumeQueues.minOffset(topic, queueId);
      if (endOffset <= minOffset) continue;
      if (isTags) {
        if (refused === 0) return 0;
        unmatched += refused;
        continue;
      }
      const fromOffset = Math.max(minOffset, endOffset - SQL_SAMPLE);
      const run = { topic, topicEpoch, queueId, fromOffset, endOffset };
      const found = await slicer.run(samples.count(run, filters, new ReadBudget()));
      if (found.messages > 0 || found.isEstimate) return 0;
      unmatched += endOffset - fromOffset;
    }
    return unmatched === 0 ? -1 : unmatched;
  }

  async #newestTags(topic: string, queues: readonly Queue[], mayRead: ReadTest): Promise<string[]> {
    const own = queues.filter(({ progress }) => progress.topic === topic && progress.maxOffset > 0);
    const tags = new Set<string>();
    for (let i = 0; i < TAG_SAMPLE && own.length > 0; i++) {
      const { queueId, maxOffset } = own[i % own.length]!.progress;
      const offset = maxOffset - 1 - Math.floor(i / own.length);
      const record = offset < 0 ? null : await this.#source.messages.record(topic, queueId, offset);
      const tag = record !== null && mayRead(record) ? storedTag(record) : null;
      if (tag !== null) tags.add(tag);
    }
    return [...tags].sort();
  }

  /** Adds the ID and the keys, which takes a read of the message. */
  async #identify(
    group: string,
    message: adminProto.OpenMessage,
    mayRead: ReadTest,
  ): Promise<adminProto.OpenMessage> {
    const { messages, messaging } = this.#source;
    const { topic, queueId, attempt } = message;
    // The offset of a consumer that pulls can be at a message that its filter has skipped.
    const head =
      attempt === 0
        ? await messaging.skips.head({ group, topic, queueId }).catch(nullIfUnavailable)
        : null;
    const queueOffset = head === null ? message.queueOffset : storedQueueOffset(head);
    const record = head ?? (await messages.record(topic, queueId, queueOffset));
    if (record === null || !mayRead(record)) return message;
    const keys = storedProperty(record, propertyName.KEYS)?.split(' ').filter(Boolean) ?? [];
    const behind = Math.max(0, message.behind - (queueOffset - message.queueOffset));
    return { ...message, queueOffset, behind, messageId: storedMessageId(record) ?? '', keys };
  }

  #filters(group: string, topic: string): readonly MessageFilter[] {
    return this.#source.progress.rules.filtersOf(group, topic);
  }

  /** -1 if the time is unknown. */
  #ageMs(atMs: GroupMs | null, nowMs = this.#source.groupClock.wallMs()): number {
    return atMs === null ? -1 : Math.max(0, Math.round(nowMs - atMs));
  }
}

type Blocker = QueueHead & { readonly kind: BlockerKind };

/** The heads that block their queues, the most serious first. */
function blockersOf(queues: readonly Queue[], limits: StallLimits): Blocker[] {
  const heads = queues.flatMap(({ head }) => head ?? []);
  const kinds = classifyHeads(heads, limits);
  return heads
    .map((head, i) => ({ ...head, kind: kinds[i]! }))
    .filter(({ kind }) => kind !== blockerKind.NONE)
    .sort((a, b) => b.kind - a.kind || b.message.openMs - a.message.openMs);
}

function unidentified(
  { topic, queueId, maxOffset }: GroupProgress,
  queueOffset: number,
): Pick<
  adminProto.OpenMessage,
  'topic' | 'queueId' | 'queueOffset' | 'behind' | 'messageId' | 'keys'
> {
  const behind = Math.max(0, maxOffset - queueOffset - 1);
  return { topic, queueId, queueOffset, behind, messageId: '', keys: [] };
}

export function total<T>(items: Iterable<T>, valueOf: (item: T) => number): number {
  let sum = 0;
  for (const item of items) sum += valueOf(item);
  return sum;
}

export function groupBy<T>(items: Iterable<T>, keyOf: (item: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const list = groups.get(keyOf(item));
    if (list === undefined) groups.set(keyOf(item), [item]);
    else list.push(item);
  }
  return groups;
}
