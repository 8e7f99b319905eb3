import { expect, test } from '@jest/globals';
import { PasswordThrottle } from './password-throttle.js';
import { type User } from './user.js';

const ann = { name: 'ann', password: 'dummy' } as User;
const from = (address: string) => ({ address, connection: {} });

test('reconnecting gives a guesser no new budget, and does not affect others', () => {
  let nowMs = 0;
  const throttle = new PasswordThrottle({ monotonicMs: () => nowMs });
  const established = from('10.0.0.1:1');
  throttle.succeeded(established, ann);
  let port = 1;
  const checkedGuesses = (): number =>
    Array.from({ length: 100 }, () => from(`10.0.0.1:${++port}`)).filter((source) => {
      const isChecked = throttle.admits(source, 'ann', ann);
      if (isChecked) throttle.failed(source, 'ann');
      return isChecked;
    }).length;

  expect(checkedGuesses()).toBe(40);
  expect(throttle.admits(established, 'ann', ann)).toBe(true);
  expect(throttle.admits(from('10.0.0.2:1'), 'ann', ann)).toBe(true);
  expect(throttle.admits(from('10.0.0.1:2'), 'bob', null)).toBe(true);
  // Knowing the old password does not help to guess the new one.
  expect(throttle.admits(established, 'ann', { ...ann, password: 'changed' })).toBe(false);
  nowMs += 1_000;
  expect(checkedGuesses()).toBe(5);
});
