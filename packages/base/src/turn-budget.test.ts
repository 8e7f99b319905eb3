import { expect, test } from '@jest/globals';
import { TurnBudget } from './turn-budget.js';

function budgetOf(applies?: () => boolean) {
  const ends: (() => void)[] = [];
  const atTurnEnd = (run: () => void): void => void ends.push(run);
  const budget = new TurnBudget({ costPerTurn: 10, atTurnEnd, ...(applies && { applies }) });
  const done: number[] = [];
  const take = (...costs: number[]): void => {
    for (const cost of costs)
      if (budget.take(cost)?.then(() => done.push(cost)) === undefined) done.push(cost);
  };
  /** @returns what was done since the last call */
  const nextTurn = async (): Promise<number[]> => {
    const before = done.splice(0);
    for (const run of ends.splice(0)) run();
    await Promise.resolve();
    return before;
  };
  return { budget, take, nextTurn, ends };
}

test('each turn serves its budget in order, and at least one item', async () => {
  const { budget, take, nextTurn, ends } = budgetOf();
  take(6, 7, 500, 3, 4);
  expect(budget.waiting).toBe(3);
  expect(await nextTurn()).toEqual([6, 7]);
  take(1);
  expect(await nextTurn()).toEqual([500]);
  expect(await nextTurn()).toEqual([3, 4, 1]);
  expect(ends).toEqual([]);
});

test('nothing waits while the budget does not apply, and what waited is released', async () => {
  let applies = false;
  const { take, nextTurn, ends } = budgetOf(() => applies);
  take(50, 60);
  expect(ends).toEqual([]);
  applies = true;
  take(20, 30, 40);
  applies = false;
  expect(await nextTurn()).toEqual([50, 60, 20]);
  expect(await nextTurn()).toEqual([30, 40]);
});
