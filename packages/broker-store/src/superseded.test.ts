import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { nodeDisk, silentLogger } from '@raftmq/base';
import { createIdentity } from './identity.js';
import { markSuperseded, setAsideSuperseded, storedNodeId } from './superseded.js';

let data: string;
const namesIn = (...path: string[]): string[] => readdirSync(join(data, ...path)).sort();
const setAside = (maxUsedPercent = 100): Promise<boolean> =>
  setAsideSuperseded(nodeDisk, data, maxUsedPercent, silentLogger);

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

test('the data is deleted if the disk has no space for two copies', async () => {
  await markSuperseded(nodeDisk, data, 3);
  expect(await setAside(0)).toBe(true);
  expect(namesIn()).toEqual(['rejoin', 'tls']);
});
