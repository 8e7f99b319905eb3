import { type adminProto } from '@raftmq/rpc';
import {
  Slicer,
  systemClock,
  type Steps,
  counter,
  withLabels,
  type ProbedMetric,
} from '@raftmq/base';
import { type CommitLogReader } from '@raftmq/broker-store';
import { ALL_MESSAGES, tagFilter, type MessageFilter } from '@raftmq/protocol';
import { isLiteQueueId } from '../../state/lite/lite-queue-ids.js';
import { type Delivery } from '../../state/deliveries/rows.js';
import { type Tables, type TopicRow } from '../../state/tables/tables.js';
import { type ReadableQueues } from '../../state/trimmed-queues.js';
import { filterFor } from '../../state/lite/delivery-queues.js';
import { type ReadRules } from '../../leader/receive/read-rules.js';
import { type SubscriptionWatch } from '../../leader/subscriptions/subscription-watch.js';
import { FilteredBacklog, ReadBudget, tagHashesOf, type QueueRun } from './filtered-backlog.js';
import { type MessagingService } from '../../leader/messaging-service.js';
import { ifAvailable } from '../../state/combined-log.js';
import { SERIES_MAX } from '../../leader/common/topic-counts.js';

export type QueueStats = adminProto.QueueStats;

export type GroupProgress = adminProto.GroupProgress;

/** The inputs for computing consumer progress. */
export interface ProgressSource {
  readonly tables: Tables;
  readonly consumeQueues: Pick<ReadableQueues, 'minOffset' | 'countTags'>;
  readonly subscriptions: Pick<SubscriptionWatch, 'isUnsubscribed'>;
  readonly backlog: FilteredBacklog;
  readonly rules: Pick<ReadRules, 'filtersOf'>;
}

/** Whether a group no longer reads a topic. The messages of a lane wait until it is closed. */
export function isUnsubscribed(
  { tables, subscriptions }: ProgressSource,
  group: string,
  topic: string,
): boolean {
  const lane = tables.lanes.get(group);
  if (lane?.state !== 'closed' && lane?.topics.has(topic) === true) return false;
  return subscriptions.isUnsubscribed(group, topic);
}

/**
 * A consumer group's progress in every queue of every topic that it has read; empty for an unknown
 * group. A queue that it has not read yet counts from its beginning.
 */
export function* groupProgress(
  source: ProgressSource,
  group: string,
  budget = new ReadBudget(),
): Steps<GroupProgress[]> {
  const { tables } = source;
  const progress: GroupProgress[] = [];
  for (const [name, rows] of tables.groups.get(group)?.deliveries.topics() ?? []) {
    const topic = tables.topics.get(name);
    if (topic === undefined) continue;
    const states = new Map([...rows].map((row) => [row.queueId, row.state]));
    const queueIds = new Set(states.keys());
    // Only the lite topics with something in flight have a row.
    if (tables.groups.get(group)?.deliveries.readsQueues(name) === true)
      for (let queueId = 0; queueId < topic.readQueues; queueId++) queueIds.add(queueId);
    const filters = source.rules
      .filtersOf(group, name)
      .map((one) => filterFor(topic.config.type, one));
    for (const queueId of [...queueIds].sort((a, b) => a - b)) {
      yield;
      const state = states.get(queueId);
      const one = yield* queueProgress(source, { topic, queueId, state, filters, budget });
      // A queue that is being removed is listed until it is drained.
      const isLeaving = queueId >= topic.config.queues && !isLiteQueueId(queueId);
      if (!isLeaving || one.lag + one.inFlight > 0) progress.push(one);
    }
  }
  return progress;
}

/** Messages of a queue that are compared with the tags that a group asks for. */
const REFUSED_MAX = 1_000;

interface GroupQueue {
  readonly topic: TopicRow;
  readonly queueId: number;
  readonly state: Delivery | undefined;
  readonly filters: readonly MessageFilter[];
  readonly budget: ReadBudget;
}

function* queueProgress(source: ProgressSource, queue: GroupQueue): Steps<GroupProgress> {
  const { tables, consumeQueues, backlog } = source;
  const { topic, queueId, state, filters, budget } = queue;
  const { name } = topic.config;
  const lite = isLiteQueueId(queueId) ? tables.lite.byId(name, queueId) : undefined;
  const minOffset = consumeQueues.minOffset(name, lite?.queueId ?? queueId);
  const committedOffset = state?.committedOffset ?? minOffset;
  const maxOffset = tables.endOffset(topic, queueId);
  const inFlight = state?.openCount ?? 0;
  const keptFrom = Math.max(committedOffset, minOffset);
  // An ordered queue redelivers everything from its first unacknowledged message.
  const newFrom = state?.kind === 'concurrent' ? Math.max(state.nextOffset, minOffset) : keptFrom;
  const again = state?.kind === 'concurrent' ? Math.min(inFlight, newFrom - keptFrom) : 0;
  const run = {
    topic: name,
    topicEpoch: topic.epoch,
    queueId: lite?.queueId ?? queueId,
    fromOffset: newFrom,
    endOffset: maxOffset,
  };
  // Lite topics that share a queue are indexed by name in place of the tag.
  const wanted = lite === undefined ? filters : [tagFilter([lite.name])];
  const waiting = Math.max(0, maxOffset - newFrom);
  const fresh =
    waiting === 0 || wanted.length === 0 || wanted.includes(ALL_MESSAGES)
      ? { messages: waiting, isEstimate: false }
      : yield* backlog.count(run, wanted, budget);
  return {
    topic: name,
    queueId,
    committedOffset,
    maxOffset,
    inFlight,
    lag: again + fresh.messages,
    lagEstimated: fresh.isEstimate,
    refused: lite === undefined ? refusedByTag(consumeQueues, run, minOffset, filters) : 0,
  };
}

/** The number of recent messages checked if none matches the group's tags; otherwise 0. */
function refusedByTag(
  consumeQueues: ProgressSource['consumeQueues'],
  { topic, queueId, endOffset }: QueueRun,
  minOffset: number,
  filters: readonly MessageFilter[],
): number {
  const hashes = filters.length === 0 ? null : tagHashesOf(filters);
  if (hashes === null) return 0;
  const fromOffset = Math.max(minOffset, endOffset - REFUSED_MAX);
  const matchesFrom = (offset: number): boolean =>
    ifAvailable(() => consumeQueues.countTags(topic, queueId, offset, endOffset, hashes)) !== 0;
  // Usually one of the last few matches, and their entries are still in memory.
  const fits = matchesFrom(Math.max(fromOffset, endOffset - 16)) || matchesFrom(fromOffset);
  return fits ? 0 : endOffset - fromOffset;
}

/** Computes consumer progress, yielding to the event loop between steps. */
export class ConsumerProgress {
  readonly source: ProgressSource;
  readonly #messaging: MessagingService;

  constructor(
    replica: {
      readonly state: { readonly tables: Tables };
      readonly log: Pick<CommitLogReader, 'cachedRecord'>;
    },
    messaging: MessagingService,
  ) {
    const { queues: consumeQueues, subscriptions, readRules: rules } = messaging;
    this.#messaging = messaging;
    const backlog = new FilteredBacklog({ consumeQueues, log: replica.log });
    this.source = { tables: replica.state.tables, consumeQueues, subscriptions, backlog, rules };
  }

  /**
   * Offsets of the queues of a topic; none for an unknown topic.
   * @param count the default omits the draining queues that are finished
   */
  queueStats(topic: string, count = this.#messaging.metadata.readQueues(topic)): QueueStats[] {
    const { tables, consumeQueues } = this.source;
    return Array.from({ length: count }, (_, queueId) => ({
      queueId,
      minOffset: consumeQueues.minOffset(topic, queueId),
      maxOffset: tables.topics.get(topic)?.queues[queueId]?.endOffset ?? 0,
    }));
  }

  /** See {@link groupProgress}. */
  of(group: string): Promise<readonly GroupProgress[]> {
    return new Slicer(systemClock).run(groupProgress(this.source, group));
  }

  metrics(brokerGroup: string): ProbedMetric[] {
    return withLabels({ broker_group: brokerGroup }, [
      counter(
        'raftmq_consumer_deleted_unread_messages_total',
        'Messages that retention deleted before a consumer group acknowledged them; reported by the leader, and kept across restarts.',
        () =>
          (this.#messaging.role.writable ? [...this.source.tables.deletedUnread.all()] : [])
            .slice(0, SERIES_MAX)
            .map(([group, { topic, count }]) => ({
              labels: { consumer_group: group, topic },
              value: count,
            })),
        ['consumer_group', 'topic'],
      ),
    ]);
  }
}
