import { MqError } from '@raftmq/base';
import { isGroupTopic, isSystemTopic, parseTopicType, retryTopic } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import {
  diagnoseGroup,
  totalOf,
  type GroupFacts,
  type OpenMessage,
  type Subscription,
} from './group-diagnosis.js';
import {
  type ConsumerGroupSummary,
  type GROUP_SORTS,
  type SummarizeGroupsOptions,
  type SummarizeTopicsOptions,
  type SummaryOptions,
  type SummaryPage,
  type TOPIC_SORTS,
  type TopicSummary,
} from './summary-model.js';

/** The share of one broker group in a row. */
export interface Share<Row> {
  readonly brokerGroup: string;
  readonly row: Row;
}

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
): Omit<SummaryPage<TopicSummary>, 'missing'> {
  const { system = true } = options;
  const shown = rows.filter(({ name }) => system || !(isGroupTopic(name) || isSystemTopic(name)));
  return pageOf(shown, topicSortKeys, options);
}

/** Filters and sorts consumer groups, and returns one page. See {@link pageOf}. */
export function pageOfGroups(
  rows: readonly ConsumerGroupSummary[],
  options: Omit<SummarizeGroupsOptions, 'topic'>,
): Omit<SummaryPage<ConsumerGroupSummary>, 'missing'> {
  const { unhealthy = false } = options;
  const shown = rows.filter(({ diagnosis }) => !unhealthy || diagnosis.severity !== 'ok');
  return pageOf(shown, groupSortKeys, options);
}

/**
 * Filters the rows by name, sorts them, and returns one page. Unknown values come last in both directions.
 * @throws MqError BAD_REQUEST for an unknown order, or a negative offset or limit
 */
function pageOf<Sort extends string, Row extends { readonly name: string }>(
  rows: readonly Row[],
  keys: SortKeys<Sort | 'name', Row>,
  options: SummaryOptions<Sort | 'name'>,
): { readonly items: readonly Row[]; readonly total: number } {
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
  const { compare } = new Intl.Collator('en', { numeric: true });
  const part = options.filter?.toLowerCase() ?? '';
  const sorted = rows
    .filter(({ name }) => name.toLowerCase().includes(part))
    .map((row) => ({ row, values: keys[sort](row) }))
    .sort((a, b) => {
      for (const [i, value] of a.values.entries()) {
        const other = b.values[i] ?? null;
        if (value === other) continue;
        return value === null ? 1 : other === null ? -1 : sign * (value - other);
      }
      return nameSign * compare(a.row.name, b.row.name);
    });
  return {
    items: sorted.slice(offset, offset + limit).map(({ row }) => row),
    total: sorted.length,
  };
}

/** Collects the rows of all broker groups by name. */
export function sharesByName<Response, Row>(
  responses: readonly { readonly brokerGroup: string; readonly response: Response }[],
  rowsOf: (response: Response) => readonly Row[],
  nameOf: (row: Row) => string,
): (readonly Share<Row>[])[] {
  const byName = new Map<string, Share<Row>[]>();
  for (const { brokerGroup, response } of responses) {
    for (const row of rowsOf(response)) {
      const shares = byName.get(nameOf(row));
      if (shares === undefined) byName.set(nameOf(row), [{ brokerGroup, row }]);
      else shares.push({ brokerGroup, row });
    }
  }
  return [...byName.values()];
}

/** Adds up the shares of one topic. */
export function mergeTopic(shares: readonly Share<adminProto.TopicSummary>[]): TopicSummary {
  const rows = shares.map(({ row }) => row);
  const { name, type, permission } = rows[0]!.topic!;
  const lags = new Map<string, number>();
  for (const { readers } of rows)
    for (const { group, lag } of readers) lags.set(group, (lags.get(group) ?? 0) + lag);
  return {
    name,
    type: parseTopicType(type) ?? 'NORMAL',
    permission,
    queues: rows.reduce((total, { topic }) => total + topic!.queues, 0),
    brokerGroups: shares.map(({ brokerGroup }) => brokerGroup),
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

/** Adds up the shares of one consumer group, and diagnoses it. */
export function mergeGroup(
  shares: readonly Share<adminProto.GroupSummary>[],
  context: Pick<GroupFacts, 'missing' | 'stalledAfterMs' | 'tags'>,
): ConsumerGroupSummary {
  const rows = shares.map(({ row }) => row);
  const { name, fifo, maxAttempts } = rows[0]!.group!;
  const paused = rows.some(({ group }) => group!.paused);
  const members = new Set(rows.flatMap(({ clientIds }) => clientIds)).size;
  const conflictTopic = rows.find((row) => row.conflictTopic !== '')?.conflictTopic ?? '';
  const subscriptions = sharesByName(
    shares.map(({ brokerGroup, row }) => ({ brokerGroup, response: row })),
    ({ topics }) => topics,
    ({ topic }) => topic,
  ).map(mergeSubscription);
  const facts = { ...context, name, paused, maxAttempts, members, conflictTopic, subscriptions };
  return {
    name,
    fifo,
    maxAttempts,
    paused,
    brokerGroups: shares.map(({ brokerGroup }) => brokerGroup),
    topics: subscriptions
      .map(({ topic }) => topic)
      .filter((topic) => topic !== retryTopic(name))
      .sort(),
    lag: totalOf(subscriptions, 'lag'),
    lagEstimated: subscriptions.some(({ lagEstimated }) => lagEstimated),
    lagMs: known(oldestOf(subscriptions)),
    inFlight: totalOf(subscriptions, 'inFlight'),
    retrying: totalOf(subscriptions, 'retrying'),
    members,
    deadLetters: totalOf(rows, 'deadLetters'),
    inRate: totalOf(subscriptions, 'inRate'),
    outRate: totalOf(subscriptions, 'outRate'),
    diagnosis: diagnoseGroup(facts),
  };
}

function mergeSubscription(shares: readonly Share<adminProto.SubscriptionSummary>[]): Subscription {
  const rows = shares.map(({ row }) => row);
  const { brokerGroup, row: worst } = [...shares].sort(
    ({ row: a }, { row: b }) =>
      b.blockerKind - a.blockerKind || (b.blocker?.openMs ?? 0) - (a.blocker?.openMs ?? 0),
  )[0]!;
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
  };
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
