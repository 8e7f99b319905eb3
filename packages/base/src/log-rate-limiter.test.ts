import { expect, test } from '@jest/globals';
import { LogRateLimiter } from './log-rate-limiter.js';

test('one line per interval passes and tells how many were swallowed', () => {
  const gate = new LogRateLimiter(10);
  const responses = [0, 1, 9.9, 10, 11, 30, 31, 40].map((nowMs) => gate.pass(nowMs));
  expect(responses).toEqual([0, null, null, 2, null, 1, null, 1]);
});
