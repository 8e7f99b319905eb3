import { beforeEach, expect, test } from '@jest/globals';
import { INTERNAL_CALLER, type Caller } from '@raftmq/auth';
import { type RemotingConnection } from '@raftmq/rpc';
import { ClientRegistry } from './client-registry.js';
import { RemotingClients, type Membership } from './remoting-clients.js';
import { ManualClock } from '../../testing/single-node.js';

const user = (userName: string): Caller => ({
  ...INTERNAL_CALLER,
  userName,
  isChecked: true,
  refuse: (error) => {
    throw error;
  },
});
const limitedUsers = () => registry.userShares.flatMap((shares) => shares.usersAtShare());
let clock: ManualClock;
let registry: ClientRegistry;

beforeEach(() => {
  clock = new ManualClock();
  registry = new ClientRegistry({
    clock,
    maxClients: 32,
    maxHeartbeatsBytes: 1_024,
    telemetryBytesMax: 1_024,
    streamsMax: 1,
    expiryMs: 1_000,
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
    expect(() => shares.check('a', 1_000_000)).toThrow('user a has 0');
});

test('a large group is notified over several turns, and every member after the last change', async () => {
  const capacity = { take: () => undefined, release: () => undefined };
  const clients = new RemotingClients(capacity, clock, () => undefined);
  const notified = new Set<string>();
  const consumers = [{ group: 'g', subscriptions: [] } as unknown as Membership];
  for (let i = 0; i < 300; i++) {
    const id = `c${i}`;
    const { signal } = new AbortController();
    clients.heartbeat(
      { id, signal, invokeOneway: () => notified.add(id) } as unknown as RemotingConnection,
      { clientId: id, language: 'JAVA', version: 0, seenAtMs: 0 },
      { consumers, producers: [], sizeBytes: 1 },
      INTERNAL_CALLER,
    );
  }
  notified.clear();
  clients.unregister('c0', '', 'g');
  expect(notified.size).toBeLessThan(200);
  for (let turn = 0; turn < 10; turn++) await clock.advance(1);
  expect(notified.size).toBe(299);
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
  await clock.advance(5_000);
  expect(limitedUsers()).toEqual([]);
});

test('a user with many unannounced joins can join no further group until they are announced', async () => {
  const { remoting } = registry;
  Object.assign(remoting.notifications.userShares.table, { limit: () => 3_200 });
  const { signal } = new AbortController();
  const join = (name: string, prefix: string, length: number) =>
    remoting.heartbeat(
      { id: name, signal, invokeOneway: () => true } as unknown as RemotingConnection,
      { clientId: name, language: 'JAVA', version: 0, seenAtMs: 0 },
      {
        consumers: Array.from(
          { length },
          (_, i) => ({ group: prefix + i, subscriptions: [] }) as unknown as Membership,
        ),
        producers: [],
        sizeBytes: 1,
      },
      user(name),
    );
  join('a', 'g', 2_000);
  expect(() => join('a', 'h', 2_000)).toThrow('pending notifications');
  expect(remoting.hasMember('a', 'g0')).toBe(true);
  join('a', 'g', 2_000);
  join('b', 'g', 10);
  for (let turn = 0; turn < 500 && remoting.notifications.used > 0; turn++) await clock.advance(1);
  expect(remoting.notifications.used).toBe(0);
  join('a', 'h', 2_000);
});
