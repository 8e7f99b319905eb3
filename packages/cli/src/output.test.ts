import { expect, jest, test } from '@jest/globals';
import { processOutput, table } from './output.js';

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

test('no text can send a control sequence to the terminal', () => {
  for (const [stream, print] of [
    [process.stdout, 'data'],
    [process.stderr, 'note'],
  ] as const) {
    const write = jest.spyOn(stream, 'write').mockReturnValue(true);
    processOutput()[print]('a\u001b[2J\r\u009b\tb\nc');
    const { calls } = write.mock;
    write.mockRestore();
    expect(calls).toEqual([['a\\u001b[2J\\u000d\\u009b\tb\nc\n']]);
  }
});
