import {
  Histogram,
  Meter,
  counter,
  counterMetrics,
  countersOf,
  gauge,
  histogram,
  withLabels,
  type ProbedMetric,
  type GroupMs,
} from '@raftmq/base';
import { STATISTICS_WINDOWS } from '../common/statistics-windows.js';
import { DELAY_BOUNDS_SECONDS, TopicCounts } from '../common/topic-counts.js';

/** The window over which timer rates are measured. */
export const TIMER_RATE_WINDOW = { spanMs: 10_000, stepMs: 1_000 };

/** The counters of delayed messages, and their metrics. */
const COUNTERS = {
  recalled: ['raftmq_timers_recalled_total', 'Delayed messages recalled.'],
  recallsFailed: [
    'raftmq_timers_recalls_failed_total',
    'Recalls rejected for an invalid handle or an already delivered message.',
  ],
  dropped: ['raftmq_timers_dropped_total', 'Messages whose topic was deleted before their time.'],
  refused: ['raftmq_timers_refused_total', 'Delayed messages rejected at the limit.'],
  early: ['raftmq_timers_early_total', 'Batches postponed because the wall clock moved backward.'],
  loads: ['raftmq_timers_loads_total', 'Reads of waiting messages from disk.'],
} as const;

/** The leader's counters for delayed messages. Metrics copy these plain fields on demand. */
export interface TimerProbe extends Record<keyof typeof COUNTERS, number> {
  /** Delayed messages accepted. */
  readonly put: TopicCounts;
  readonly fired: TopicCounts;
  /** The rates of `put` and `fired`. */
  readonly putRate: Meter;
  readonly firedRate: Meter;
  /** The time from a fired message's due time to its commit. */
  readonly lateness: Histogram;
}

export function createTimerProbe(): TimerProbe {
  return {
    ...countersOf(COUNTERS),
    put: new TopicCounts(DELAY_BOUNDS_SECONDS),
    fired: new TopicCounts(),
    putRate: new Meter([TIMER_RATE_WINDOW, ...STATISTICS_WINDOWS]),
    firedRate: new Meter([TIMER_RATE_WINDOW]),
    lateness: Histogram.ofLatency(),
  };
}

/** Counts a message that was delivered `lateMs` after its due time. */
export function countFired(probe: TimerProbe, topic: string, lateMs: number, nowMs: GroupMs): void {
  probe.fired.add(topic, '', 1);
  probe.firedRate.add(nowMs, 1);
  probe.lateness.add(lateMs);
}

/** The metrics of delayed messages. Followers report only how many are pending. */
export function timerMetrics(
  timers: { readonly probe: TimerProbe } & Readonly<
    Record<'pending' | 'loaded' | 'loadedBytes', number>
  >,
  brokerGroup: string,
): ProbedMetric[] {
  const { probe } = timers;
  return withLabels({ broker_group: brokerGroup }, [
    gauge('raftmq_timers_pending', 'Delayed messages that are not due yet.', () => timers.pending),
    gauge('raftmq_timers_loaded', 'Delayed messages loaded into memory.', () => timers.loaded),
    gauge(
      'raftmq_timers_loaded_bytes',
      'Bytes of the delayed messages in memory.',
      () => timers.loadedBytes,
    ),
    counter('raftmq_timers_put_total', 'Delayed messages accepted.', () => probe.put.total),
    counter(
      'raftmq_timers_fired_total',
      'Messages delivered at their time.',
      () => probe.fired.total,
    ),
    ...counterMetrics(COUNTERS, probe),
    histogram(
      'raftmq_timers_lateness_seconds',
      'Time from the delivery time of a delayed message to its commit.',
      () => [{ labels: {}, values: probe.lateness }],
    ),
    gauge(
      'raftmq_timers_lateness_seconds_max',
      'Largest lateness since the start.',
      () => probe.lateness.max / 1000,
    ),
  ]);
}
