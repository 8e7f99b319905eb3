import { expect, test } from '@jest/globals';
import { decodeGroupStateName, encodeGroupStateName } from './decommission.js';

test.each([
  ['active', 'active'],
  ['decommissioning', 'retiring'],
  ['left', 'left'],
] as const)('the broker group state %s is sent as %s', (state, name) => {
  expect(encodeGroupStateName(state)).toBe(name);
  expect(decodeGroupStateName(name)).toBe(state);
});
