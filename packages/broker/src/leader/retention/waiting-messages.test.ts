import { describe, expect, it } from '@jest/globals';
import { atOnce } from '@raftmq/base';
import { ConcurrentDelivery } from '../../state/deliveries/concurrent-delivery.js';
import { type DeliveryState } from '../../state/deliveries/delivery.js';
import { OrderedDelivery } from '../../state/deliveries/ordered-delivery.js';
import { findWaiting } from './waiting-messages.js';

function found(state: DeliveryState, sinceMs: number): number | null {
  const row = { group: 'g', topic: 't', queueId: 0, state };
  const tables = { deliveries: () => [row] } as never;
  return atOnce(findWaiting(tables, sinceMs)).get('t')?.[0] ?? null;
}

describe.each([ConcurrentDelivery, OrderedDelivery])('%p', (Delivery) => {
  let leaseId = 0;
  const deliver = (state: DeliveryState, fromOffset: number, count: number, nowMs: number): void =>
    void state.deliver(
      {
        runs: [{ fromOffset, count, dropped: false }],
        endOffset: fromOffset + count,
        clientId: 'c',
        autoRenew: false,
        invisibleMs: 1_000,
        attemptId: null,
      },
      ++leaseId,
      nowMs,
    );

  it('finds the first message without an ack, until it is long overdue', () => {
    const state = new Delivery(4);
    expect(found(state, 0)).toBeNull();
    deliver(state, 4, 3, 10_000);
    state.ack(4, leaseId);
    expect(found(state, 11_000)).toBe(5);
    expect(found(state, 11_001)).toBeNull();
    state.ack(5, leaseId);
    state.ack(6, leaseId);
    expect(found(state, 0)).toBeNull();
  });
});

it('finds messages that wait behind an ordered batch that became smaller', () => {
  const state = new OrderedDelivery(4);
  let leaseId = 0;
  const order = { clientId: 'c', autoRenew: false, invisibleMs: 1_000, attemptId: null };
  const deliver = (count: number, nowMs: number): void =>
    void state.deliver(
      { ...order, runs: [{ fromOffset: 4, count, dropped: false }], endOffset: 4 + count },
      ++leaseId,
      nowMs,
    );
  deliver(3, 10_000);
  deliver(1, 20_000);
  state.ack(4, leaseId);
  expect(found(state, 10_000)).toBe(5);
  expect(found(state, 10_001)).toBeNull();
});
