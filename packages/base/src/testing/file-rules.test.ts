import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { type Disk, type DiskFile } from '../disk/disk.js';
import { nodeDisk } from '../disk/node-disk.js';
import { withFileRules } from './file-rules.js';

let root: string;
let disk: Disk;
let refusals: Error[];

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'raftmq-rules-'));
  refusals = [];
  disk = withFileRules(nodeDisk, (error) => refusals.push(error));
});
afterEach(() => rmSync(root, { recursive: true }));

const create = (name: string): Promise<DiskFile> => disk.open(`${root}/${name}`, { create: true });
const rename = (from: string, to: string) => disk.rename(`${root}/${from}`, `${root}/${to}`);

async function expectRefusal(call: Promise<unknown>, reason: string): Promise<void> {
  await expect(call).rejects.toMatchObject({ code: 'EPERM' });
  expect(refusals.splice(0).map(({ message }) => message)).toEqual([
    expect.stringContaining(reason),
  ]);
}

test('an open file can be renamed, but it is not replaced under either name', async () => {
  const file = await create('a');
  await (await create('new')).close();
  await expectRefusal(rename('new', 'a'), 'a is open');
  await rename('a', 'b');
  await expectRefusal(rename('new', 'b'), 'b is open');
  await rename('new', 'a');
  await file.close();
  await rename('a', 'b');
});

test('a file is not opened while it is replaced', async () => {
  for (const name of ['a', 'new']) await (await create(name)).close();
  const renaming = rename('new', 'a');
  await expectRefusal(disk.open(`${root}/a`, { create: false }), 'being replaced');
  await renaming;
  await disk.openSync(`${root}/a`).close();
});

test('the name of a deleted file is in use until the file is closed', async () => {
  const file = await create('a');
  await (await create('new')).close();
  await disk.unlink(file.path);
  await expectRefusal(create('a'), 'still open');
  await expectRefusal(rename('new', 'a'), 'still open');
  await file.close();
  await rename('new', 'a');
});

test('a directory with an open file is neither renamed nor removed', async () => {
  await disk.makeDirectory(`${root}/d/e`);
  const file = await create('d/e/a');
  await expectRefusal(rename('d', 'moved'), 'a is open');
  await expectRefusal(disk.removeDirectory(`${root}/d`), 'a is open');
  await file.close();
  await rename('d', 'moved');
  await disk.removeDirectory(`${root}/moved`);
});

test('a name has no reserved character, and differs from others in more than case', async () => {
  await expectRefusal(create('12:00'), '":"');
  await expectRefusal(disk.makeDirectory(`${root}/a|b/0`), '"|"');
  await disk.makeDirectory(`${root}/Orders/0`);
  await expectRefusal(disk.makeDirectory(`${root}/orders/1`), 'only in case');
  await disk.makeDirectory(`${root}/Orders/1`);
});
