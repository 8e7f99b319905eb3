import { expect, test } from '@jest/globals';
import { logText } from './log-text.js';

const line = (fields: object): string =>
  logText(JSON.stringify({ level: 'warn', time: 'T', ...fields, msg: 'it happened' }));

test('the sentence comes before its values, and a stack below', () => {
  expect(line({})).toBe('T WARN  it happened\n');
  expect(line({ peer: 'a:1', ids: [1], error: 'no way', stack: 'Error\nat x' })).toBe(
    'T WARN  it happened  peer=a:1 ids=[1] error="no way"\n    Error\n    at x\n',
  );
});

test('a value cannot forge a line, nor steer a terminal', () => {
  expect(line({ id: 'a\nb\u009b' })).toBe('T WARN  it happened  id="a\\nb "\n');
});
