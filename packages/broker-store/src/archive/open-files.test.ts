import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { nodeDisk, type Disk } from '@raftmq/base';
import { withFileRules } from '@raftmq/base/testing';
import { OpenFiles } from './open-files.js';

let directory: string;
let path: string;
let disk: Disk;
let files: OpenFiles;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'raftmq-open-files-'));
  path = join(directory, 'part');
  writeFileSync(path, 'old');
  writeFileSync(`${path}.tmp`, 'new');
  disk = withFileRules(nodeDisk);
  files = new OpenFiles(disk, 4);
});
afterEach(async () => {
  await files.close();
  rmSync(directory, { recursive: true });
});

const replace = (): Promise<void> => files.replace(path, () => disk.rename(`${path}.tmp`, path));
const read = async (): Promise<string> => (await files.read(path, 0, 3)).toString();

function readOwnCopy(): Promise<string> {
  return files.whileReading([path], async () => {
    const file = await disk.open(path, { create: false });
    return (await file.read(0, 3).finally(() => file.close())).toString();
  });
}

test('readers in flight finish with the old file, and later ones wait for the new file', async () => {
  const before = [read(), readOwnCopy(), files.reopen(path)];
  const replacing = replace();
  const after = [read(), readOwnCopy(), files.reopen(path)];
  expect(() => files.readSync(path, 0, 3)).toThrow('being replaced');
  const [results] = await Promise.all([Promise.all([...before, ...after]), replacing]);
  expect(results).toEqual(['old', 'old', 3, 'new', 'new', 3]);
  expect(files.readSync(path, 0, 3).toString()).toBe('new');
});

test('the old file is readable again after a replacement has failed', async () => {
  rmSync(`${path}.tmp`);
  const replacing = replace();
  const reading = read();
  await expect(replacing).rejects.toMatchObject({ code: 'ENOENT' });
  expect(await reading).toBe('old');
});
