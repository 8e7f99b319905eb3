import { expect, test } from '@jest/globals';
import { rpcServerLimits } from '../server/server.js';
import { Keepalive } from './keepalive.js';

test('a silent peer is pinged, and declared dead if it does not respond', () => {
  const keepalive = new Keepalive(1_000, 500, 0);
  expect(keepalive.check(1_000, true)).toBe('well');
  expect(keepalive.check(1_001, true)).toBe('ask');
  // Asked once.
  expect(keepalive.check(1_200, true)).toBe('well');
  expect(keepalive.check(1_501, true)).toBe('well');
  expect(keepalive.check(1_502, true)).toBe('well');
  expect(keepalive.check(1_503, true)).toBe('dead');
});

test('any received data restarts the keepalive interval', () => {
  const keepalive = new Keepalive(1_000, 500, 0);
  expect(keepalive.check(1_100, true)).toBe('ask');
  keepalive.noteActivity();
  expect(keepalive.check(1_500, true)).toBe('well');
  expect(keepalive.check(2_500, true)).toBe('well');
  expect(keepalive.check(2_501, true)).toBe('ask');
});

test('no PING is sent while silence is allowed, and one is sent at once afterwards', () => {
  const keepalive = new Keepalive(1_000, 500, 0);
  expect(keepalive.check(60_000, false)).toBe('well');
  expect(keepalive.check(60_001, true)).toBe('ask');
  // The question stands, also when it would not be asked now.
  expect(keepalive.check(60_600, false)).toBe('well');
  expect(keepalive.check(60_700, false)).toBe('dead');
});

test('a paused process reads pending data before it declares the peer dead', () => {
  const keepalive = new Keepalive(1_000, 500, 0);
  expect(keepalive.check(1_001, true)).toBe('ask');
  // The process was paused for a minute; the response is in the socket.
  expect(keepalive.check(61_000, true)).toBe('well');
  keepalive.noteActivity();
  expect(keepalive.check(61_100, true)).toBe('well');
  expect(keepalive.check(62_101, true)).toBe('ask');
  // And a late look of then is no late look of now.
  expect(keepalive.check(62_700, true)).toBe('well');
  expect(keepalive.check(62_800, true)).toBe('dead');
});

test('a server disconnects a vanished client within 30 s', () => {
  const { keepaliveMs, keepaliveTimeoutMs } = rpcServerLimits;
  const keepalive = new Keepalive(keepaliveMs, keepaliveTimeoutMs, 0);
  // Its last data arrived right after a check.
  let nowMs = 1;
  keepalive.noteActivity();
  do nowMs += 1_000;
  while (keepalive.check(nowMs, true) !== 'dead');
  expect(nowMs).toBeLessThan(30_000);
});
