import { expect, test } from '@jest/globals';
import { rpcServerLimits } from '../server/server.js';
import { Heartbeat } from './heartbeat.js';

test('after silence the peer is asked, and given up when nothing comes', () => {
  const heartbeat = new Heartbeat(1_000, 500, 0);
  expect(heartbeat.look(1_000, true)).toBe('well');
  expect(heartbeat.look(1_001, true)).toBe('ask');
  // Asked once.
  expect(heartbeat.look(1_200, true)).toBe('well');
  expect(heartbeat.look(1_501, true)).toBe('well');
  expect(heartbeat.look(1_502, true)).toBe('well');
  expect(heartbeat.look(1_503, true)).toBe('dead');
});

test('any received data restarts the keepalive interval', () => {
  const heartbeat = new Heartbeat(1_000, 500, 0);
  expect(heartbeat.look(1_100, true)).toBe('ask');
  heartbeat.heard();
  expect(heartbeat.look(1_500, true)).toBe('well');
  expect(heartbeat.look(2_500, true)).toBe('well');
  expect(heartbeat.look(2_501, true)).toBe('ask');
});

test('no PING is sent while silence is allowed, and one is sent at once afterwards', () => {
  const heartbeat = new Heartbeat(1_000, 500, 0);
  expect(heartbeat.look(60_000, false)).toBe('well');
  expect(heartbeat.look(60_001, true)).toBe('ask');
  // The question stands, also when it would not be asked now.
  expect(heartbeat.look(60_600, false)).toBe('well');
  expect(heartbeat.look(60_700, false)).toBe('dead');
});

test('a paused process reads pending data before it declares the peer dead', () => {
  const heartbeat = new Heartbeat(1_000, 500, 0);
  expect(heartbeat.look(1_001, true)).toBe('ask');
  // The process was paused for a minute; the response is in the socket.
  expect(heartbeat.look(61_000, true)).toBe('well');
  heartbeat.heard();
  expect(heartbeat.look(61_100, true)).toBe('well');
  expect(heartbeat.look(62_101, true)).toBe('ask');
  // And a late look of then is no late look of now.
  expect(heartbeat.look(62_700, true)).toBe('well');
  expect(heartbeat.look(62_800, true)).toBe('dead');
});

test('a client whose machine vanished is given up by a server within 30 s', () => {
  const { keepaliveMs, keepaliveTimeoutMs } = rpcServerLimits;
  const heartbeat = new Heartbeat(keepaliveMs, keepaliveTimeoutMs, 0);
  // Its last word came right after a look.
  let nowMs = 1;
  heartbeat.heard();
  do nowMs += 1_000;
  while (heartbeat.look(nowMs, true) !== 'dead');
  expect(nowMs).toBeLessThan(30_000);
});
