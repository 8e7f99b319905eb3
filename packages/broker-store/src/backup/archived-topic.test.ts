import { mkdirSync, renameSync, rmSync } from 'node:fs';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { nodeDisk } from '@raftmq/base';
import { type ArchiveFileInfo } from '../archive/ports.js';
import { ArchiveFixture } from '../archive/testing/archive-fixture.js';
import { ArchivedTopic } from './archived-topic.js';
import { diskBackupStore } from './backup-store.js';

let f: ArchiveFixture;
let bucket: string;
let files: ArchiveFileInfo[];

beforeEach(async () => {
  f = new ArchiveFixture();
  await f.open();
  mkdirSync((bucket = `${f.root}/bucket`));
  files = [];
  for (let i = 0; i < 2; i++) {
    f.append([{ topic: 'orders', queueId: 0 }]);
    files.push(await f.archive());
  }
});
afterEach(() => f.remove());

function upload(file: ArchiveFileInfo): void {
  renameSync(f.path(file, 'data'), `${bucket}/${file.name}-5f0c2e91d3b7a846.data`);
}

function find(...folders: string[]): Promise<ArchivedTopic | null> {
  const locations = folders.map((folder) => ({ store: diskBackupStore(nodeDisk), folder }));
  return ArchivedTopic.find(locations, 'orders', 'NORMAL', () => undefined);
}

test.each([0, 1])('file %d is missing if only its index is in the locations', async (i) => {
  upload(files[i]!);
  const partial = (await find(f.root))!;
  expect([partial.missingCount, partial.missingFiles]).toEqual([0, [files[i]!.name]]);

  const whole = (await find(f.root, bucket))!;
  expect(whole.missingFiles).toEqual([]);
  expect(whole.queues.get(0)).toEqual({ startOffset: 0, endOffset: 2 });
});

test('a file of which no part is left is noticed between two others', async () => {
  f.append([{ topic: 'other', queueId: 0 }]);
  await f.archive();
  expect((await find(`${f.root}/archive`))!.absence).toBe('');
  for (const part of ['data', 'index'] as const) rmSync(f.path(files[1]!, part));
  const { fromPosition, endPosition } = files[1]!;
  const topic = (await find(`${f.root}/archive`))!;
  expect(topic.missingRanges).toEqual([{ fromPosition, endPosition }]);
  expect(topic.absence).toContain(`from ${fromPosition} to ${endPosition}`);
});

test('a topic is not reported as absent while files are missing', async () => {
  upload(files[0]!);
  f.append([{ topic: 'other', queueId: 0 }]);
  await f.archive();
  upload(files[1]!);
  await expect(find(f.root)).rejects.toThrow('no location has the data of 2 archive files');
});
