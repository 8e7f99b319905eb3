import { type DeliveryPlan, type PlanRequest } from '../../state/deliveries/delivery.js';
import { type Delivery } from '../../state/deliveries/rows.js';

/**
 * Plans a delivery from a lite topic. As in RocketMQ 5.5.1, any consumer group has one delivery per
 * lite topic at a time: what it has not acknowledged returns, in order, before any later message.
 * @param needsOwnBatch whether the message at an offset must be delivered alone
 */
export function planInOrder(
  state: Delivery,
  request: PlanRequest,
  needsOwnBatch: (offset: number) => boolean,
): DeliveryPlan {
  if (state.kind === 'ordered' || state.openCount === 0) return state.plan(request);
  const noNew = { newFromOffset: state.nextOffset, newMax: 0, limited: false };
  for (const { visibleAtMs } of state.openDeliveries(request.nowMs)) {
    // The poll is also woken when this message is acknowledged.
    if (visibleAtMs > request.nowMs)
      return { ...noNew, retries: [], exhausted: [], recheckAtMs: visibleAtMs };
  }
  const { retries, exhausted } = state.plan({ ...request, batchSize: state.openCount });
  const alone = retries.findIndex(needsOwnBatch);
  const count = Math.min(request.batchSize, alone < 0 ? Infinity : Math.max(1, alone));
  return {
    ...noNew,
    retries: retries.slice(0, count),
    exhausted: exhausted.slice(0, request.batchSize),
    recheckAtMs: Infinity,
  };
}
