import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { PeerCheck } from './peer-check.js';

let pings: number;
let peer: PeerCheck;

beforeEach(() => {
  jest.useFakeTimers();
  pings = 0;
  peer = new PeerCheck(() => pings++);
  peer.received(1_000);
});
afterEach(() => void jest.useRealTimers());

test('a peer that has just sent something needs no PING', () => {
  expect([peer.isAlive(1_100), pings]).toEqual([true, 0]);
});

test('callers share one PING, and a slow response is enough', async () => {
  const checks = [peer.isAlive(1_101), peer.isAlive(1_500)];
  jest.advanceTimersByTime(999);
  peer.received(2_100);
  expect([await checks[0], await checks[1], pings]).toEqual([true, true, 1]);
  expect(jest.getTimerCount()).toBe(0);
});

test('only the first callers wait for a silent peer, and it is alive when it sends again', async () => {
  const first = peer.isAlive(2_000);
  jest.advanceTimersByTime(1_000);
  expect([await first, await peer.isAlive(4_000), pings]).toEqual([false, false, 1]);
  peer.received(5_000);
  expect(peer.isAlive(5_000)).toBe(true);
  const later = peer.isAlive(6_000);
  peer.received(6_001);
  expect([await later, pings]).toEqual([true, 2]);
});
