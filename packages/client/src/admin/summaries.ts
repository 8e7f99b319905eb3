import { atOnce, MqError, type Steps } from '@raftmq/base';
import { isGroupTopic, isSystemTopic, parseTopicType, retryTopic } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import {
  diagnoseGroup,
  STALLED_AFTER_MS,
  retryingOf,
  totalOf,
  type DeliveryOutcomes,
  type GroupFacts,
  type OpenMessage,
  type Subscription,
} from './group-diagnosis.js';
import { mergeLane } from './lane-model.js';
import {
  type ConsumerGroupSummary,
  type GROUP_SORTS,
  type HistorySample,
  type SummarizeGroupsOptions,
  type SummarizeTopicsOptions,
  type SummaryOptions,
  type SummaryPage,
  type TOPIC_SORTS,
  type TopicSummary,
} from './summary-model.js';

/** The part of one broker group in a row. */
export interface Part<Row> {
  readonly brokerGroup: string;
  readonly row: Row;
}

/** A page of a list, and the number of rows that match its filters. */
export type Page<Row> = Omit<SummaryPage<Row>, 'missing'>;

const ROWS_PER_STEP = 16;

/** The values by which rows are sorted, most significant first; null = unknown. */
type SortKeys<Sort extends string, Row> = Readonly<
  Record<Sort, (row: Row) => readonly (number | null)[]>
>;

const topicSortKeys: SortKeys<(typeof TOPIC_SORTS)[number], TopicSummary> = {
  name: () => [],
  messages: ({ messages }) => [messages],
  size: ({ sizeBytes }) => [sizeBytes],
  rate: ({ inRate, outRate }) => [inRate, outRate],
  lag: ({ maxLag }) => [maxLag],
};

let collator: Intl.Collator | undefined;

const SEVERITIES = ['ok', 'warning', 'error'];

const groupSortKeys: SortKeys<(typeof GROUP_SORTS)[number], ConsumerGroupSummary> = {
  name: () => [],
  lag: ({ lag }) => [lag],
  delay: ({ lagMs }) => [lagMs],
  rate: ({ outRate }) => [outRate],
  members: ({ members }) => [members],
  'dead-letters': ({ deadLetters }) => [deadLetters],
  state: ({ diagnosis, lag }) => [SEVERITIES.indexOf(diagnosis.severity), lag],
};

/** Filters and sorts topics, and returns one page. See {@link pageOf}. */
export function pageOfTopics(
  rows: readonly TopicSummary[],
  options: SummarizeTopicsOptions,
): Steps<Page<TopicSummary>> {
  const { system = true } = options;
  return pageOf(
    rows,
    topicSortKeys,
    options,
    ({ name }) => system || !(isGroupTopic(name) || isSystemTopic(name)),
  );
}

/** Filters and sorts consumer groups, and returns one page. See {@link pageOf}. */
export function pageOfGroups(
  rows: readonly ConsumerGroupSummary[],
  options: Omit<SummarizeGroupsOptions, 'topic'>,
): Steps<Page<ConsumerGroupSummary>> {
  const { unhealthy = false } = options;
  return pageOf(
    rows,
    groupSortKeys,
    options,
    ({ diagnosis }) => !unhealthy || diagnosis.severity !== 'ok',
  );
}

/**
 * Filters the rows by name, sorts them, and returns one page. Unknown values come last in both directions.
 * @throws MqError BAD_REQUEST for an unknown order, or a negative offset or limit
 */
function* pageOf<Sort extends string, Row extends { readonly name: string }>(
  rows: readonly Row[],
  keys: SortKeys<Sort | 'name', Row>,
  options: SummaryOptions<Sort | 'name'>,
  isShown: (row: Row) => boolean,
): Steps<Page<Row>> {
  const { sort = 'name', descending = sort !== 'name', offset = 0, limit = Infinity } = options;
  if (!Object.hasOwn(keys, sort))
    throw new MqError(
      'BAD_REQUEST',
      `cannot sort by "${sort}"; use ${Object.keys(keys).join(', ')}`,
    );
  if (!(offset >= 0 && limit >= 0))
    throw new MqError('BAD_REQUEST', `offset ${offset} and limit ${limit} must not be negative`);
  const sign = descending ? -1 : 1;
  const nameSign = sort === 'name' ? sign : 1;
  const { compare } = (collator ??= new Intl.Collator('en', { numeric: true }));
  const part = options.filter?.toLowerCase() ?? '';
  type Entry = { readonly row: Row; readonly values: readonly (number | null)[] };
  const order = (a: Entry, b: Entry): number => {
    for (let i = 0; i < a.values.length; i++) {
      const value = a.values[i] ?? null;
      const other = b.values[i] ?? null;
      if (value === other) continue;
      return value === null ? 1 : other === null ? -1 : sign * (value - other);
    }
    return nameSign * compare(a.row.name, b.row.name);
  };
  const end = offset + limit;
  const unsorted: Row[] = [];
  let best: Entry[] = [];
  /** A row that comes after this one is not on the page, so only a few rows are sorted. */
  let last: Entry | undefined;
  let total = 0;
  for (let i = 0; i < rows.length; i++) {
    if (i % ROWS_PER_STEP === 0) yield;
    const row = rows[i]!;
    if (!isShown(row) || (part !== '' && !row.name.toLowerCase().includes(part))) continue;
    total++;
    if (options.unsorted === true) {
      unsorted.push(row);
      continue;
    }
    const entry = { row, values: keys[sort](row) };
    if (last !== undefined && order(entry, last) >= 0) continue;
    if (best.push(entry) < 2 * end) continue;
    best = best.sort(order).slice(0, end);
    last = best.at(-1);
  }
  const ordered = options.unsorted === true ? unsorted : best.sort(order).map(({ row }) => row);
  return { items: ordered.slice(offset, end), total };
}

/**
 * Merges the rows of all broker groups by name. The rows of the last broker group are merged as
 * they are read, so they are never all in memory.
 * @param lists the rows of each broker group, with distinct names
 */
export function* mergeByName<Row, Merged>(
  lists: readonly Part<Iterable<Row>>[],
  nameOf: (row: Row) => string,
  merge: (parts: readonly Part<Row>[]) => Merged,
): Steps<Merged[]> {
  const waiting = new Map<string, Part<Row>[]>();
  const merged: Merged[] = [];
  let count = 0;
  for (const list of lists) {
    for (const row of list.row) {
      const part = { brokerGroup: list.brokerGroup, row };
      const parts = waiting.get(nameOf(row))?.concat(part) ?? [part];
      if (list !== lists.at(-1)) waiting.set(nameOf(row), parts);
      else {
        waiting.delete(nameOf(row));
        merged.push(merge(parts));
      }
      if (++count % ROWS_PER_STEP === 0) yield;
    }
  }
  for (const parts of waiting.values()) {
    if (merged.push(merge(parts)) % ROWS_PER_STEP === 0) yield;
  }
  return merged;
}

/** Adds up the parts of one topic. */
export function mergeTopic(parts: readonly Part<adminProto.TopicSummary>[]): TopicSummary {
  const rows = parts.map(({ row }) => row);
  const { name, type, permission } = rows[0]!.topic!;
  const lags = new Map<string, number>();
  for (const { readers } of rows)
    for (const { group, lag } of readers) lags.set(group, (lags.get(group) ?? 0) + lag);
  return {
    name,
    type: parseTopicType(type) ?? 'NORMAL',
    permission,
    queues: rows.reduce((total, { topic }) => total + topic!.queues, 0),
    brokerGroups: parts.map(({ brokerGroup }) => brokerGroup),
    messages: totalOf(rows, 'messages'),
    sizeBytes: rows.some(({ sizeBytes }) => sizeBytes < 0) ? null : totalOf(rows, 'sizeBytes'),
    sizeEstimated: rows.some(({ sizeEstimated }) => sizeEstimated),
    inRate: totalOf(rows, 'inRate'),
    inBytesRate: totalOf(rows, 'inBytesRate'),
    outRate: totalOf(rows, 'outRate'),
    consumerGroups: lags.size,
    maxLag: [...lags.values()].reduce((max, lag) => Math.max(max, lag), 0),
  };
}

/** Adds up the parts of one consumer group, and diagnoses it. */
export function mergeGroup(
  parts: readonly Part<adminProto.GroupSummary>[],
  context: Pick<GroupFacts, 'missing' | 'tags'> & { readonly stalledAfterMs: number | undefined },
): ConsumerGroupSummary {
  const rows = parts.map(({ row }) => row);
  const { name, fifo, maxAttempts } = rows[0]!.group!;
  const paused = rows.some(({ group }) => group!.paused);
  const members = new Set(rows.flatMap(({ clientIds }) => clientIds)).size;
  const conflictTopic = rows.find((row) => row.conflictTopic !== '')?.conflictTopic ?? '';
  const lists = parts.map(({ brokerGroup, row }) => ({ brokerGroup, row: row.topics }));
  const all = atOnce(mergeByName(lists, ({ topic }) => topic, mergeSubscription));
  const subscriptions = all.filter(({ unsubscribed }) => !unsubscribed);
  // In Node.js 20, a spread followed by more properties takes several microseconds.
  const { missing, stalledAfterMs = STALLED_AFTER_MS, tags } = context;
  const lanes = rows.flatMap((row) => row.lane ?? []);
  const facts = {
    name,
    lane: lanes.length === 0 ? null : mergeLane(lanes),
    orderly: rows.some(({ orderly }) => orderly),
    rateLimited: rows.some(({ rateLimited }) => rateLimited),
    paused,
    maxAttempts,
    members,
    conflictTopic,
    sharedClientId: rows.find((row) => row.sharedClientId !== '')?.sharedClientId ?? '',
    refusedFilter: rows.find((row) => row.refusedFilter)?.refusedFilter ?? null,
    recentDeadLetters: totalOf(rows, 'recentDeadLetters'),
    recentMessages: totalOf(rows, 'recentMessages'),
    delayedRetries: totalOf(rows, 'delayedRetries'),
    lastMinute: mergeOutcomes(rows.flatMap((row) => row.lastMinute ?? [])),
    lastHour: mergeOutcomes(rows.flatMap((row) => row.lastHour ?? [])),
    subscriptions,
    unsubscribed: all.filter(({ unsubscribed }) => unsubscribed),
    missing,
    stalledAfterMs,
    tags,
  };
  return {
    name,
    fifo,
    orderly: facts.orderly,
    lane: facts.lane,
    maxAttempts,
    paused,
    brokerGroups: parts.map(({ brokerGroup }) => brokerGroup),
    topics: subscriptions
      .map(({ topic }) => topic)
      .filter((topic) => topic !== retryTopic(name))
      .sort(),
    lag: totalOf(subscriptions, 'lag'),
    lagEstimated: subscriptions.some(({ lagEstimated }) => lagEstimated),
    lagMs: known(oldestOf(subscriptions)),
    inFlight: totalOf(subscriptions, 'inFlight'),
    retrying: retryingOf(facts),
    lastMinute: facts.lastMinute,
    members,
    deadLetters: totalOf(rows, 'deadLetters'),
    deletedUnread: mergeDeleted(rows.flatMap((row) => row.deletedUnread)),
    inRate: totalOf(subscriptions, 'inRate'),
    outRate: totalOf(subscriptions, 'outRate'),
    diagnosis: diagnoseGroup(facts),
  };
}

function mergeOutcomes(rows: readonly DeliveryOutcomes[]): DeliveryOutcomes {
  return {
    delivered: totalOf(rows, 'delivered'),
    succeeded: totalOf(rows, 'succeeded'),
    failed: totalOf(rows, 'failed'),
  };
}

function mergeDeleted(rows: readonly adminProto.DeletedUnread[]): adminProto.DeletedUnread[] {
  return [...new Set(rows.map(({ topic }) => topic))].sort().map((topic) => {
    const own = rows.filter((row) => row.topic === topic);
    const lastAtMs = Math.max(...own.map((row) => row.lastAtMs));
    return { topic, count: totalOf(own, 'count'), lastAtMs };
  });
}

function mergeSubscription(parts: readonly Part<adminProto.SubscriptionSummary>[]): Subscription {
  const rows = parts.map(({ row }) => row);
  const { brokerGroup, row: worst } = [...parts].sort(
    ({ row: a }, { row: b }) =>
      b.blockerKind - a.blockerKind || (b.blocker?.openMs ?? 0) - (a.blocker?.openMs ?? 0),
  )[0]!;
  const waitReasons = rows.filter(({ lag }) => lag > 0).map(({ waitReason }) => waitReason);
  const filled = rows.filter(({ unmatched }) => unmatched >= 0);
  return {
    topic: worst.topic,
    lag: totalOf(rows, 'lag'),
    lagEstimated: rows.some(({ lagEstimated }) => lagEstimated),
    lagMs: oldestOf(rows),
    inFlight: totalOf(rows, 'inFlight'),
    retrying: totalOf(rows, 'retrying'),
    inRate: totalOf(rows, 'inRate'),
    outRate: totalOf(rows, 'outRate'),
    unreadable: rows.some(({ unreadable }) => unreadable),
    filter: rows.find(({ filter }) => filter !== '')?.filter ?? '',
    unmatched: filled.some(({ unmatched }) => unmatched === 0) ? 0 : totalOf(filled, 'unmatched'),
    blocker: worst.blocker && openMessageOf(brokerGroup, worst.blocker),
    blockerKind: worst.blockerKind,
    unservedMs: latestElectionOf(rows),
    lateAfterMs: Math.max(...rows.map(({ lateAfterMs }) => lateAfterMs)),
    // A broker group to which no member is connected cannot tell.
    unsubscribed: rows.some(({ unsubscribed }) => unsubscribed),
    waitReason: waitReasons.includes('') ? '' : (waitReasons[0] ?? ''),
  };
}

/** Adds up the times that every broker group has. Its replicas may repeat a time. */
export function mergeSamples(
  groups: readonly (readonly adminProto.HistorySample[])[],
): HistorySample[] {
  const byTime = groups.map((samples) => new Map(samples.map((one) => [one.timeMs, one])));
  return [...(byTime[0]?.keys() ?? [])]
    .sort((a, b) => a - b)
    .flatMap((timeMs) => {
      const rows = byTime.flatMap((samples) => samples.get(timeMs) ?? []);
      if (rows.length < groups.length) return [];
      const lag = rows.some((row) => row.lag < 0) ? null : totalOf(rows, 'lag');
      return { timeMs, inRate: totalOf(rows, 'inRate'), outRate: totalOf(rows, 'outRate'), lag };
    });
}

/** The smallest `unservedMs`; -1 if all queues have made progress. */
function latestElectionOf(rows: readonly { readonly unservedMs: number }[]): number {
  const ages = rows.map(({ unservedMs }) => unservedMs).filter((ageMs) => ageMs >= 0);
  return ages.length === 0 ? -1 : Math.min(...ages);
}

/** The largest age; -1 if any is unknown. */
function oldestOf(rows: readonly { readonly lagMs: number }[]): number {
  return rows.reduce((max, { lagMs }) => (max < 0 || lagMs < 0 ? -1 : Math.max(max, lagMs)), 0);
}

/** The admin API writes an unknown figure as -1. */
export function known(value: number): number | null {
  return value < 0 ? null : value;
}

export function openMessageOf(brokerGroup: string, message: adminProto.OpenMessage): OpenMessage {
  const { messageId, attempt, retrying, visibleAtMs, ...rest } = message;
  return {
    brokerGroup,
    ...rest,
    messageId: messageId || null,
    state: retrying ? 'retrying' : 'in-flight',
    attempt: attempt || null,
    nextDeliveryAtMs: visibleAtMs || null,
  };
}
