/*
 * Summaries of topics and consumer groups for the admin API: sizes, rates, lag in messages and in
 * time, and the messages that block a consumer group.
 *
 * Invariants: a summary only reads. It runs in short slices, so that polling it does not delay
 * sends. Its callers share one result if they accept its age, and a row whose offsets did not
 * change reads nothing from disk.
 * shared-result.ts asserts the sharing. summaries.test.ts checks the reuse of results, and
 * test/bench/stalls/admin/ measures the slices.
 *
 * Callers: the admin operations, on the leader. `AdminClient` adds up the broker groups.
 */

import { Slicer, type Clock, type Steps, type GroupMs } from '@raftmq/base';
import { type CommitLogReader } from '@raftmq/broker-store';
import { isGroupTopic, isSystemTopic, noGroup, noTopic } from '@raftmq/protocol';
import { type adminProto, type ProtoComplete } from '@raftmq/rpc';
import { onGroup, onTopic, type Caller } from '@raftmq/auth';
import { type Reply } from '../wire/response.js';
import { type ApiServices } from '../../common/services.js';
import { BROKER_RECENT, rateOf, RECENT } from '../../common/traffic.js';
import { type TierBytes } from '../../../leader/retention/tier-bytes.js';
import { type MessagingService } from '../../../leader/messaging-service.js';
import { limitsOf } from '../../../leader/metadata/retention-limits.js';
import { timestampAt } from '../../../leader/offsets/offset-by-time.js';
import { type ReadTest } from '../../../leader/query/found-message.js';
import { type GroupRow, type Tables, type TopicRow } from '../../../state/tables/tables.js';
import { FilteredBacklog, ReadBudget } from '../../common/filtered-backlog.js';
import { type ConsumerProgress } from '../../common/consumer-progress.js';
import {
  GroupSummaries,
  total,
  type GroupSummary,
  type Pass,
  type Backlog,
} from './group-summary.js';
import { QueueMessages } from './queue-messages.js';
import { RecentDeadLetters } from './recent-dead-letters.js';
import { SharedResult } from './shared-result.js';
import { SizeBudget, TopicSizeCache } from './topic-size-cache.js';
import { shownLane } from '../../../leader/lanes/lanes.js';
import { SERIES_MAX } from '../../../leader/common/topic-counts.js';

const OPEN_MESSAGES_MAX = 1_000;

type TopicSummary = ProtoComplete<adminProto.TopicSummary> & {
  readonly topic: { readonly name: string };
};

/** The fields in which two rows of one topic can differ. */
const TOPIC_FIGURES = [
  'topic',
  'messages',
  'sizeBytes',
  'sizeEstimated',
  'inRate',
  'inBytesRate',
  'outRate',
] as const;

/** The names that a caller may see in a list. Rows and their totals leave out the others. */
export interface Visible {
  readonly topic: (name: string) => boolean;
  readonly group: (name: string) => boolean;
  /** The topics and filters of a consumer group. */
  readonly subscriptions: (group: string) => boolean;
}

export function visibleTo(caller: Caller): Visible {
  return {
    topic: (name) => caller.may(onTopic(name, 'List')),
    group: (name) => caller.may(onGroup(name, 'List')),
    subscriptions: (group) => caller.may(onGroup(group, 'Get', 'List')),
  };
}

function withShownLane(row: GroupSummary, { subscriptions }: Visible): GroupSummary {
  return row.lane === null ? row : { ...row, lane: shownLane(row.lane, subscriptions) };
}

interface SummariesOptions {
  readonly replica: {
    readonly state: { readonly tables: Tables };
    readonly log: Pick<CommitLogReader, 'cachedRecord'>;
    readonly driver: { readonly leaderChanges: readonly { readonly electedAtMs: GroupMs }[] };
  };
  readonly messaging: MessagingService;
  readonly services: Pick<ApiServices, 'memberList' | 'probe' | 'quotas'>;
  readonly progress: ConsumerProgress;
  readonly tierBytes: TierBytes;
  readonly defaultRetentionMs: () => number;
  readonly clock: Clock;
  readonly groupClock: Pick<Clock<GroupMs>, 'wallMs'>;
}

/** Computes and caches the summaries of one broker group. */
export class Summaries {
  readonly #options: SummariesOptions;
  readonly #tables: Tables;
  readonly #groups: GroupSummaries;
  readonly #sizes: TopicSizeCache;
  readonly #allGroups: SharedResult<readonly GroupSummary[]>;
  readonly #allTopics: SharedResult<readonly TopicSummary[]>;
  readonly #topicCount: SharedResult<number>;
  /** An unchanged row is reused, because each new one lengthens a pause of the garbage collector. */
  readonly #topicRows = new WeakMap<TopicRow, TopicSummary>();

  constructor(options: SummariesOptions) {
    const { replica, messaging, services, clock, groupClock } = options;
    const { log } = replica;
    this.#options = options;
    this.#tables = replica.state.tables;
    this.#sizes = new TopicSizeCache(messaging.queues, options.tierBytes);
    this.#groups = new GroupSummaries({
      progress: options.progress.source,
      samples: new FilteredBacklog({ consumeQueues: messaging.queues, log }),
      messages: new QueueMessages(this.#tables, messaging),
      recentDeadLetters: new RecentDeadLetters((topic, offset) =>
        timestampAt({ consumeQueues: messaging.queues, log: messaging.log }, topic, 0, offset),
      ),
      messaging,
      traffic: services.probe.traffic,
      isLimited: (group) => services.quotas.isLimited(group),
      clock,
      groupClock,
    });
    // An operator sees a new or changed topic or group, and an offset reset, in the next list.
    const version = (): string => {
      const { topics, groups, metadata } = this.#tables;
      const checksum = metadata.checksums.reduce((all, one) => all ^ one, 0);
      return [topics.size, groups.size, checksum, messaging.probe.offsetResets].join();
    };
    this.#allGroups = new SharedResult(clock, version, () =>
      this.#summarizeGroups(this.#tables.groups.values()),
    );
    this.#topicCount = new SharedResult(clock, version, () =>
      this.#slicer().run(countTopics(this.#tables)),
    );
    this.#allTopics = new SharedResult(clock, version, () =>
      this.#summarizeTopics(this.#tables.topics.values()),
    );
  }

  async topics(
    request: adminProto.SummarizeTopicsRequest,
    visible: Visible,
  ): Promise<Reply<'SummarizeTopics'>> {
    const { name, filter, maxAgeMs } = request;
    const one = this.#tables.topics.get(name);
    if (name !== '' && one === undefined) throw noTopic(name);
    const [topics, groups] = await Promise.all([
      one === undefined ? this.#allTopics.get(maxAgeMs) : this.#summarizeTopics([one]),
      this.#readers(name, maxAgeMs),
    ]);
    const readers = new Map<string, adminProto.GroupLag[]>();
    const slicer = this.#slicer();
    for (const { group, topics: read } of groups) {
      if (slicer.isDue) await slicer.pause();
      if (!visible.group(group.name)) continue;
      for (const { topic, lag } of read as readonly adminProto.SubscriptionSummary[]) {
        if (!readers.has(topic)) readers.set(topic, []);
        readers.get(topic)!.push({ group: group.name, lag });
      }
    }
    const details = one && {
      queues: this.#options.progress.queueStats(name, one.readQueues),
      ...limitsOf(this.#tables.metadata, name),
      defaultRetentionMs: this.#options.defaultRetentionMs(),
      tiers: await this.#options.tierBytes.of(one),
    };
    const matches = nameFilter(filter, one === undefined ? visible.topic : () => true);
    const shown = await slicer.run(selected(topics, ({ topic }) => matches(topic.name)));
    function* rows(): Iterable<TopicSummary> {
      for (const row of shown) {
        const own = readers.get(row.topic.name);
        const isComplete = own === undefined && details === undefined;
        yield isComplete ? row : { ...row, ...details, readers: own ?? [] };
      }
    }
    return { topics: rows() };
  }

  async groups(
    request: adminProto.SummarizeGroupsRequest,
    visible: Visible,
  ): Promise<Reply<'SummarizeGroups'>> {
    const { topic, filter, maxAgeMs } = request;
    const groups = await this.#readers(topic, maxAgeMs);
    const matches = nameFilter(filter, visible.group);
    const listed = await this.#slicer().run(selected(groups, ({ group }) => matches(group.name)));
    const shown = listed.map((row) => withShownLane(row, visible));
    if (topic === '') return { groups: shown };
    function* rows(): Iterable<ProtoComplete<adminProto.GroupSummary>> {
      for (const row of shown) {
        const topics = row.topics.filter((one) => one.topic === topic);
        if (topics.length > 0) yield { ...row, topics };
      }
    }
    return { groups: rows() };
  }

  /** @param mayRead whether the caller may see the id, keys and tag of a message */
  async inspect(
    request: adminProto.InspectGroupRequest,
    mayRead: ReadTest,
    visible: Visible,
  ): Promise<Reply<'InspectGroup'>> {
    const { group: name, countMax, stalledAfterMs } = request;
    const pass = await this.#pass(stalledAfterMs);
    const group = this.#tables.groups.get(name);
    if (group === undefined) throw noGroup(name);
    const found = await this.#groups.inspect(
      group,
      Math.min(countMax, OPEN_MESSAGES_MAX),
      pass,
      mayRead,
    );
    return { ...found, summary: withShownLane(found.summary, visible) };
  }

  async stats({ maxAgeMs }: adminProto.GetStatsRequest): Promise<Reply<'GetStats'>> {
    const { services, clock } = this.#options;
    const groups = await this.#allGroups.get(maxAgeMs);
    const topics = await this.#topicCount.get(maxAgeMs);
    const { sent, received } = services.probe.traffic;
    const nowMs = clock.wallMs();
    return {
      inRate: rateOf(sent, BROKER_RECENT, nowMs),
      inBytesRate: rateOf(sent, BROKER_RECENT, nowMs, 'sizeBytes'),
      outRate: rateOf(received, BROKER_RECENT, nowMs),
      outBytesRate: rateOf(received, BROKER_RECENT, nowMs, 'sizeBytes'),
      lag: total(groups, ({ topics }) => total(topics, (one) => (one.unsubscribed ? 0 : one.lag))),
      deadLetters: total(groups, ({ deadLetters }) => deadLetters),
      topics,
      groups: groups.length,
    };
  }

  /** The lag of every consumer group in every topic that it reads, up to the limit on series. */
  async backlogs(): Promise<Backlog[]> {
    const pass = await this.#pass();
    const backlogs: Backlog[] = [];
    for (const group of this.#tables.groups.values()) {
      if (backlogs.length >= SERIES_MAX) break;
      backlogs.push(...(await this.#groups.backlogs(group, pass)));
    }
    return backlogs;
  }

  /** At least the consumer groups that read the topic; all consumer groups if it is ''. */
  #readers(topic: string, maxAgeMs: number): Promise<readonly GroupSummary[]> {
    if (topic === '' || maxAgeMs > 0) return this.#allGroups.get(maxAgeMs);
    const groups = [...this.#tables.groups.values()];
    return this.#summarizeGroups(groups.filter(({ deliveries }) => deliveries.has(topic)));
  }

  async #summarizeGroups(groups: Iterable<GroupRow>): Promise<readonly GroupSummary[]> {
    const pass = await this.#pass();
    const rows: GroupSummary[] = [];
    for (const group of groups) rows.push(await this.#groups.summarize(group, pass));
    return rows;
  }

  async #summarizeTopics(topics: Iterable<TopicRow>): Promise<readonly TopicSummary[]> {
    const { services, clock } = this.#options;
    const slicer = this.#slicer();
    const budget = new SizeBudget();
    const rows: TopicSummary[] = [];
    for (const topic of topics) {
      const { messages, sizeBytes, sizeEstimated } = await this.#sizes.of(topic, budget, slicer);
      const traffic = services.probe.traffic.topic(topic.config.name);
      const nowMs = clock.wallMs();
      const readers = traffic?.readers.values() ?? [];
      const row: TopicSummary = {
        topic: topic.config,
        messages,
        sizeBytes,
        sizeEstimated,
        inRate: rateOf(traffic?.sent, RECENT, nowMs),
        inBytesRate: rateOf(traffic?.sent, RECENT, nowMs, 'sizeBytes'),
        outRate: total(readers, ({ received }) => rateOf(received, RECENT, nowMs)),
        readers: [],
        queues: [],
        retentionMs: undefined,
        retentionBytes: undefined,
        defaultRetentionMs: undefined,
        tiers: undefined,
      };
      const last = this.#topicRows.get(topic);
      const isUnchanged =
        last !== undefined && TOPIC_FIGURES.every((key) => last[key] === row[key]);
      if (!isUnchanged) this.#topicRows.set(topic, row);
      rows.push(isUnchanged ? last : row);
      if (slicer.isDue) await slicer.pause();
    }
    return rows;
  }

  #slicer(): Slicer {
    return new Slicer(this.#options.clock);
  }

  async #pass(stalledAfterMs = 0): Promise<Pass> {
    const members = await this.#options.services.memberList.list();
    const { messaging, replica } = this.#options;
    return {
      slicer: this.#slicer(),
      budget: new ReadBudget(),
      members,
      stalledAfterMs,
      delayedRetries: await messaging.timers.pendingByTopic(),
      electedAtMs: replica.driver.leaderChanges.at(-1)?.electedAtMs ?? 0,
    };
  }
}

/** The applications' topics in the cluster, including those of other broker groups. */
function* countTopics({ topics, metadata }: Tables): Steps<number> {
  let count = 0;
  const isOwn = (name: string): boolean => !isGroupTopic(name) && !isSystemTopic(name);
  for (const name of topics.keys()) {
    if (isOwn(name)) count++;
    yield;
  }
  for (const {
    path: [name],
  } of metadata.current('topic')) {
    if (!topics.has(name) && isOwn(name)) count++;
    yield;
  }
  return count;
}

function* selected<T>(rows: readonly T[], isSelected: (row: T) => boolean): Steps<T[]> {
  const found: T[] = [];
  for (const row of rows) {
    if (isSelected(row)) found.push(row);
    yield;
  }
  return found;
}

function nameFilter(text: string, isVisible: (name: string) => boolean): (name: string) => boolean {
  const wanted = text.toLowerCase();
  return (name) => (wanted === '' || name.toLowerCase().includes(wanted)) && isVisible(name);
}
