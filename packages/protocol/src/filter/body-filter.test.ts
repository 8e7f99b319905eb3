import { expect, test } from '@jest/globals';
import { atOnce } from '@raftmq/base';
import { compileBodyFilter } from './body-filter.js';
import { compileSqlFilter } from './sql-filter.js';

const ORDER = String.raw`{ "id": 9007199254740993, "paid": true, "note": null, "none": {}, "城市": "\u676d州",
  "items": [{ "sku": "a\",]}", "id": 1 }, [], { "sku": "b" }], "a.b-c": -1.5e1, "in": "",
  "twice": { "x": 1 }, "twice": { "y": 2 } }`;
const run = (expression: string, body = ORDER) =>
  atOnce(compileBodyFilter(expression)(Buffer.from(body)));

test.each([
  ['id = 9007199254740993', true],
  ['id = 9007199254740992 OR id = 1', false],
  ['paid and note IS NULL AND absent.x IS NULL AND none IS NOT NULL', true],
  ['absent <> 1', false],
  [`城市 IN ('杭州')`, true],
  [`items[0].sku = 'a",]}' AND $.items[2].sku = 'b'`, true],
  [`items[1].sku = 'b' OR sku = 'b'`, false],
  [`items CONTAINS '"b"' AND items NOT CONTAINS 'twice'`, true],
  [`$."a.b-c" = -15 AND $.in = ''`, true],
  ['twice.x IS NULL AND twice.y = 2', true],
])('%s is %s', (expression, expected) => expect(run(expression)).toBe(expected));

test('only fields need JSON, and a large body is skipped', () => {
  expect(run(`$ CONTAINS 'id'`, '{"id":1')).toBe(true);
  expect(run('id = 1', '{"id":1')).toBe('notJson');
  expect(run('$[1] = 2', '\ufeff[1,2]')).toBe(true);
  expect(run('id = 1', '{"id":1}'.padEnd(256 * 1024))).toBe(true);
  expect(run('id = 1', '{"id":1}'.padEnd(256 * 1024 + 1))).toBe('tooLarge');
  expect(run('id = 1', '['.repeat(50_000) + ']'.repeat(50_000))).toBe(false);
});

test('invalid expressions are refused, and subscriptions have no paths', () => {
  expect(() => run('state = "paid"')).toThrow('single quotes');
  expect(() => run([...'abcdefghi'].join(' OR '))).toThrow('9 different fields');
  expect(() => compileSqlFilter('a.b = 1')).toThrow('"." means nothing');
});
