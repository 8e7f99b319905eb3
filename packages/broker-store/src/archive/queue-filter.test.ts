import { expect, test } from '@jest/globals';
import { encodeFilter, queueKey } from './layout.js';
import { FilterBudget, QueueFilter } from './queue-filter.js';

const keysOf = (topic: string, length: number) =>
  Array.from({ length }, (_, queueId) => queueKey({ topic, topicEpoch: 1, queueId }));

test('the largest filters shrink to the memory limit, and still have all their queues', () => {
  const budget = new FilterBudget(2_000);
  const keys = [3, 1_001, 777, 999].map((count) => keysOf('t', count));
  const filters = keys.map((some) => new QueueFilter(encodeFilter(some)));
  for (const filter of filters) budget.add(filter);
  expect(filters.reduce((total, one) => total + one.sizeBytes, 0)).toBeLessThanOrEqual(2_000);
  expect(filters[0]!.sizeBytes).toBe(38);
  for (const [i, filter] of filters.entries()) {
    expect(keys[i]!.every((key) => filter.mayContain(key))).toBe(true);
    expect(keysOf('other', 200).filter((key) => filter.mayContain(key)).length).toBeLessThan(100);
    budget.delete(filter);
  }
  expect(budget.sizeBytes).toBe(0);
});
