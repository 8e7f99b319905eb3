import { expect, test } from '@jest/globals';
import { type AdminClient } from '@raftmq/client';
import { ListBudget, MAX_LIST_LOADS, MAX_LIST_ROWS } from './list-budget.js';
import { SharedLists } from './shared-lists.js';

test('the lists of all users share one limit, and a dropped list still serves its pages', async () => {
  const budget = new ListBudget();
  const loads = { all: 0, running: 0, mostRunning: 0 };
  const summarize = async () => {
    loads.all++;
    loads.mostRunning = Math.max(loads.mostRunning, ++loads.running);
    await Promise.resolve();
    loads.running--;
    return { items: [{ name: 'a' }, { name: 'b' }], total: MAX_LIST_ROWS / 4, missing: [] };
  };
  const admin = { topics: { summarize } } as unknown as AdminClient;
  const users = Array.from({ length: 50 }, () => new SharedLists(admin, budget));
  const poll = () => Promise.all(users.map(({ topics }) => topics.page({ limit: 1 })));
  try {
    await poll();
    await poll();
    expect([budget.rows, loads.all, loads.mostRunning]).toEqual([
      MAX_LIST_ROWS,
      50,
      MAX_LIST_LOADS,
    ]);
    await users[49]!.topics.page({ offset: 1 });
    expect(loads.all).toBe(50);
    expect((await users[0]!.topics.page({ offset: 1 })).items).toEqual([{ name: 'b' }]);
    expect([budget.rows, loads.all]).toEqual([MAX_LIST_ROWS, 51]);
  } finally {
    for (const lists of users) lists.forget();
  }
  expect(budget.rows).toBe(0);
});
