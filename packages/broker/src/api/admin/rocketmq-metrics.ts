/*
 * The metrics that have the names and labels of Apache RocketMQ 5. The reference lists RocketMQ's
 * other metrics, and test/jobs/rocketmq-metrics.test.ts compares both with a running RocketMQ.
 */
import {
  counter,
  gauge,
  Histogram,
  histogram,
  samplesBy,
  withLabels,
  type ProbedMetric,
  type Sample,
  within,
  type GroupMs,
} from '@raftmq/base';
import { type CommitLog } from '@raftmq/broker-store';
import { clientType, isSystemTopic, responseCode, retryTopic } from '@raftmq/protocol';
import { type ConnectedClient } from '../../cluster/clients/connected-client.js';
import { type TopicCount, type TopicCounts } from '../../leader/common/topic-counts.js';
import { READ_WRITE, READABLE } from '../../messaging.js';
import { type ApiProbe, CREATION_BOUNDS_MS, RESPONSE_BOUNDS_MS } from '../common/api-probe.js';
import { type AdminServices } from './operation.js';
import { type Backlog, groupBy } from './summaries/group-summary.js';
import { type DiskWatermark } from '../../maintenance/health/disk-watermark.js';

const CONSUMER_LABELS = ['consumer_group', 'topic', 'is_system', 'is_retry'];
const SENT_LABELS = ['topic', 'message_type', 'is_system'];
const CLIENT_LABELS = ['language', 'version', 'protocol_type'];
const SYSTEM_GROUP_PREFIX = 'CID_RMQ_SYS_';
/** A scrape waits no longer for reads, because it must also report a disk that hangs. */
const READ_WAIT_MS = 2_000;

const LONG_POLL = /^(lite_pull_message|pull_message|pop_message|notification)$/;
const RESPONSE_NAMES = new Map<number, string>(
  Object.entries(responseCode).map(([name, code]) => [code, name.toLowerCase()]),
);

type Labels = Sample['labels'];
type Distributions = { readonly labels: Labels; readonly values: Histogram }[];

export function rocketMqMetrics(
  services: AdminServices,
  log: CommitLog,
  disk: Pick<DiskWatermark, 'totalBytes' | 'freeBytes' | 'refusing'>,
): ProbedMetric[] {
  const { settings, messaging, state, probe, registry, groupClock } = services;
  const { timers, transactions } = messaging;
  const { tables } = state;
  const stored = new StoredFigures(services);
  const onLeader = (read: () => Iterable<Sample> | Promise<Iterable<Sample>>) => async () =>
    messaging.role.writable ? read() : [];
  const single = (value: number): Sample[] => [{ labels: {}, value }];

  const hasGroup = ({ consumer_group: group }: Labels): boolean =>
    group === undefined || tables.groups.has(group);
  const kept = (counts: TopicCounts, labelsOf: (count: TopicCount) => Labels): TopicCount[] =>
    counts.keep((count) => tables.topics.has(count.topic) && hasGroup(labelsOf(count)));
  const observed = (counts: TopicCounts, labelsOf: (count: TopicCount) => Labels): Distributions =>
    kept(counts, labelsOf).flatMap((count) =>
      count.values ? { labels: labelsOf(count), values: count.values } : [],
    );
  const counted = (
    counts: TopicCounts,
    labelsOf: (count: TopicCount) => Labels,
    figure: 'messages' | 'sizeBytes' = 'messages',
  ): Sample[] =>
    kept(counts, labelsOf).map((count) => ({ labels: labelsOf(count), value: count[figure] }));
  const backlogs = (valueOf: (backlog: Backlog) => number) =>
    onLeader(function* () {
      for (const backlog of stored.backlogs) {
        const value = valueOf(backlog);
        if (value >= 0)
          yield { labels: readerLabels({ topic: backlog.topic, label: backlog.group }), value };
      }
    });
  const connections = (ofProducers: boolean): Promise<Sample[]> =>
    registry.count((client) => {
      if (client.clientType === clientType.UNSPECIFIED) return null;
      return (client.clientType === clientType.PRODUCER) === ofProducers
        ? clientLabels(client)
        : null;
    });

  return withLabels(
    { cluster: settings.cluster, node_type: 'broker', node_id: settings.brokerGroup },
    [
      // A scrape reads the metrics in this order, so the first one refreshes what the others use.
      gauge(
        'rocketmq_consumer_lag_messages',
        'Messages that a consumer group has yet to receive or acknowledge; reported by the leader.',
        () => stored.refresh().then(backlogs(({ lag }) => lag)),
        CONSUMER_LABELS,
      ),
      gauge(
        'raftmq_consumer_blocked_seconds',
        'How long one message has blocked an ordered queue, or a consumer has held it without progress.',
        backlogs(({ blockedMs }) => blockedMs / 1_000),
        CONSUMER_LABELS,
      ),
      gauge(
        'rocketmq_consumer_ready_messages',
        'The part of the lag that has not been delivered.',
        backlogs(({ lag, inFlight }) => lag - inFlight),
        CONSUMER_LABELS,
      ),
      gauge(
        'rocketmq_consumer_inflight_messages',
        'The part of the lag that was delivered, including messages that wait for a retry.',
        backlogs(({ inFlight }) => inFlight),
        CONSUMER_LABELS,
      ),
      gauge(
        'rocketmq_consumer_lag_latency_milliseconds',
        'The age of the oldest message of the lag; 0 without lag.',
        backlogs(({ lagMs }) => lagMs),
        CONSUMER_LABELS,
      ),
      gauge(
        'rocketmq_consumer_queueing_latency_milliseconds',
        'The age of the oldest message that has not been delivered; 0 if there is none.',
        backlogs(({ readyMs }) => readyMs),
        CONSUMER_LABELS,
      ),
      counter(
        'rocketmq_messages_in_total',
        'Messages received from producers. A transactional message counts at its commit.',
        () => {
          probe.traffic.keepTopics((topic) => tables.topics.has(topic));
          return counted(probe.stored, sentLabels);
        },
        SENT_LABELS,
      ),
      counter(
        'rocketmq_throughput_in_total',
        'Bytes of bodies received from producers.',
        () => counted(probe.stored, sentLabels, 'sizeBytes'),
        SENT_LABELS,
      ),
      histogram(
        'rocketmq_message_size',
        'The average size in bytes of the bodies of each send; for up to 2,000 topics.',
        () => observed(probe.stored, sentLabels),
        SENT_LABELS,
      ),
      counter(
        'rocketmq_messages_out_total',
        'Messages delivered to consumers.',
        () => counted(probe.delivered, readerLabels),
        CONSUMER_LABELS,
      ),
      counter(
        'rocketmq_throughput_out_total',
        'Bytes of bodies delivered to consumers.',
        () => counted(probe.delivered, readerLabels, 'sizeBytes'),
        CONSUMER_LABELS,
      ),
      counter(
        'rocketmq_send_to_dlq_messages_total',
        'Messages that became dead letters.',
        () => counted(messaging.probe.deadLetters, groupLabels),
        ['consumer_group', 'topic', 'is_system'],
      ),
      gauge(
        'rocketmq_producer_connections',
        'Producers that are connected to this replica.',
        () => connections(true),
        CLIENT_LABELS,
      ),
      gauge(
        'rocketmq_consumer_connections',
        'Consumers that are connected to this replica. A remoting client connects to every replica.',
        () => connections(false),
        [...CLIENT_LABELS, 'consumer_group', 'consume_mode', 'is_system'],
      ),
      gauge(
        'rocketmq_half_messages',
        'Transactional messages that wait for a decision; reported by the leader.',
        onLeader(async () => samplesBy('topic', await transactions.pendingByTopic())),
        ['topic'],
      ),
      counter(
        'rocketmq_commit_messages_total',
        'Transactions committed.',
        () => counted(transactions.probe.committed, topicLabels),
        ['topic'],
      ),
      counter(
        'rocketmq_rollback_messages_total',
        'Transactions rolled back.',
        () => counted(transactions.probe.rolledBack, topicLabels),
        ['topic'],
      ),
      histogram(
        'rocketmq_finish_message_latency_milliseconds',
        'The time from a transactional message to its commit. As in RocketMQ, the values are seconds.',
        () => observed(transactions.probe.committed, topicLabels),
        ['topic'],
      ),
      histogram(
        'rocketmq_rpc_latency_milliseconds',
        'The time from the arrival of a remoting request to its response. Every pull counts as long polling.',
        () => responseTimes(probe),
        ['protocol_type', 'request_code', 'response_code', 'is_long_polling', 'result'],
      ),
      histogram(
        'rocketmq_topic_create_execution_time_milliseconds',
        'The same for the remoting requests that create or update a topic.',
        () => creationTimes(probe, 'UPDATE_AND_CREATE_TOPIC', { is_system: 'false' }),
        ['invocation_status', 'is_system'],
      ),
      histogram(
        'rocketmq_consumer_group_create_execution_time_milliseconds',
        'The same for the remoting requests that create or update a consumer group.',
        () => creationTimes(probe, 'UPDATE_AND_CREATE_SUBSCRIPTIONGROUP'),
        ['invocation_status'],
      ),
      gauge(
        'rocketmq_topic_number',
        'Topics of this broker group; reported by the leader.',
        onLeader(() => single(tables.topics.size)),
      ),
      gauge(
        'rocketmq_consumer_group_number',
        'Consumer groups of this broker group; reported by the leader.',
        onLeader(() => single(tables.groups.size)),
      ),
      gauge(
        'rocketmq_broker_permission',
        '6 if this replica accepts sends as the leader; otherwise 4.',
        () => (messaging.role.writable && !disk.refusing ? READ_WRITE : READABLE),
      ),
      ...withLabels({ storage_type: 'local', storage_medium: 'disk' }, [
        gauge(
          'rocketmq_storage_size_bytes',
          'Used bytes of the disk that has the data directory.',
          () => disk.totalBytes - disk.freeBytes,
        ),
        gauge(
          'rocketmq_storage_flush_behind_bytes',
          'Bytes of the CommitLog that are not synced yet.',
          () => log.endPosition - log.durablePosition,
        ),
        gauge(
          'rocketmq_storage_dispatch_behind_bytes',
          'Bytes of the CommitLog that are not applied yet.',
          () =>
            state.appliedIndex < log.lastIndex
              ? log.endPosition - log.positionOf(Math.max(state.appliedIndex + 1, log.firstIndex))
              : 0,
        ),
        gauge(
          'rocketmq_storage_message_reserve_time_milliseconds',
          'The age of the oldest stored data.',
          () => (stored.firstMs === null ? [] : Math.max(0, groupClock.wallMs() - stored.firstMs)),
        ),
        gauge(
          'rocketmq_timing_messages',
          'Messages that wait for their delivery time; reported by the leader.',
          onLeader(() => samplesBy('topic', stored.timers)),
          ['topic'],
        ),
        counter(
          'rocketmq_timer_enqueue_total',
          'Delayed messages accepted.',
          () => counted(timers.probe.put, topicLabels),
          ['topic'],
        ),
        histogram(
          'rocketmq_delay_message_latency_seconds',
          'The delays that producers requested.',
          () => observed(timers.probe.put, topicLabels),
          ['topic'],
        ),
        counter(
          'rocketmq_timer_dequeue_total',
          'Messages delivered at their time.',
          () => counted(timers.probe.fired, topicLabels),
          ['topic'],
        ),
        gauge(
          'rocketmq_timer_dequeue_latency_milliseconds',
          'How long the next delayed message has been due; reported by the leader.',
          onLeader(() => single(timers.overdueMs)),
        ),
      ]),
    ],
  );
}

/** The figures that take reads from the disk. While those are slow, the previous figures remain. */
class StoredFigures {
  backlogs: readonly Backlog[] = [];
  timers: ReadonlyMap<string, number> = new Map();
  firstMs: GroupMs | null = null;
  readonly #services: AdminServices;
  #reading: Promise<void> | null = null;

  constructor(services: AdminServices) {
    this.#services = services;
  }

  refresh(): Promise<unknown> {
    this.#reading ??= this.#read().finally(() => (this.#reading = null));
    return within(this.#services.clock, READ_WAIT_MS, this.#reading);
  }

  async #read(): Promise<void> {
    const { messaging, summaries, stored } = this.#services;
    this.backlogs = messaging.role.writable ? await summaries.backlogs() : [];
    this.timers = messaging.role.writable
      ? (await messaging.timers.pendingByTopic()).counts()
      : new Map();
    this.firstMs = (await stored.extent()).firstMs;
  }
}

function responseTimes({ methods }: ApiProbe): Distributions {
  return [...methods.values()].flatMap(({ method, byResponse }) => {
    const request = method.replace('Remoting.', '').toLowerCase();
    return Array.from(byResponse, ([code, times]) => ({
      labels: {
        protocol_type: 'remoting',
        request_code: request,
        response_code: RESPONSE_NAMES.get(code) ?? String(code),
        is_long_polling: String(LONG_POLL.test(request)),
        result: 'success',
      },
      values: Histogram.merge([times], RESPONSE_BOUNDS_MS),
    }));
  });
}

function creationTimes({ methods }: ApiProbe, request: string, labels: Labels = {}): Distributions {
  const all = methods.get(`Remoting.${request}`)?.byResponse ?? [];
  const byStatus = groupBy(all, ([code]) =>
    code === responseCode.SUCCESS ? 'success' : 'failure',
  );
  return Array.from(byStatus, ([status, own]) => ({
    labels: { invocation_status: status, ...labels },
    values: Histogram.merge(new Map(own).values(), CREATION_BOUNDS_MS),
  }));
}

const topicLabels = ({ topic }: TopicCount): Labels => ({ topic });

function sentLabels({ topic, label }: TopicCount): Labels {
  return { topic, message_type: label, is_system: String(isSystemTopic(topic)) };
}

function groupLabels({ topic, label: group }: Pick<TopicCount, 'topic' | 'label'>): Labels {
  return {
    consumer_group: group,
    topic,
    is_system: String(isSystemTopic(topic) || group.startsWith(SYSTEM_GROUP_PREFIX)),
  };
}

function readerLabels(reader: Pick<TopicCount, 'topic' | 'label'>): Labels {
  const isRetry = reader.topic === retryTopic(reader.label);
  return Object.assign(groupLabels(reader), { is_retry: String(isRetry) });
}

function clientLabels({ protocol, language, version, group, ...client }: ConnectedClient): Labels {
  const labels = {
    language: language.toLowerCase(),
    version: `v${version.toLowerCase().replace(/^v/, '').replace(/[.-]/g, '_')}`,
    protocol_type: protocol,
  };
  if (client.clientType === clientType.PRODUCER) return labels;
  const isPush = [clientType.PUSH_CONSUMER, clientType.LITE_PUSH_CONSUMER].some(
    (type) => type === client.clientType,
  );
  return {
    ...labels,
    consumer_group: group,
    consume_mode: isPush ? 'push' : 'pull',
    is_system: String(group.startsWith(SYSTEM_GROUP_PREFIX)),
  };
}
