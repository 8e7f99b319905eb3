import { expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { Resignation } from './resignation.js';

test('an unfit leader resigns once it has committed its no-op, and retries at intervals', () => {
  const resignation = new Resignation(300, silentLogger);
  const established = { noopIndex: 8, commitIndex: 8 };
  expect(resignation.isDue(established, 0)).toBe(false);
  resignation.reason = 'no usable state';
  expect(resignation.isDue({ noopIndex: null, commitIndex: 7 }, 0)).toBe(false);
  expect(resignation.isDue({ noopIndex: 8, commitIndex: 7 }, 0)).toBe(false);
  expect([0, 10, 300].map((nowMs) => resignation.isDue(established, nowMs))).toEqual([
    true,
    false,
    true,
  ]);
});
