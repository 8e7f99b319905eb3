import { type ProbedMetric, type Sample } from '@raftmq/base';
import { counter, gauge, histogram } from './metric-kinds.js';
import { type MetricsSource } from './metrics-source.js';

/** Metrics of messages that wait for their delivery time; all but the first count on the leader. */
export function timerMetrics({ timers, group, cluster, nodeId }: MetricsSource): ProbedMetric[] {
  const labels = ['broker_group'] as const;
  const { probe } = timers;
  const one = (read: () => number) => (): Sample[] => [
    { labels: { broker_group: group }, value: read() },
  ];
  const node = { cluster, node_type: 'broker', node_id: String(nodeId) };
  const compatible = (read: () => number) => (): Sample[] => [{ labels: node, value: read() }];
  const nodeLabels = ['cluster', 'node_type', 'node_id'] as const;
  return [
    gauge(
      'raftmq_timers_pending',
      'Delayed messages that are not due yet.',
      one(timers.pending),
      labels,
    ),
    gauge(
      'raftmq_timers_loaded',
      'Delayed messages loaded into memory.',
      one(timers.loaded),
      labels,
    ),
    gauge(
      'raftmq_timers_loaded_bytes',
      'Bytes of the delayed messages in memory.',
      one(timers.loadedBytes),
      labels,
    ),
    counter(
      'raftmq_timers_put_total',
      'Delayed messages accepted.',
      one(() => probe.put),
      labels,
    ),
    counter(
      'raftmq_timers_fired_total',
      'Messages delivered at their time.',
      one(() => probe.fired),
      labels,
    ),
    counter(
      'raftmq_timers_recalled_total',
      'Delayed messages recalled.',
      one(() => probe.recalled),
      labels,
    ),
    counter(
      'raftmq_timers_recalls_failed_total',
      'Recalls rejected for an invalid handle or an already delivered message.',
      one(() => probe.recallsFailed),
      labels,
    ),
    counter(
      'raftmq_timers_dropped_total',
      'Messages whose topic was deleted before their time.',
      one(() => probe.dropped),
      labels,
    ),
    counter(
      'raftmq_timers_refused_total',
      'Delayed messages rejected at the limit.',
      one(() => probe.refused),
      labels,
    ),
    counter(
      'raftmq_timers_early_total',
      'Batches postponed because the wall clock moved backward.',
      one(() => probe.early),
      labels,
    ),
    counter(
      'raftmq_timers_loads_total',
      'Reads of waiting messages from disk.',
      one(() => probe.loads),
      labels,
    ),
    histogram(
      'raftmq_timers_lateness_seconds',
      'Time from the delivery time of a delayed message to its commit.',
      () => [{ labels: { broker_group: group }, durations: probe.lateness }],
      labels,
    ),
    gauge(
      'raftmq_timers_lateness_seconds_max',
      'Largest lateness since the start.',
      one(() => probe.latenessMaxMs / 1000),
      labels,
    ),
    gauge(
      'rocketmq_timing_messages',
      'Messages that wait for their delivery time.',
      compatible(timers.pending),
      nodeLabels,
    ),
    counter(
      'rocketmq_timer_enqueue_total',
      'Delayed messages accepted.',
      compatible(() => probe.put),
      nodeLabels,
    ),
    counter(
      'rocketmq_timer_dequeue_total',
      'Messages delivered at their time.',
      compatible(() => probe.fired),
      nodeLabels,
    ),
  ];
}
