import { readFileSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { CacheBudget } from './cache.js';
import { FileIndex } from './file-index.js';
import { encodeFooter, readFooter, type Footer } from './layout.js';
import { type PartReader } from './part.js';
import { type ArchiveFileInfo } from './ports.js';
import { ArchiveFixture } from './testing/archive-fixture.js';

let f: ArchiveFixture;
let file: ArchiveFileInfo;

beforeEach(async () => {
  f = new ArchiveFixture();
  await f.open();
  f.append([{ topic: 'orders', queueId: 0 }]);
  file = await f.archive();
});
afterEach(() => f.remove());

const partOf = (bytes: Buffer): PartReader => ({
  sizeBytes: bytes.length,
  readSync: (at, sizeBytes) => bytes.subarray(at, at + sizeBytes),
  damaged: (problem) => new Error(`damaged: ${problem}`),
});

/** Reads the first block from an index part whose footer has a correct checksum after the change. */
function readWith(change: (footer: Footer) => object): unknown {
  const bytes = readFileSync(f.path(file, 'index'));
  const [footer] = readFooter(partOf(bytes), file.name);
  const tables = bytes.subarray(0, -encodeFooter(footer).length);
  const forged = Buffer.concat([tables, encodeFooter({ ...footer, ...change(footer) })]);
  return new FileIndex(partOf(forged), file.name, new CacheBudget(1024 ** 2)).block(0);
}

test('an unchanged footer is read', () => {
  expect(readWith(() => ({}))).toMatchObject({ count: 1 });
});

test.each<[string, (footer: Footer) => object]>([
  ['no file', () => ({ file: null })],
  ['a path as its name', ({ file }) => ({ file: { ...file, name: '../a' } })],
  [
    'a section larger than the part',
    ({ filter }) => ({ filter: { ...filter, sizeBytes: 2 ** 31 } }),
  ],
  ['more rows than bytes', ({ blocks }) => ({ blocks: { ...blocks, rows: 2 ** 40 } })],
  ['very many columns', ({ blocks }) => ({ blocks: { ...blocks, columns: 2 ** 30 } })],
  ['empty pages', ({ blocks }) => ({ blocks: { ...blocks, pageRows: 0 } })],
  [
    'more pages than the sparse index',
    ({ blocks }) => ({ blocks: { ...blocks, rows: 9, pageRows: 1 } }),
  ],
  ['a block beyond the last record', ({ records }) => ({ records: { ...records, rows: 0 } })],
])('a footer with %s counts as damage', (_, change) => {
  expect(() => readWith(change)).toThrow(/^damaged: /);
});
