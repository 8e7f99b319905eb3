import { type AdminServices } from './operation.js';

/** Whether a consumer group consumes in order. */
export type GroupOrder = 'ordered' | 'unordered' | 'unknown';

/**
 * Tells the order of a group in one topic, or without a topic, in any. Remoting consumers decide it
 * themselves and show it by locking queues, so it is unknown until a running one reads without a lock.
 */
export async function orderTestOf(
  { messaging: { consumerTable }, members, registry, state: { tables } }: AdminServices,
  group: string,
): Promise<(topic?: string) => GroupOrder> {
  const all = await members.find(group);
  const row = tables.groups.get(group);
  const hasLeases = [...(row?.deliveries.active() ?? [])].some(({ state }) => !state.quiet);
  const remoting = all.filter(({ protocol }) => protocol !== 'grpc');
  // After a reconnection, the Go and Python SDKs send only heartbeats for minutes.
  const hasHeartbeats = [...(consumerTable.groups.get(group)?.members.values() ?? [])].some(
    ({ clientId, closed }) => closed === null && registry.grpc.describe(clientId)?.group === group,
  );
  const isKnown =
    remoting.length === 0
      ? hasLeases || hasHeartbeats || all.length > 0
      : remoting.some(
          ({ clientId }) => consumerTable.member(clientId, group)?.readsWithoutLock === true,
        );
  return (topic) => {
    const isOrderly =
      topic === undefined ? consumerTable.hasLocks(group) : consumerTable.isOrderly(group, topic);
    if (row?.config.fifo === true || isOrderly) return 'ordered';
    return isKnown ? 'unordered' : 'unknown';
  };
}
