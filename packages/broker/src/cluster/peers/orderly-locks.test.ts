import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { codeOf, ServiceFixture } from '../../testing/service-fixture.js';
import { Tables } from '../../state/tables/tables.js';
import { MemoryStateStore } from '../../testing/single-node.js';
import { OrderlyLocks } from './orderly-locks.js';

let f: ServiceFixture;
let locks: OrderlyLocks;

function lead(fixture: ServiceFixture): void {
  f = fixture;
  const peers = { askOthers: async () => [] };
  locks = new OrderlyLocks({ messaging: f.service, peers, clock: f.clock });
}

beforeEach(async () => lead(await ServiceFixture.start()));
afterEach(() => f.service.stop());

const claim = (length: number, clientId = 'c', requestId = 1) => ({
  group: 'g',
  clientId,
  requestId,
  queues: Array.from({ length }, (_, i) => `t/${i}`),
});

test("a user's locks count once, until they are released or expire", async () => {
  await locks.lock(claim(3), 'a');
  await locks.lock(claim(3), 'a');
  await locks.unlock(claim(1));
  await expect(locks.lock(claim(95_000), 'a')).rejects.toThrow('user a has 2 queue locks');
  await f.clock.advance(60_000);
  expect(f.service.consumerTable.lockShares.heldBy('a')).toBe(0);
});

test('no lock counts after its time, although the sweep has not removed it', async () => {
  const { consumerTable } = f.service;
  consumerTable.seen('c', 'g');
  await locks.lock(claim(2));
  f.clock.nowMs += 59_999;
  expect(await locks.lock(claim(1, 'second'))).toEqual([]);
  f.clock.nowMs += 1;
  expect([consumerTable.hasLocks('g'), consumerTable.lockShares.table.used!()]).toEqual([false, 2]);
  expect(await locks.lock(claim(1, 'second'))).toEqual(['t/0']);
});

test.each([
  ['has left', 'other'],
  ['is a member', 'c'],
])(
  'the lock of a holder that %s lasts 60 s, because its listener may still run',
  async (_, member) => {
    f.service.consumerTable.seen(member, 'g');
    await locks.lock(claim(1));
    await f.clock.advance(59_999);
    expect(await locks.lock(claim(1, 'next'))).toEqual([]);
    await f.clock.advance(1);
    expect(await locks.lock(claim(1, 'next'))).toEqual(['t/0']);
  },
);

test('a lock outlasts its topic, because its owner may still consume, but not its group', async () => {
  const { metadata } = f.service;
  await metadata.putTopic({ name: 't', type: 'NORMAL', queues: 1, permission: 6 });
  await metadata.createGroup('g');
  await locks.lock(claim(1));
  await metadata.deleteTopic('t');
  expect(await locks.lock(claim(1, 'second'))).toEqual([]);
  await metadata.deleteGroup('g');
  expect(await locks.lock(claim(1, 'second'))).toEqual(['t/0']);
});

test('a group rebalances when a lock that another member has asked for is released', async () => {
  const rebalanced: string[] = [];
  f.service.division.onChange.add((group) => rebalanced.push(group));
  await locks.lock(claim(1));
  await locks.unlock(claim(1));
  await locks.lock(claim(1));
  await locks.lock(claim(1, 'next'));
  await locks.unlock(claim(1, 'next'));
  await locks.lock(claim(1));
  expect(rebalanced).toEqual([]);
  await locks.unlock(claim(1));
  expect(rebalanced).toEqual(['g']);
  await locks.lock(claim(1, 'next'));
  await locks.unlock(claim(1, 'next'));
  expect(rebalanced).toEqual(['g']);
});

describe('a leader that has only the log', () => {
  test('renews the lock for its owner, and refuses it to others', async () => {
    await locks.lock(claim(1), 'a');
    lead(await f.successor());
    expect(f.service.consumerTable.lockShares.heldBy('a')).toBe(1);
    expect(await locks.lock(claim(2, 'next'))).toEqual(['t/1']);
    expect(await locks.lock(claim(2))).toEqual(['t/0']);
  });

  test.each([
    ['ahead by a day', 86_400_000],
    ['ahead by half a lock', 30_000],
  ])('keeps a lock for its remaining time, if it starts with a clock that is %s', async (_, ms) => {
    await locks.lock(claim(1));
    await f.clock.advance(20_000);
    await f.service.metadata.createGroup('last-entry');
    f.clock.nowMs += ms;
    lead(await f.successor());
    await f.clock.advance(39_998);
    expect(await locks.lock(claim(1, 'next'))).toEqual([]);
    await f.clock.advance(2);
    expect(await locks.lock(claim(1, 'next'))).toEqual(['t/0']);
  });

  test('does not restore a lock that had expired before its last entry', async () => {
    await locks.lock(claim(1));
    await f.clock.advance(60_000);
    await f.service.metadata.createGroup('last-entry');
    lead(await f.successor());
    expect(await locks.lock(claim(1, 'next'))).toEqual(['t/0']);
  });

  test('grants a released queue at once', async () => {
    await locks.lock(claim(2));
    await locks.unlock(claim(1));
    lead(await f.successor());
    expect(await locks.lock(claim(2, 'next'))).toEqual(['t/0']);
    await locks.unlock(claim(2));
    expect(await locks.lock(claim(2, 'next'))).toEqual(['t/0', 't/1']);
  });
});

test('after a failover, the queue of a dead owner is free 60 s after its last renewal, and no later', async () => {
  await locks.lock(claim(1));
  await f.clock.advance(20_000);
  await locks.lock(claim(1));
  f.state.roleChanged({ role: 'follower', term: 1, leaderId: null, writable: false });
  await f.clock.advance(40_000);
  f.node.beginTerm(false);
  f.state.roleChanged({ role: 'leader', term: 1, leaderId: 0, writable: true });
  await f.clock.advance(19_999);
  expect(await locks.lock(claim(1, 'next'))).toEqual([]);
  await f.clock.advance(1);
  expect(await locks.lock(claim(1, 'next'))).toEqual(['t/0']);
});

test('a leader that cannot commit grants no lock', async () => {
  f.node.propose = (proposal) => proposal.rejected('lost');
  expect(await codeOf(locks.lock(claim(1), 'a'))).toBe('HA_NOT_AVAILABLE');
  expect(f.service.consumerTable.lockShares.heldBy('a')).toBe(0);
});

test('of two requests in flight, one gets the queue, and the other is told of its release', async () => {
  const rebalanced: string[] = [];
  f.service.division.onChange.add((group) => rebalanced.push(group));
  const both = await Promise.all([locks.lock(claim(1)), locks.lock(claim(1, 'next'))]);
  expect(both).toEqual([['t/0'], []]);
  await locks.unlock(claim(1));
  expect(rebalanced).toEqual(['g']);
});

test('requests in flight count in the share of their user', async () => {
  const first = locks.lock(claim(3), 'a');
  await expect(locks.lock(claim(95_000), 'a')).rejects.toThrow('user a has 3 queue locks');
  await first;
});

describe('an unlock that arrives after a later lock of its client', () => {
  test.each([
    ['', 2, 3],
    [', when the request IDs wrap around', 2 ** 32 - 1, 0],
  ])('is refused, also by the next leader%s', async (_, unlockId, lockId) => {
    await locks.lock(claim(1, 'c', unlockId - 1));
    await locks.lock(claim(1, 'c', lockId));
    lead(await f.successor());
    // The first lock is repeated too.
    await locks.lock(claim(1, 'c', unlockId - 1));
    await expect(locks.unlock(claim(1, 'c', unlockId))).rejects.toThrow('t/0 stays locked');
    expect(await locks.lock(claim(1, 'next'))).toEqual([]);
    await locks.unlock(claim(1, 'c', lockId + 1));
    expect(await locks.lock(claim(1, 'next'))).toEqual(['t/0']);
  });

  test('is not confused for long with that of a client that has restarted under its ID', async () => {
    await locks.lock(claim(1, 'c', 5_000));
    await locks.lock(claim(1, 'c', 1));
    await f.clock.advance(30_000);
    await locks.lock(claim(1, 'c', 2));
    await locks.unlock(claim(1, 'c', 3));
    expect(await locks.lock(claim(1, 'next'))).toEqual(['t/0']);
  });
});

test('expired rows are removed in the same order after a checkpoint', async () => {
  await locks.lock({ ...claim(300), group: 'later' });
  await locks.lock(claim(300));
  await locks.lock({ ...claim(300), group: 'later' });
  const keysOf = ({ locks: table }: Tables) => [...table.rows()].map(({ key }) => key).sort();
  const loaded = new Tables(new MemoryStateStore());
  loaded.load(new Map([...f.state.tables.locks.rows()].map((row) => [row.key, row.encode()])));
  await f.clock.advance(60_000);
  await locks.unlock(claim(1, 'other'));
  loaded.locks.removeExpired(f.clock.wallMs(), 257);
  expect(keysOf(f.state.tables)).toHaveLength(600 - 257);
  expect(keysOf(loaded)).toEqual(keysOf(f.state.tables));
});

test('locks from before an upgrade are not in the log, and last until they are released', async () => {
  f.service.stop();
  lead(await ServiceFixture.start({ initialFormatVersion: 11 }));
  const { lastIndex } = f.node.log;
  expect(await locks.lock(claim(2))).toHaveLength(2);
  expect(f.node.log.lastIndex).toBe(lastIndex);
  await f.service.format.raise(12);
  expect(await locks.lock(claim(2, 'next'))).toEqual([]);
  await locks.unlock(claim(1));
  expect(await locks.lock(claim(2, 'next'))).toEqual(['t/0']);
  expect(await locks.lock(claim(2))).toEqual(['t/1']);
  lead(await f.successor());
  expect(await locks.lock(claim(2, 'third'))).toEqual([]);
});

test('the stored form of a lock stays as in format version 12', () => {
  const bytes = Buffer.from('0101630161e0d4030507e807', 'hex');
  const { locks: table } = new Tables(new MemoryStateStore());
  table.load('g', 't/0', bytes);
  expect(table.grantOf('g', 't/0', 0)).toEqual({
    clientId: 'c',
    user: 'a',
    untilMs: 60_000,
    position: 5,
    request: { id: 7, atMs: 1_000 },
  });
  expect([...table.rows()].map((row) => row.encode())).toEqual([bytes]);
});
