import { describe, expect, it } from '@jest/globals';
import { type Mutation } from '@raftmq/simulator';
import { foundWithin } from './runs.js';

describe('injected bugs in the raft workload', () => {
  const bounds: readonly (readonly [Mutation, seedsMax: number])[] = [
    ['ack-before-sync', 3],
    ['vote-not-synced', 3],
    ['disk-errors-ignored', 10],
    ['power-loss-ignored', 60],
    ['copies-trusted', 60],
    ['time-jumps', 10],
    ['links-overfilled', 60],
  ];
  it.each(bounds)('%s is found within %i seeds', async (mutation, seedsMax) => {
    expect(await foundWithin('raft', mutation, seedsMax)).not.toBeNull();
  });
});

describe('injected bugs in the broker workload', () => {
  const bounds: readonly (readonly [Mutation, seedsMax: number])[] = [
    ['ack-any-lease', 10],
    ['progress-not-saved', 10],
    ['fired-timers-kept', 20],
    ['attempts-forgotten', 40],
    ['sends-forgotten', 20],
    ['renewals-ignored', 60],
    ['deleted-topics-kept', 100],
    ['subscriptions-not-saved', 20],
    ['outcomes-not-saved', 200],
  ];
  it.each(bounds)('%s is found within %i seeds', async (mutation, seedsMax) => {
    expect(await foundWithin('broker', mutation, seedsMax)).not.toBeNull();
  });
});

describe('injected bugs in the groups workload', () => {
  const bounds: readonly (readonly [Mutation, seedsMax: number])[] = [
    ['names-taken-again', 20],
    ['deletions-unheard', 10],
    ['placement-on-live-leaders', 20],
    ['new-owner-too-early', 60],
    ['placement-unchecked', 30],
    ['decommissioned-too-soon', 30],
  ];
  it.each(bounds)('%s is found within %i seeds', async (mutation, seedsMax) => {
    expect(await foundWithin('groups', mutation, seedsMax)).not.toBeNull();
  });
});
