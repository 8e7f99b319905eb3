import { gauge, type ProbedMetric } from '@raftmq/base';
import { finding, type HealthFinding, isSettled, MIGRATION_PHASES } from '@raftmq/protocol';
import { topicMigrations } from '../../leader/metadata/migration-records.js';
import { type MetadataTable } from '../../state/tables/metadata-table.js';

/** No wait for routes takes this long, so the command has stopped, or waits for a consumer group. */
const UNFINISHED_MS = 5 * 60_000;
const TOPICS_NAMED_MAX = 10;

/** Names the topics whose switch or rollback has made no progress for a while. */
export function migrationFindings(table: MetadataTable, nowMs: number): HealthFinding[] {
  const unfinished = [...topicMigrations(table)].filter(
    ({ phase, changedAtMs }) => !isSettled(phase) && nowMs - changedAtMs >= UNFINISHED_MS,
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
      unfinished.some(({ phase }) => phase.endsWith('-paused')),
    ),
  ];
}

export function migrationMetrics(table: MetadataTable): ProbedMetric[] {
  return [
    gauge(
      'raftmq_migration_topics',
      'Topics in each phase of a migration from a running Apache RocketMQ cluster.',
      () => {
        const phases = Array.from(topicMigrations(table), ({ phase }) => phase);
        return MIGRATION_PHASES.map((phase) => ({
          labels: { phase },
          value: phases.filter((one) => one === phase).length,
        }));
      },
      ['phase'],
    ),
  ];
}
