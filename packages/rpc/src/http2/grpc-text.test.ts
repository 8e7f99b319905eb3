import { expect, test } from '@jest/globals';
import { parseTimeoutMs } from './grpc-text.js';

test('a timeout is one to eight digits and a unit', () => {
  const valid = ['2H', '2M', '09S', '99999999m', '5000u', '0n', '99999999H'];
  expect(valid.map(parseTimeoutMs)).toEqual([
    7_200_000,
    120_000,
    9_000,
    99_999_999,
    5,
    0,
    Infinity,
  ]);
  const invalid = ['', 'S', '12', '1s', '0é', '-1S', '1.5S', '/S', ':S', '1S ', '100000000m'];
  expect(invalid.map(parseTimeoutMs)).toEqual(invalid.map(() => NaN));
});
