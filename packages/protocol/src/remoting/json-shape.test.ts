import { expect, test } from '@jest/globals';
import { Values } from './values.js';

const bodyOf = (length: number, item: (i: number) => unknown): Buffer =>
  Buffer.from(JSON.stringify({ list: Array.from({ length }, (_, i) => item(i)) }));

test('JSON that is slow to parse is refused', () => {
  expect(() => Values.ofJson(bodyOf(32_768, () => []))).toThrow('32768 objects and lists');
  expect(() => Values.ofJson(bodyOf(4_096, (i) => ({ [`n${i}`]: 0 })))).toThrow('4096 different');
});

test('a string that ends with a backslash hides no lists', () => {
  const body = bodyOf(65_536, (i) => (i % 2 === 0 ? '\\' : []));
  expect(() => Values.ofJson(body)).toThrow('32768 objects and lists');
});

test('a long list of similar objects is parsed once, whatever its strings contain', () => {
  const body = bodyOf(8_192, (i) => ({ topic: `"{{${i}:\\`, tags: [i], more: { a: i }, last: i }));
  expect(Values.ofJson(body).objects('list')).toHaveLength(8_192);
  expect(Values.ofJson(body) === Values.ofJson(body)).toBe(true);
});
