import { expect, test } from '@jest/globals';
import { type AppendRequest } from '../core/types.js';
import { firstConflictIndex } from './conflict.js';

/** Entries 11 to 20, all of term 2 like the last one that was deleted. */
const LOG = { firstIndex: 11, lastIndex: 20, termAt: () => 2 };

test.each<[string, number, number, number]>([
  ['the same entry', 15, 2, Infinity],
  ['an entry of another term', 15, 3, 15],
  ['an entry after the end', 21, 3, Infinity],
  ['a deleted entry that may be the same', 5, 1, Infinity],
  ['a deleted entry that cannot have had so late a term', 5, 3, 5],
])('the conflict with %s', (_, prevIndex, prevTerm, expected) => {
  const request: Partial<AppendRequest> = {
    kind: 'append-request',
    prevIndex,
    prevTerm,
    entries: [],
  };
  expect(firstConflictIndex(LOG, request as AppendRequest)).toBe(expected);
});
