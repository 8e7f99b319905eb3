import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { ServiceFixture } from '../../testing/service-fixture.js';
import { OrderlyLocks } from './orderly-locks.js';

let f: ServiceFixture;
let locks: OrderlyLocks;

beforeEach(async () => {
  f = await ServiceFixture.start();
  const peers = { askOthers: async () => [] };
  locks = new OrderlyLocks({ messaging: f.service, peers, clock: f.clock });
});
afterEach(() => f.service.stop());

const claim = (length: number, clientId = 'c') => ({
  group: 'g',
  clientId,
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
