import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { nodeDisk, silentLogger } from '@raftmq/base';
import { ScrubFile } from './scrub-file.js';

const progress = { verifiedAtMs: 1_700_000_000_000, current: null, last: null };
let directory: string;
let file: ScrubFile;

beforeEach(() => {
  directory = mkdtempSync(`${tmpdir()}/raftmq-scrub-`);
  file = new ScrubFile({ disk: nodeDisk, directory, logger: silentLogger });
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

test('the last save is loaded', async () => {
  expect(await file.load()).toBeNull();
  void file.save({ ...progress, verifiedAtMs: 1 });
  await file.save(progress);
  expect(await file.load()).toEqual(progress);
});

test.each([
  ['is truncated', /.{9}$/, ''],
  ['has a changed digit', /1700/, '1300'],
  ['has another version', /"version":1/, '"version":2'],
])('a file that %s is ignored', async (_, pattern, replacement) => {
  await file.save(progress);
  const path = `${directory}/scrub.json`;
  writeFileSync(path, readFileSync(path, 'utf8').replace(pattern, replacement));
  expect(await file.load()).toBeNull();
});

test('a failed save does not reject', async () => {
  rmSync(directory, { recursive: true });
  await expect(file.save(progress)).resolves.toBeUndefined();
});
