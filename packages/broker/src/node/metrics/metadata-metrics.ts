import { type ProbedMetric, type Sample } from '@raftmq/base';
import { counter, gauge } from './metric-kinds.js';
import { type MetricsSource } from './metrics-source.js';

/**
 * Metrics of topics and consumer groups that broker groups share; the last three count on the
 * leader.
 */
export function metadataMetrics({
  metadata,
  metadataProbe,
  retainedOffsets,
  group,
}: MetricsSource): ProbedMetric[] {
  const labels = ['broker_group'] as const;
  const one = (read: () => number) => (): Sample[] => [
    { labels: { broker_group: group }, value: read() },
  ];
  return [
    gauge(
      'raftmq_metadata_joined',
      '1 = this broker group has the topics and consumer groups of the cluster, and serves.',
      one(() => Number(metadata.joined)),
      labels,
    ),
    gauge(
      'raftmq_metadata_pending',
      'Changes made at other broker groups that have yet to take effect here.',
      one(() => metadata.pending.size),
      labels,
    ),
    gauge(
      'raftmq_metadata_deletions',
      'Tombstones of deleted topics and consumer groups.',
      one(() => metadata.deletions),
      labels,
    ),
    gauge(
      'raftmq_metadata_retained_groups',
      'Deleted consumer groups whose offsets are retained. The limit is 10,000.',
      one(() => retainedOffsets.size),
      labels,
    ),
    gauge(
      'raftmq_metadata_unreachable_broker_groups',
      'Other broker groups that were unreachable in the last metadata sync.',
      one(() => metadataProbe.silent),
      labels,
    ),
    counter(
      'raftmq_metadata_exchanges_total',
      'Metadata syncs with another broker group.',
      one(() => metadataProbe.exchanges),
      labels,
    ),
    counter(
      'raftmq_metadata_exchange_failures_total',
      'Metadata syncs that failed.',
      one(() => metadataProbe.failures),
      labels,
    ),
  ];
}
