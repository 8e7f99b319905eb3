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

test('with a damaged log, it resigns before the commit, and leads for a while if reelected', () => {
  const resignation = new Resignation(300, silentLogger);
  resignation.reason = 'damaged log';
  expect(resignation.isDue({ noopIndex: 8, commitIndex: 7 }, 0)).toBe(true);
  const reelected = { noopIndex: 10, commitIndex: 10 };
  const due = [300, 10_000, 10_300].map((nowMs) => resignation.isDue(reelected, nowMs));
  expect(due).toEqual([false, true, true]);
});
