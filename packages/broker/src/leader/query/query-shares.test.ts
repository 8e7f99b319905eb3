import { expect, test } from '@jest/globals';
import { CombinedLog, type LocalLog } from '../../state/combined-log.js';
import { MessageQueries } from './message-queries.js';
import { type QuerySource } from './message-scan.js';

test('one user leaves a query to another user and one to a Super user', async () => {
  const queries = new MessageQueries({
    log: new CombinedLog({} as LocalLog),
    settings: { maxQueries: 4 },
  } as QuerySource);
  const run = (user: string | null) =>
    queries.guarded(user, () => Promise.reject(new Error('ran'))).catch(String);
  const results = await Promise.all(['a', 'a', 'a', 'b', 'c', null].map(run));
  expect(results.map((text) => text === 'Error: ran')).toEqual([
    true,
    true,
    false,
    true,
    false,
    true,
  ]);
  expect(queries.userShares.heldBy('a')).toBe(0);
});
