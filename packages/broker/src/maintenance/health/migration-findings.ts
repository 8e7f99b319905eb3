import { type Clock, gauge, type ProbedMetric, type WallMs } from '@raftmq/base';
import {
  finding,
  type HealthFinding,
  isLeased,
  isSettled,
  MIGRATION_PHASES,
} from '@raftmq/protocol';
import { migrationLease, topicMigrations } from '../../leader/metadata/migration-records.js';
import { type MetadataTable } from '../../state/tables/metadata-table.js';

/** No wait for routes takes this long, so the command waits for a consumer group or a server. */
const UNFINISHED_MS = 5 * 60_000;
const TOPICS_NAMED_MAX = 10;

/** Names the topics whose switch or rollback has lost its command, or makes no progress. */
export function migrationFindings(table: MetadataTable, nowMs: WallMs): HealthFinding[] {
  const isRunning = isLeased(migrationLease(table), nowMs);
  const unfinished = [...topicMigrations(table, nowMs)].filter(
    ({ phase, changedAtMs }) =>
      !isSettled(phase) && (!isRunning || nowMs - changedAtMs >= UNFINISHED_MS),
  );
  if (unfinished.length === 0) return [];
  const names = unfinished.map(({ name }) => name).sort();
  const topics = names.slice(0, TOPICS_NAMED_MAX).join(', ');
  return [
    finding(
      'migration-unfinished',
      { topics, count: names.length },
      `a migration step is unfinished for ${names.length} of the topics, so their consumers or producers may be paused: ${topics}`,
      'see "raftmq migrate status", and run the step again if it has stopped',
      // Only a command ends the wait of an ordered topic's consumers.
      !isRunning &&
        unfinished.some(({ phase, order }) => order !== 'none' && phase !== 'preparing'),
    ),
  ];
}

export function migrationMetrics(table: MetadataTable, clock: Clock): ProbedMetric[] {
  return [
    gauge(
      'raftmq_migration_topics',
      'Topics in each phase of a migration from a running Apache RocketMQ cluster.',
      () => {
        const phases = Array.from(topicMigrations(table, clock.wallMs()), ({ phase }) => phase);
        return MIGRATION_PHASES.map((phase) => ({
          labels: { phase },
          value: phases.filter((one) => one === phase).length,
        }));
      },
      ['phase'],
    ),
  ];
}
