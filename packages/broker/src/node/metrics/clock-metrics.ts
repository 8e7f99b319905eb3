import { type ProbedMetric } from '@raftmq/base';
import { counter, gauge } from './metric-kinds.js';
import { type MetricsSource } from './metrics-source.js';

/** Metrics of this machine's wall clock beside the time of its broker group. */
export function clockMetrics({ clock, group }: MetricsSource): ProbedMetric[] {
  return [
    gauge(
      'raftmq_clock_difference_ms',
      "Offset of this machine's wall clock from the time of its broker group; negative = behind.",
      () => [{ labels: { broker_group: group }, value: clock.differenceMs }],
      ['broker_group'],
    ),
    counter(
      'raftmq_clock_jumps_total',
      'Times that the wall clock of this machine jumped by a second or more.',
      () => [{ labels: { broker_group: group }, value: clock.jumps }],
      ['broker_group'],
    ),
  ];
}
