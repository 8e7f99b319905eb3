import { topicsReadBy } from '../../state/commands/lanes.js';
import { type AdminServices } from './operation.js';

/** Whether a consumer group consumes in order. */
export type GroupOrder = 'ordered' | 'unordered' | 'unknown';

/**
 * Tells the order of a group in one topic, or without a topic, in any. Remoting consumers decide it
 * themselves and show it by locking queues, so it is unknown while none of them runs.
 */
export async function orderTestOf(
  { messaging: { consumerTable }, members, state: { tables } }: AdminServices,
  group: string,
): Promise<(topic?: string) => GroupOrder> {
  const all = await members.find(group);
  const row = tables.groups.get(group);
  const topics = topicsReadBy(tables, group);
  const hasLeases = [...(row?.deliveries.active() ?? [])].some(({ state }) => !state.quiet);
  // An orderly consumer locks a queue before it asks for its offset.
  const hasStartedHere = (topic: string): boolean =>
    [...(consumerTable.cursors(group, topic)?.queues.values() ?? [])].some((cursors) =>
      [...cursors.values()].some((cursor) => cursor.hasStartedHere),
    );
  const showsLocks =
    !consumerTable.mayMissLocks ||
    all.every(({ protocol }) => protocol === 'grpc') ||
    topics.some(hasStartedHere);
  const isKnown = hasLeases || (all.length > 0 && showsLocks);
  return (topic) => {
    const isOrderly =
      topic === undefined ? consumerTable.hasLocks(group) : consumerTable.isOrderly(group, topic);
    if (row?.config.fifo === true || isOrderly) return 'ordered';
    return isKnown ? 'unordered' : 'unknown';
  };
}
