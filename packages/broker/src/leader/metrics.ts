import {
  counter,
  gauge,
  Slicer,
  withLabels,
  type Clock,
  type ProbedMetric,
  type Sample,
  type Steps,
  type GroupMs,
} from '@raftmq/base';
import { retryTopic } from '@raftmq/protocol';
import { type GroupRow, type Tables } from '../state/tables/tables.js';
import { type MessagingService } from './messaging-service.js';
import { probeMetrics } from './common/probe.js';

/** The metrics of sending and delivery. They count on the leader. */
export function messagingMetrics(messaging: MessagingService, brokerGroup: string): ProbedMetric[] {
  const own = withLabels({ broker_group: brokerGroup }, [
    gauge(
      'raftmq_poll_waiting',
      'Receive calls that wait for messages.',
      () => messaging.polls.size,
    ),
    gauge(
      'raftmq_send_remembered_ids',
      'Message ids in the deduplication window.',
      () => messaging.recentSends?.size ?? 0,
    ),
    gauge(
      'raftmq_send_remembered_bytes',
      'Memory used by the deduplication window.',
      () => messaging.recentSends?.sizeBytes ?? 0,
    ),
  ]);
  return [...own, ...probeMetrics(messaging.probe, brokerGroup)];
}

/** The limit on consumer groups in one metric; each is one time series. */
const GROUPS_MAX = 10_000;

/** How the deliveries of each consumer group end. See `ConsumerOutcomes`. */
export function outcomeMetrics(
  messaging: MessagingService,
  tables: Tables,
  clock: Clock<GroupMs>,
  brokerGroup: string,
): ProbedMetric[] {
  function* byGroup(valueOf: (group: GroupRow) => number | undefined): Steps<Sample[]> {
    const samples: Sample[] = [];
    for (const [name, group] of tables.groups) {
      const value = valueOf(group);
      if (value !== undefined) samples.push({ labels: { consumer_group: name }, value });
      if (samples.length === GROUPS_MAX) break;
      yield;
    }
    return samples;
  }
  const countsOf = (outcome: 'delivered' | 'succeeded' | 'failed'): Promise<Sample[]> =>
    new Slicer(clock, 'monitoring').run(
      byGroup((group) => messaging.outcomes.of(group)?.[outcome].messages),
    );
  const retrying = async (): Promise<Sample[]> => {
    if (!messaging.role.writable) return [];
    const delayed = await messaging.timers.pendingByTopic();
    return new Slicer(clock, 'monitoring').run(
      byGroup(({ config, deliveries }) => {
        let count = delayed.countOf(retryTopic(config.name));
        for (const [, rows] of deliveries.topics())
          for (const { state } of rows) count += state.retryingCount(clock.wallMs());
        return count;
      }),
    );
  };
  return withLabels({ broker_group: brokerGroup }, [
    counter(
      'raftmq_consumer_delivered_messages_total',
      'Deliveries to a consumer group, including retries.',
      () => countsOf('delivered'),
      ['consumer_group'],
    ),
    counter(
      'raftmq_consumer_succeeded_messages_total',
      'Deliveries that a consumer group acknowledged, or committed without sending them back.',
      () => countsOf('succeeded'),
      ['consumer_group'],
    ),
    counter(
      'raftmq_consumer_failed_messages_total',
      'Deliveries that a consumer group rejected, sent back, or did not acknowledge in time.',
      () => countsOf('failed'),
      ['consumer_group'],
    ),
    gauge(
      'raftmq_consumer_retrying_messages',
      'Messages that wait for another delivery to a consumer group; reported by the leader.',
      retrying,
      ['consumer_group'],
    ),
  ]);
}
