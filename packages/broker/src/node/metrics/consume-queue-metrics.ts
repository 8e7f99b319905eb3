import { type ProbedMetric } from '@raftmq/base';
import { counter, gauge } from './metric-kinds.js';
import { type MetricsSource } from './metrics-source.js';

/** Metrics of the ConsumeQueues and their journal. */
export function consumeQueueMetrics({ consumeQueues, group }: MetricsSource): ProbedMetric[] {
  const names = ['broker_group'] as const;
  const labels = { broker_group: group };
  return [
    gauge(
      'raftmq_store_queue_memory_bytes',
      'Memory that holds the newest ConsumeQueue entries.',
      () => [{ labels, value: consumeQueues.tailSizeBytes() }],
      names,
    ),
    gauge(
      'raftmq_store_queue_journal_bytes',
      'Size of the ConsumeQueue journal; 0 until the first checkpoint.',
      () => [{ labels, value: consumeQueues.journalSizeBytes }],
      names,
    ),
    counter(
      'raftmq_store_queue_writes_total',
      'Times that a checkpoint wrote and synced the files of one queue.',
      () => [{ labels, value: consumeQueues.counters.queueWrites }],
      names,
    ),
    counter(
      'raftmq_store_queue_journal_rewrites_total',
      'Times that the ConsumeQueue journal was replaced by a compacted copy.',
      () => [{ labels, value: consumeQueues.counters.journalRewrites }],
      names,
    ),
  ];
}
