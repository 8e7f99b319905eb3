import { expect, test } from '@jest/globals';
import { logText } from './log-text.js';

const line = (fields: object): string =>
  logText(JSON.stringify({ level: 'warn', time: 'T', ...fields, msg: 'it happened' }));

test('the message comes before the fields, and a stack trace follows', () => {
  expect(line({})).toBe('T WARN  it happened\n');
  expect(line({ peer: 'a:1', ids: [1], error: 'no way', stack: 'Error\nat x' })).toBe(
    'T WARN  it happened  peer=a:1 ids=[1] error="no way"\n    Error\n    at x\n',
  );
});

test('a value can neither forge a line nor control the terminal', () => {
  expect(line({ id: 'a\nb\u009b' })).toBe('T WARN  it happened  id="a\\nb "\n');
});
