import { expect, test } from '@jest/globals';
import { table } from './output.js';

test('columns line up by display width, and numbers are right-aligned', () => {
  const rows = [
    ['订单支付', 7],
    ['paid', '~1200'],
    ['e\u0301', '-'],
  ];
  expect(table(['TAG', 'LAG'], rows)).toEqual([
    'TAG         LAG',
    '订单支付      7',
    'paid      ~1200',
    'e\u0301             -',
  ]);
});
