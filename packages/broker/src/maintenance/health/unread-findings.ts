import { type GroupMs } from '@raftmq/base';
import { finding, type HealthFinding, ClockCorrections } from '@raftmq/protocol';
import { type UnreadTable } from '../../state/tables/unread-table.js';

const HOUR_MS = 3_600_000;
/** A deletion needs attention for an hour, and is mentioned for a day. */
const AGES_MS = { findings: [-Infinity, HOUR_MS], notices: [HOUR_MS, 24 * HOUR_MS] } as const;
const FINDINGS_MAX = 20;

/** The consumer groups that have recently lost unread messages to retention, highest count first. */
export function unreadFindings(
  table: Pick<UnreadTable, 'all'>,
  nowMs: GroupMs,
  kind: keyof typeof AGES_MS,
  corrections = ClockCorrections.NONE,
): HealthFinding[] {
  const [fromMs, endMs] = AGES_MS[kind];
  return [...table.all()]
    .filter(([, { lastAtMs }]) => nowMs - lastAtMs >= fromMs && nowMs - lastAtMs < endMs)
    .sort(([, a], [, b]) => b.count - a.count)
    .slice(0, FINDINGS_MAX)
    .map(([group, { topic, count, lastAtMs }]) => {
      const time = new Date(corrections.toWallMs(lastAtMs)).toISOString().replace(/\.\d+/, '');
      return finding(
        'deleted-unread',
        { group, topic, count, time },
        `retention has deleted ${count} message${count === 1 ? '' : 's'} of topic ${topic} that consumer group ${group} had not read, most recently at ${time}`,
        'start or speed up its consumers, raise the retention, or delete the group if it is unused',
      );
    });
}
