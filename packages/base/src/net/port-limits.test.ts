import { EventEmitter } from 'node:events';
import { type Socket } from 'node:net';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { systemScheduler } from '../scheduler.js';
import { PortLimits } from './port-limits.js';

let limits: PortLimits;
let nextPort = 1;

beforeEach(() => {
  jest.useFakeTimers();
  limits = new PortLimits({ connectionsMax: 16, timeoutMs: 1_000 });
});
afterEach(() => void jest.useRealTimers());

function open(remoteAddress = 'a'): Socket {
  const socket = Object.assign(new EventEmitter(), {
    remoteAddress,
    remotePort: nextPort++,
    destroyed: false,
    destroy: () => (socket.destroyed = true),
  });
  limits.admit(socket as unknown as Socket);
  return socket as unknown as Socket;
}

const flood = (count: number): Socket[] => Array.from({ length: count }, () => open());
const stillOpen = (sockets: Socket[]): Socket[] => sockets.filter(({ destroyed }) => !destroyed);
const workForever = (socket: Socket): void =>
  void limits.work(socket, () => new Promise(() => null));

test('an address that fills the port displaces only its own connections, oldest first', () => {
  const other = open('b');
  const sockets = flood(100);
  expect(other.destroyed).toBe(false);
  expect(stillOpen(sockets)).toEqual(sockets.slice(-15));
  expect(limits.closed()).toContainEqual({ labels: { reason: 'connections' }, value: 85 });
});

test('a new connection counts as work for clients, so that the round goes on for the next one', () => {
  systemScheduler.enter('background');
  open();
  expect(systemScheduler.current).toBe('clients');
});

test('authenticated connections, and those with a request at work, outlast a flood and the timeout', () => {
  const peer = open();
  const scrape = open();
  limits.authenticated(peer);
  workForever(scrape);
  const sockets = flood(100);
  jest.advanceTimersByTime(5_000);
  expect(stillOpen([peer, scrape, ...sockets])).toEqual([peer, scrape]);
});

test('a new connection outlasts the next one, even if all others have a request at work', () => {
  flood(16).forEach(workForever);
  const check = open();
  workForever(open());
  expect(check.destroyed).toBe(false);
});

test('the timeout starts again after progress, and after work that outlasted it', async () => {
  const silent = open();
  const active = open();
  const served = open();
  const work = limits.work(served, () => new Promise((resolve) => setTimeout(resolve, 1_200)));
  jest.advanceTimersByTime(900);
  limits.progressed(active);
  jest.advanceTimersByTime(300);
  await work;
  expect(stillOpen([silent, active, served])).toEqual([active, served]);
  jest.advanceTimersByTime(1_000);
  expect(stillOpen([active, served])).toEqual([]);
});
