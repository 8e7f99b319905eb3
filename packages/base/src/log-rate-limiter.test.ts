import { expect, test } from '@jest/globals';
import { LogRateLimiter } from './log-rate-limiter.js';

test('allows one line per interval and reports how many were suppressed', () => {
  const limiter = new LogRateLimiter(10);
  const results = [0, 1, 9.9, 10, 11, 30, 31, 40].map((nowMs) => limiter.pass(nowMs));
  expect(results).toEqual([0, null, null, 2, null, 1, null, 1]);
});
