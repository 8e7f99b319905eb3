import { Readable } from 'node:stream';
import { expect, test } from '@jest/globals';
import { toJson } from '../json.js';
import { Callers } from './callers.js';
import { Dispatcher } from './dispatcher.js';
import { LoginLimiter } from './login-limiter.js';
import { ResponseCache } from './response-cache.js';
import { SESSION_MS, Sessions } from './sessions.js';
import { BodyReader } from './body-reader.js';

const user = (accessKey: string) => ({ accessKey, secretKey: 'dummy' });

test("sessions expire, and one user cannot end another user's by logging in often", () => {
  let nowMs = 0;
  const sessions = new Sessions(() => nowMs);
  const login = (name: string) => ({ credentials: user(name), revision: 0 });
  const token = sessions.create(login('a'));
  for (let i = 0; i < 3_000; i++) sessions.create(login('b'));
  expect([sessions.size, sessions.find(token)]).toEqual([21, login('a')]);
  for (let i = 0; i < 1_990; i++) sessions.create(login(`other-${i}`));
  expect(sessions.find(token)).toEqual(login('a'));
  for (let i = 0; i < 20; i++) sessions.create(login(`user-${i}`));
  expect(sessions.size).toBe(2_000);
  nowMs = SESSION_MS;
  sessions.sweep();
  expect(sessions.size).toBe(0);
});

test('guesses for one user from many addresses are limited for a minute', () => {
  let nowMs = 0;
  const limiter = new LoginLimiter(() => nowMs);
  for (let i = 0; i < 50; i++) {
    limiter.check(`192.0.2.${i}`, 'admin');
    limiter.count(`192.0.2.${i}`, 'admin');
  }
  expect(() => limiter.check('192.0.2.99', 'admin')).toThrow('retry in 60 s');
  limiter.check('192.0.2.99', 'other');
  nowMs = 60_000;
  limiter.check('192.0.2.99', 'admin');
});

test('guesses for many users are limited by address, except for a user who has logged in there', () => {
  const limiter = new LoginLimiter(() => 0);
  const fail = (address: string, name: string): void => {
    limiter.check(address, name);
    limiter.count(address, name);
  };
  limiter.succeeded('192.0.2.1', 'shop');
  for (let i = 0; i < 100; i++) fail('192.0.2.1', `user-${i}`);
  expect(() => limiter.check('192.0.2.1', 'other')).toThrow('too many');
  for (let i = 0; i < 50; i++) fail(`198.51.100.${i}`, 'shop');
  for (let i = 0; i < 10; i++) fail('192.0.2.1', 'shop');
  expect(() => limiter.check('192.0.2.1', 'shop')).toThrow('too many');
});

test('the connections of the least recent user are closed after the last request', async () => {
  const callers = new Callers({ endpoints: '127.0.0.1:1' });
  const first = callers.of(user('first'));
  const release = first.retain();
  for (let i = 0; i < 60; i++) callers.of(user(`user-${i}`));
  expect(callers.size).toBe(50);
  await expect(first.identify()).rejects.toThrow('cannot connect');
  release();
  await expect(first.identify()).rejects.toThrow('closed');
  callers.close();
});

test('the cache shares a response, forgets a failure, and is limited in count and size', async () => {
  const cache = new ResponseCache();
  const get = (key: string, text: string) => cache.get(key, 600_000, async () => text);
  expect(await Promise.all([get('a', 'first'), get('a', 'second')])).toEqual(['first', 'first']);
  await expect(cache.get('b', 600_000, () => Promise.reject(new Error('down')))).rejects.toThrow();
  expect(await get('b', 'up')).toBe('up');
  for (let i = 0; i < 300; i++) await get(`small-${i}`, '');
  expect(cache.size).toBe(256);
  for (let i = 0; i < 5; i++) await get(`large-${i}`, 'x'.repeat(3 * 1024 * 1024));
  expect((await get('large-3', '')).length).toBe(3 * 1024 * 1024);
  expect((await get('large-2', '')).length).toBe(0);
});

test('JSON keeps bytes and 64-bit numbers exactly', () => {
  const value = { id: 2n ** 63n - 1n, rows: [{ bytes: Buffer.of(255, 0), rate: NaN }] };
  expect(toJson(value)).toBe('{"id":"9223372036854775807","rows":[{"bytes":"/wA=","rate":null}]}');
});

test("a body beyond its user's share is refused, and then holds no memory", async () => {
  const reader = new BodyReader();
  Object.assign(reader.userShares.table, { limit: () => 32_000 });
  const read = (name: string | null) =>
    reader.read(Readable.from([Buffer.alloc(15_000), Buffer.alloc(15_000)]), 32_000, name);
  await expect(read('a')).rejects.toThrow('user a has 15000 bytes');
  expect(reader.userShares.heldBy('a')).toBe(0);
  expect(await read(null)).toHaveLength(30_000);
});

test('a body counts toward the limit until its handler has finished', async () => {
  const admission = { identity: { mode: 'off' }, caller: {}, release: () => undefined };
  const authenticator = { admit: async () => admission, sessionOf: () => null };
  const dispatcher = new Dispatcher({ maxRequests: 10 } as never, authenticator as never);
  const request = { method: 'GET', query: {}, params: {}, routeOptions: { bodyLimit: Infinity } };
  const read = () =>
    dispatcher.readBody(request as never, Readable.from([Buffer.alloc(33 * 2 ** 20)]));
  const route = { cacheMs: 0, handle: () => read().then(() => 'read', String) };
  await read();
  expect(await dispatcher.dispatch(route as never, request as never, {} as never)).toContain(
    'holds 64 MiB',
  );
  await read();
});
