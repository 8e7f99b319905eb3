import { expect, test } from '@jest/globals';
import { decodeReason, encodeReason } from './error-reason.js';

test.each([
  ['no-credentials', 'username cannot be null. 1'],
  ['admin-port', 'this broker serves the admin API only on port 1'],
  ['unknown-transaction', 'no transaction 1'],
  ['slave-not-available', 'SLAVE_NOT_AVAILABLE: 1'],
] as const)('%s keeps the encoding that other versions expect', (reason, message) => {
  expect(encodeReason(reason, '1')).toBe(message);
  expect(decodeReason({ message })).toEqual({ reason, detail: '1' });
});

test('a prefix that a message only quotes is not a reason', () => {
  const message = 'the tag "no transaction" is not allowed';
  expect(decodeReason({ message })).toEqual({ reason: null, detail: message });
});
