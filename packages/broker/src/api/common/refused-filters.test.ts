import { expect, test } from '@jest/globals';
import { RefusedFilters } from './refused-filters.js';

test('a refused filter is reported for its group, until 15 seconds after its last use', () => {
  let nowMs = 0;
  const filters = new RefusedFilters({ wallMs: () => nowMs });
  const filter = { topic: 't', reason: 'too long' };
  filters.add('g', filter);
  nowMs = 15_000;
  expect([filters.of('g'), filters.of('other')]).toEqual([filter, undefined]);
  nowMs++;
  expect(filters.of('g')).toBeUndefined();
});
