import {
  gauge,
  withLabels,
  type Clock,
  type ProbedMetric,
  counterMetrics,
  countersOf,
  type GroupMs,
} from '@raftmq/base';
import { type RecentSends } from './recent-sends.js';

/** The counters of the state machine, and their metrics. */
const COUNTERS = {
  messagesApplied: [
    'raftmq_state_messages_total',
    'Messages applied since the start, replayed ones included.',
  ],
  commandsApplied: [
    'raftmq_state_commands_total',
    'Commands applied since the start, replayed ones included.',
  ],
  checkpoints: ['raftmq_state_checkpoints_total', 'Checkpoints of the state.'],
  checkpointsEarly: [
    'raftmq_state_checkpoints_early_total',
    'Checkpoints triggered by the number of changed rows (setting maxCheckpointRows).',
  ],
} as const;

/** Counters of the state machine. Metrics copy these plain fields on demand. */
export interface StateProbe extends Record<keyof typeof COUNTERS, number> {
  /** Messages dropped because their topic was deleted before they were applied. */
  messagesDropped: number;
}

export function createStateProbe(): StateProbe {
  return { ...countersOf(COUNTERS), messagesDropped: 0 };
}

export function stateMetrics(
  { probe, recentSends }: { probe: StateProbe; recentSends: RecentSends | null },
  clock: Clock<GroupMs>,
  brokerGroup: string,
): ProbedMetric[] {
  return withLabels({ broker_group: brokerGroup }, [
    ...counterMetrics(COUNTERS, probe),
    gauge(
      'raftmq_send_dedup_window_seconds',
      'The effective deduplication window: sendDedupWindowMs, or less at a high send rate or after a restart.',
      () => (recentSends?.effectiveWindowMs(clock.wallMs()) ?? 0) / 1000,
    ),
  ]);
}
