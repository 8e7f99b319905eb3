import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { crc32, nodeDisk, silentLogger, systemClock } from '@raftmq/base';
import { ArchiveStore } from './archive/archive-store.js';
import { type ArchiveFileInfo } from './archive/ports.js';
import { SupersededFiles } from './archive/superseded-files.js';
import { createIdentity } from './identity.js';
import {
  markSuperseded,
  setAsideSuperseded,
  storedNodeId,
  supersededDirectories,
} from './superseded.js';

let data: string;
const namesIn = (...path: string[]): string[] => readdirSync(join(data, ...path)).sort();
const setAside = (): Promise<boolean> => setAsideSuperseded(nodeDisk, data, silentLogger);

beforeEach(async () => {
  data = mkdtempSync(join(tmpdir(), 'raftmq-superseded-'));
  for (const name of ['commitlog', 'state', 'tls']) mkdirSync(join(data, name));
  writeFileSync(join(data, 'commitlog', '0'), 'entries');
  await createIdentity(nodeDisk, data, { cluster: 'c', group: 'g', nodeId: 3 }, 0);
});
afterEach(() => rmSync(data, { recursive: true }));

test('an unmarked data directory stays as it is', async () => {
  expect([await setAside(), await storedNodeId(nodeDisk, data)]).toEqual([false, 3]);
  expect(namesIn()).toEqual(['commitlog', 'identity.json', 'state', 'tls']);
});

test('an interrupted move continues, and every later start joins', async () => {
  await markSuperseded(nodeDisk, data, 0);
  renameSync(join(data, 'state'), join(data, 'superseding', 'state'));
  expect(await storedNodeId(nodeDisk, data)).toBe(0);
  expect([await setAside(), await setAside()]).toEqual([true, true]);
  expect(namesIn()).toEqual(['rejoin', 'superseded', 'tls']);
  expect(namesIn('superseded')).toEqual(['commitlog', 'identity.json', 'state']);
  expect(await storedNodeId(nodeDisk, data)).toBe(0);
});

test('a second promotion keeps the data of the first', async () => {
  for (let i = 0; i < 2; i++) {
    await markSuperseded(nodeDisk, data, 3);
    await setAside();
  }
  const kept = ['superseded', 'superseded.2'].map((name) => `${data}/${name}`);
  expect(await supersededDirectories(nodeDisk, data)).toEqual(kept);
  expect(namesIn('superseded', 'commitlog')).toEqual(['0']);
});

test('an archive file leaves the directory only as a verified copy', async () => {
  mkdirSync(join(data, 'archive'));
  for (const name of ['good', 'bad']) writeFileSync(join(data, 'archive', `${name}.data`), name);
  await markSuperseded(nodeDisk, data, 3);
  await setAside();
  const superseded = await SupersededFiles.open(nodeDisk, data);
  const archive = await ArchiveStore.open({
    disk: nodeDisk,
    directory: join(data, 'archive'),
    clock: systemClock,
    logger: silentLogger,
    catalog: () => ({ startPosition: 0, endPosition: 0, files: [] }),
  });
  const part = { sizeBytes: 4, checksum: crc32(Buffer.from('good')) };
  const move = (name: string): Promise<void> =>
    superseded.moveInto(archive, { name, data: part } as ArchiveFileInfo, 'data');
  await move('good');
  await expect(move('bad')).rejects.toThrow('checksum');
  await archive.close();
  expect([namesIn('archive'), namesIn('superseded', 'archive')]).toEqual([
    ['good.data'],
    ['bad.data'],
  ]);
  expect(superseded.has('bad', 'data')).toBe(false);
});
