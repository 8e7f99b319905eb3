import { expect, test } from '@jest/globals';
import { UserShares, type ShareUser } from './user-shares.js';

function tableOf(limit: number) {
  let used = 0;
  const shares = new UserShares({
    name: 'topics',
    unit: 'rows',
    remedy: 'delete some',
    limit: () => limit,
    used: () => used,
  });
  const add = (user: ShareUser, amount: number): void => {
    shares.check(user, amount);
    shares.add(user, amount);
    used += amount;
  };
  /** @returns the number of rows that the user could add */
  const fill = (user: ShareUser): number => {
    const before = used;
    try {
      while (used < limit) add(user, 1);
    } catch (error) {
      expect(error).toMatchObject({ code: 'TOO_MANY_REQUESTS' });
    }
    return used - before;
  };
  return { shares, add, fill };
}

test('one user gets most of a table, and all users together leave the reserve', () => {
  expect(['a', 'b', 'c', 'd', null].map(tableOf(1_024).fill)).toEqual([930, 59, 3, 0, 32]);
  expect(tableOf(1_024).fill(null)).toBe(1_024);
  expect(tableOf(1).fill('a')).toBe(1);
});

test('a user beyond its share keeps what it holds, and is listed until it releases enough', () => {
  const { shares, add, fill } = tableOf(1_024);
  fill('a');
  add('b', 20);
  add('a', 0);
  add('a', -1);
  expect(shares.usersAtShare()).toEqual([{ user: 'a', held: 929 }]);
  expect(() => add('a', 1)).toThrow(/user a has 929 rows .* 1024 is now 912; delete some/);
  add('a', -100);
  expect([shares.usersAtShare(), shares.refused]).toEqual([[], 2]);
});
