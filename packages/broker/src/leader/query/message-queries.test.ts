import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { MessageQueries } from './message-queries.js';
import { type QuerySource } from './message-scan.js';

test('reads by position are concurrent up to a limit, and continue after a failure', async () => {
  let reading = 0;
  let readingMax = 0;
  const log: Partial<QuerySource['log']> = {
    coldMessageAt: async (position) => {
      readingMax = Math.max(readingMax, ++reading);
      await nextTurn();
      reading--;
      if (position === 0) throw new Error('the disk has failed');
      return null;
    },
    isInS3: () => false,
    entryAt: () => Promise.resolve(null),
    archiveOf: () => null,
  };
  const queries = new MessageQueries({ log } as QuerySource);
  const results = await Promise.allSettled(Array.from({ length: 1_000 }, (_, i) => queries.at(i)));
  expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(999);
  expect(readingMax).toBe(64);
});
