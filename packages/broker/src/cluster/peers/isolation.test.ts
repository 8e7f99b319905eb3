import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { ManualClock } from '../../testing/single-node.js';
import { Isolation } from './isolation.js';
import { type PortState } from './probe-port.js';

let clock: ManualClock;
/** Replica 0. */
let isolation: Isolation;
let hasLeader: boolean;
let turnsAway: boolean;
let probes: number;
let closings: number;

/** @param others the ports of the other voters */
function start(others: readonly PortState[], voters = [0, ...others.map((_, i) => i + 1)]): void {
  isolation = new Isolation({
    settings: { nodeId: 0, electionTimeoutMs: 1_000 },
    addresses: {
      voters,
      forPeers: () => [0, 1, 2, 3, 4].map((nodeId) => ({ nodeId, host: 'host', port: nodeId })),
    },
    hasLeader: () => hasLeader,
    probePort: async ({ port }) => (probes++, others[port - 1] ?? 'unreachable'),
    clients: {
      turnAway: () => void ((turnsAway = true), closings++),
      admitAll: () => (turnsAway = false),
    },
    clock,
    logger: silentLogger,
  });
  isolation.start();
}

beforeEach(
  () =>
    void ([clock, hasLeader, turnsAway, probes, closings] = [
      new ManualClock(),
      false,
      false,
      0,
      0,
    ]),
);
afterEach(() => isolation.stop());

test.each<[string, PortState[], boolean]>([
  ['an election', ['open', 'open'], false],
  ['the loss of the leader', ['unreachable', 'open'], false],
  ['stopped peers', ['closed', 'closed'], false],
  ['a stopped and an unreachable peer', ['closed', 'unreachable'], false],
  ['unreachable peers', ['unreachable', 'unreachable'], true],
  ['two unreachable of five', ['unreachable', 'unreachable', 'open', 'closed'], false],
  ['three unreachable of five', ['unreachable', 'unreachable', 'unreachable', 'open'], true],
])('with %s (%j), a replica without a leader is isolated: %s', async (_, others, expected) => {
  start(others);
  await clock.advance(300);
  expect([isolation.isIsolated, turnsAway]).toEqual([expected, expected]);
});

test('a slave whose master is lost keeps its clients', async () => {
  start(['unreachable'], [1]);
  await clock.advance(300);
  expect([isolation.isIsolated, turnsAway]).toEqual([false, false]);
});

test('a replica with a leader probes nothing, and a leader ends the isolation', async () => {
  hasLeader = true;
  start(['unreachable', 'unreachable']);
  await clock.advance(1_000);
  expect(probes).toBe(0);
  hasLeader = false;
  await clock.advance(100);
  expect(turnsAway).toBe(true);
  hasLeader = true;
  expect(isolation.isIsolated).toBe(false);
  await clock.advance(100);
  expect(turnsAway).toBe(false);
});

test('the only survivor of lost hosts accepts connections again after 10 s, and closes those of clients', async () => {
  start(['unreachable', 'unreachable']);
  await clock.advance(9_000);
  expect(turnsAway).toBe(true);
  await clock.advance(2_000);
  const before = closings;
  await clock.advance(100);
  expect([isolation.isIsolated, turnsAway, closings]).toEqual([true, false, before + 1]);
});

test('after the network is repaired, a replica stays isolated for a while until it has a leader', async () => {
  const others: PortState[] = ['unreachable', 'unreachable'];
  start(others);
  await clock.advance(1_000);
  others.fill('open');
  await clock.advance(4_000);
  expect(isolation.isIsolated).toBe(true);
  await clock.advance(1_500);
  expect([isolation.isIsolated, turnsAway]).toEqual([false, false]);
});
