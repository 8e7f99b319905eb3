import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { FaultFile } from './fault-file.js';

let directory = '';
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'raftmq-faults-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const open = (): Promise<FaultFile> => FaultFile.open(directory, silentLogger);

test('keeps the last of several updates', async () => {
  const file = await open();
  file.update({ reopenings: 1, logDamage: [[10, 20]] });
  file.update({ reopenings: 2 });
  await file.flush();
  expect((await open()).record).toMatchObject({ reopenings: 2, logDamage: [[10, 20]] });
});

test('ignores a file with any flipped bit, and one that cannot be written', async () => {
  const file = await open();
  const empty = file.record;
  file.updateNow({ reopenings: 4, rebuilding: ['state'] });
  expect((await open()).record).toEqual(file.record);
  const intact = readFileSync(file.path);
  for (let at = 0; at < intact.length; at++) {
    const damaged = Buffer.from(intact);
    damaged[at]! ^= 1;
    writeFileSync(file.path, damaged);
    expect((await open()).record).toEqual(empty);
  }
  rmSync(directory, { recursive: true });
  file.updateNow({ reopenings: 1 });
  file.update({ reopenings: 2 });
  await expect(file.flush()).resolves.toBeUndefined();
});
