import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { afterAll, expect, test } from '@jest/globals';
import { keepPartialCopies } from './partial-copies.js';

const root = mkdtempSync(`${tmpdir()}/raftmq-partial-`);
afterAll(() => rmSync(root, { recursive: true }));

test('keeps the parts and segments that may overlap a lost range, also when repeated', async () => {
  const directory = `${root}/archive`;
  mkdirSync(directory);
  for (const name of ['a.data', 'b.data', 'b.index', 'c.data', '20', '30'])
    writeFileSync(`${directory}/${name}`, name);
  const local = () => [
    { name: 'a', info: { fromPosition: 0, endPosition: 10 } as never },
    { name: 'b', info: { fromPosition: 10, endPosition: 15 } as never },
    { name: 'c', info: null },
  ];
  const segmentsIn = () =>
    [20, 30].map((start) => ({ path: `${directory}/${start}`, start, end: start + 10 }) as never);
  const log = { segmentsIn, firstPosition: 20, endPosition: 40 };
  for (let i = 0; i < 2; i++)
    await keepPartialCopies({ directory, local }, log, [{ fromPosition: 10, endPosition: 30 }]);
  expect(readdirSync(`${directory}.damaged`).sort()).toEqual(['20', 'b.data', 'b.index', 'c.data']);
});
