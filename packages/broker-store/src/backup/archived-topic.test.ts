import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { nodeDisk } from '@raftmq/base';
import { type ArchiveFileInfo } from '../archive/ports.js';
import { ArchiveFixture } from '../archive/testing/archive-fixture.js';
import { ArchivedTopic } from './archived-topic.js';
import { diskBackupStore } from './backup-store.js';
import { encodeBlock } from '../archive/block-codec.js';
import {
  DATA_HEADER_BYTES,
  encodeDataHeader,
  frameBlock,
  parseBlockHeader,
  parseDataHeader,
  type BlockContents,
} from '../archive/data-format.js';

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

test('messages that expired before they were archived are missing only if a file is', async () => {
  f.append([0, 1].map(() => ({ topic: 'orders', queueId: 0 })));
  f.topics.set('orders', { ...f.topics.get('orders')!, startOffsets: [3] });
  await f.archive();
  expect(await find(f.root)).toMatchObject({ missingCount: 0, deletedCount: 1 });

  rmSync(f.path(files[1]!, 'data'));
  expect(await find(`${f.root}/archive`)).toMatchObject({ missingCount: 2, deletedCount: 0 });
});

test('a topic is not reported as absent while files are missing', async () => {
  upload(files[0]!);
  f.append([{ topic: 'other', queueId: 0 }]);
  await f.archive();
  upload(files[1]!);
  await expect(find(f.root)).rejects.toThrow('no location has the data of 2 archive files');
});

describe('an object that was changed together with its checksums', () => {
  /** Replaces the only block of the first file. */
  function forge(changes: Partial<BlockContents>, change?: (records: Buffer) => unknown): void {
    const path = f.path(files[0]!, 'data');
    const bytes = readFileSync(path);
    const header = parseBlockHeader(bytes.subarray(DATA_HEADER_BYTES), DATA_HEADER_BYTES)!;
    const records = Buffer.from([...f.records.values()][0]!.record);
    change?.(records);
    const contents = { ...header, ...changes };
    const block = frameBlock(contents, encodeBlock(records, 'none'), header.fileId, header.at);
    const head = { ...parseDataHeader(bytes)!, sizeBytes: header.at + block.length };
    writeFileSync(path, Buffer.concat([encodeDataHeader(head), block]));
  }

  test('is read if it is still valid', async () => {
    forge({});
    expect((await find(f.root))!.queues.get(0)).toEqual({ startOffset: 0, endOffset: 2 });
  });

  test.each<Partial<BlockContents>>([
    { recordBytes: 2 ** 32 },
    { count: 2 ** 40 },
    { count: 0 },
    { queueId: 2 ** 40 },
    { fromOffset: Number.MAX_SAFE_INTEGER },
  ])('is reported as damaged if a block has %j', async (changes) => {
    forge(changes);
    expect([...(await find(f.root))!.damagedFiles]).toEqual([f.path(files[0]!, 'data')]);
  });

  test.each<[string, Partial<BlockContents>, (records: Buffer) => unknown]>([
    ['has fewer records than it counts', { count: 2 }, () => null],
    ['has a record of size 0', {}, (records) => records.fill(0, 0, 4)],
    ['has a record that ends after it', {}, (records) => records.fill(0x7f, 0, 4)],
    ['has a queue offset beyond 2^53', {}, (records) => records.fill(0x7f, 20, 28)],
    ['has a position beyond 2^53', {}, (records) => records.fill(0x7f, 28, 36)],
    [
      'has a message of another topic',
      {},
      (records) => records.write('x', records.lastIndexOf('orders')),
    ],
  ])('is refused if a block %s', async (_, changes, change) => {
    forge(changes, change);
    await expect(find(f.root)).rejects.toMatchObject({
      code: 'BACKUP_DAMAGED',
      message: expect.stringContaining(f.path(files[0]!, 'data')),
    });
  });
});
