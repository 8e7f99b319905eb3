import { expect, test } from '@jest/globals';
import { FakeClock } from '../../testing/api-fixture.js';
import { OrderlyLockTable } from './orderly-lock-table.js';

test("a user's locks count once, until they are released or expire", async () => {
  const clock = new FakeClock();
  const locks = new OrderlyLockTable(
    clock,
    { askOthers: async () => [] },
    { locked: () => undefined },
  );
  const claim = (length: number) => ({
    group: 'g',
    clientId: 'c',
    queues: Array.from({ length }, (_, i) => `t/${i}`),
  });
  await locks.lock(claim(3), 'a');
  await locks.lock(claim(3), 'a');
  await locks.unlock(claim(1));
  await expect(locks.lock(claim(95_000), 'a')).rejects.toThrow('user a has 2 queue locks');
  await clock.advance(60_000);
  expect(locks.userShares.usersAtShare()).toEqual([]);
});
