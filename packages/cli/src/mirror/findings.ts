import { isRetryTopic } from './topic-choice.js';
import { type ClusterView, type TopicPart } from './cluster-view.js';
import { noteOf } from './progress-note.js';
import { type PendingTimers } from './retry-timers.js';
import { type Report } from './status.js';
import { type TopicMirror } from './topic-mirror.js';

/** Reports the messages of a topic that the mirror can no longer copy. */
export function reportLosses(report: Report, mirror: TopicMirror, active: ClusterView): void {
  const { topic, lost, copy } = mirror;
  const accept = `run the mirror once with --accept-loss ${topic}`;
  if (lost > 0)
    report.error(
      `gap in topic ${topic}: retention or a purge deleted ${lost} messages before they were copied; to go on without them, ${accept}`,
    );
  for (const source of mirror.vanished) {
    const { end } = noteOf(copy!, source);
    const { brokerGroup } = source;
    const isUp = active.groups.some((one) => one.brokerGroup === brokerGroup && !one.isDown);
    if (isUp && end !== 'accepted')
      report.error(
        `topic ${topic} was deleted${mirror.parts.length > 0 ? ' and recreated' : ''} at the active cluster, and the standby still has its earlier messages; ` +
          `delete the topic at the standby, or to keep them, ${accept}`,
      );
    else if (end === undefined)
      report.error(
        `broker group ${brokerGroup} is no longer in the active cluster, and may have had uncopied messages of topic ${topic}; ` +
          `start it again, or ${accept}`,
      );
  }
}

/** Names the lanes without which the offsets of a topic would give a group other messages. */
export function lanesIn(parts: readonly TopicPart[]): string[] {
  const texts = parts.flatMap(({ topic, readers }) =>
    readers
      .filter(({ lane }) => lane !== '')
      .map(
        ({ group, lane }) =>
          `lane ${lane} has a part of the messages of ${group} in topic ${topic.name}; close the lane, and run a member of ${group} until it has passed them`,
      ),
  );
  return [...new Set(texts)];
}

/**
 * Reports what a switch to the standby would leave behind in a topic.
 * @param before a snapshot that is older than `pending` and the mirror's own
 */
export function reportLeftovers(
  report: Report,
  { topic, parts, copy }: TopicMirror,
  before: ClusterView,
  pending: PendingTimers,
): void {
  const timers = parts.flatMap(({ brokerGroup }) => pending.of(brokerGroup, topic));
  if (timers.length > 0 && !isRetryTopic(topic)) {
    const lastMs = timers.reduce(
      (latest, one) => Math.max(latest, one.dueMs + one.clockOffsetMs),
      0,
    );
    report.leaveBehind(
      `topic ${topic} has ${timers.length} delayed messages that are not due; keep the active cluster and the mirror running until ${new Date(lastMs).toISOString()}, or recall them`,
    );
  }
  const openIn = (all: typeof parts): number =>
    all.reduce((total, { openTransactions }) => total + openTransactions, 0);
  const open = Math.max(openIn(parts), openIn(before.parts(topic)));
  if (open > 0)
    report.leaveBehind(
      `topic ${topic} has ${open} open transactions; commit or roll them back (see "raftmq transaction list")`,
    );
  if (parts.some((part) => part.topic.type === 'LITE'))
    report.leaveBehind(
      `topic ${topic} is of type LITE: its messages are copied, but not its subscriptions and offsets; let consumers subscribe again at the standby, or leave it out with --topic`,
    );
  for (const text of lanesIn(parts)) report.leaveBehind(text);
  // The standby has all the queues that the source ever had, but kept some that the source removed.
  const [target] = copy?.targets.values() ?? [];
  const queues = target?.topic.queues ?? 0;
  if (parts.some((part) => part.topic.queues < queues && queues <= part.queues.length))
    report.leaveBehind(
      `topic ${topic} was reduced to ${parts[0]!.topic.queues} queues, but has ${queues} at the standby; update it there`,
    );
}
