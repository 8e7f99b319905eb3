import { counter, gauge, withLabels, type Clock, type ProbedMetric } from '@raftmq/base';
import { type RecentSends } from './recent-sends.js';

/** Counters of the state machine. Metrics copy these plain fields on demand. */
export interface StateProbe {
  /** Messages applied since the start, replayed ones included. */
  messagesApplied: number;
  messageBytesApplied: number;
  commandsApplied: number;
  /** Messages dropped because their topic was deleted before they were applied. */
  messagesDropped: number;
  checkpoints: number;
  /** Checkpoints triggered by the number of changed rows; included in `checkpoints`. */
  checkpointsEarly: number;
  checkpointRows: number;
  checkpointMsMax: number;
}

export function createStateProbe(): StateProbe {
  return {
    messagesApplied: 0,
    messageBytesApplied: 0,
    commandsApplied: 0,
    messagesDropped: 0,
    checkpoints: 0,
    checkpointsEarly: 0,
    checkpointRows: 0,
    checkpointMsMax: 0,
  };
}

export function stateMetrics(
  { probe, recentSends }: { probe: StateProbe; recentSends: RecentSends | null },
  clock: Clock,
  brokerGroup: string,
): ProbedMetric[] {
  return withLabels({ broker_group: brokerGroup }, [
    counter(
      'raftmq_state_messages_total',
      'Messages applied since the start, replayed ones included.',
      () => probe.messagesApplied,
    ),
    counter(
      'raftmq_state_commands_total',
      'Commands applied since the start, replayed ones included.',
      () => probe.commandsApplied,
    ),
    counter('raftmq_state_checkpoints_total', 'Checkpoints of the state.', () => probe.checkpoints),
    counter(
      'raftmq_state_checkpoints_early_total',
      'Checkpoints triggered by the number of changed rows (setting maxCheckpointRows).',
      () => probe.checkpointsEarly,
    ),
    gauge(
      'raftmq_send_dedup_window_seconds',
      'The effective deduplication window: sendDedupWindowMs, or less at a high send rate or after a restart.',
      () => (recentSends?.effectiveWindowMs(clock.wallMs()) ?? 0) / 1000,
    ),
  ]);
}
