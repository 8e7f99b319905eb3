import { expect, test } from '@jest/globals';
import { SERIES_MAX, TopicCounts } from './topic-counts.js';

test('at the limit, new series are counted together until others are dropped', () => {
  const counts = new TopicCounts();
  for (let i = 0; i < SERIES_MAX; i++) counts.add('old', `group-${i}`, 1);
  counts.add('new', 'a', 2, 20);
  counts.add('new', 'b', 3, 30);
  const rest = { topic: '', label: '', messages: 5, sizeBytes: 50, values: null };
  expect(counts.keep(({ topic }) => topic === 'new')).toEqual([rest]);
  counts.add('new', 'a', 1, 10);
  expect(counts.keep(() => true)).toEqual([
    rest,
    { topic: 'new', label: 'a', messages: 1, sizeBytes: 10, values: null },
  ]);
  expect(counts.total).toBe(SERIES_MAX + 6);
});
