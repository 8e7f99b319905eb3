import { beforeEach, expect, test } from '@jest/globals';
import { INTERNAL_CALLER, type Caller } from '@raftmq/auth';
import { type RemotingConnection } from '@raftmq/rpc';
import { FakeClock } from '../../testing/api-fixture.js';
import { ClientRegistry } from './client-registry.js';

const user = (userName: string): Caller => ({
  ...INTERNAL_CALLER,
  userName,
  isChecked: true,
  refuse: (error) => {
    throw error;
  },
});
const limitedUsers = () => registry.userShares.flatMap((shares) => shares.usersAtShare());
let clock: FakeClock;
let registry: ClientRegistry;

beforeEach(() => {
  clock = new FakeClock();
  registry = new ClientRegistry({
    clock,
    maxClients: 32,
    maxHeartbeatsBytes: 1_024,
    streamsMax: 1,
    expiryMs: 1_000,
    scanIntervalMs: 1_000,
    expired: () => undefined,
    lost: () => undefined,
  });
});

test('large heartbeats of one user leave capacity for others, and count until their connection closes', () => {
  const closed = new AbortController();
  const heartbeat = (name: string, id: string, sizeBytes: number) =>
    registry.remoting.heartbeat(
      { id, signal: closed.signal } as unknown as RemotingConnection,
      { clientId: id, language: 'JAVA', version: 0, seenAtMs: 0 },
      { consumers: [], producers: [], sizeBytes },
      user(name),
    );
  heartbeat('a', 'first', 900);
  expect(() => heartbeat('a', 'second', 100)).toThrow('user a has 900 bytes');
  heartbeat('b', 'third', 80);
  heartbeat('a', 'first', 900);
  expect(limitedUsers()[0]).toEqual({ user: 'a', held: 900 });
  closed.abort();
  for (const shares of registry.userShares)
    expect(() => shares.check('a', 2_000)).toThrow('user a has 0');
});

test('a full table evicts no client id, and refuses nothing in audit mode', () => {
  const admin = { ...user('admin'), isSuper: true };
  registry.owners.claim('own', user('a'));
  for (let i = 1; i < 32; i++) registry.owners.claim(`c${i}`, admin);
  expect(() => registry.owners.claim('more', admin)).toThrow('maxClients');
  registry.owners.claim('more', { ...user('b'), isChecked: false });
  expect(() => registry.owners.claim('own', user('b'))).toThrow('another user');
});

test('expired clients no longer count for their user', async () => {
  for (let i = 0; i < 30; i++) {
    registry.owners.claim(`c${i}`, user('a'));
    registry.grpc.seen(`c${i}`, {}, 'a');
  }
  expect(limitedUsers()).toHaveLength(2);
  await clock.advance(2_000);
  expect(limitedUsers()).toEqual([]);
});
