import { expect, test } from '@jest/globals';
import { AddressRanges } from './address-ranges.js';

test.each([
  ['10.1.255.1', true],
  ['::ffff:10.1.0.1', true],
  ['10.2.0.1', false],
  ['192.0.2.7', true],
  ['192.0.2.8', false],
  ['fd00::1', true],
  ['::1', false],
  ['', false],
])('address "%s" is trusted: %s', (address, expected) => {
  expect(new AddressRanges(['10.1.0.0/16', '192.0.2.7', 'fd00::/8']).has(address)).toBe(expected);
});
