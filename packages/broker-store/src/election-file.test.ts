import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { nodeDisk, silentLogger } from '@raftmq/base';
import { type LeaderChange } from '@raftmq/raft';
import { ElectionFile } from './election-file.js';

const change: LeaderChange = {
  term: 2,
  leaderId: 1,
  previousTerm: 1,
  previousId: 0,
  cause: 'silent',
  electedAtMs: 5,
  leaderlessMs: 900,
};
let directory: string;
const open = (): Promise<ElectionFile> =>
  ElectionFile.open({ disk: nodeDisk, directory, logger: silentLogger });

beforeEach(() => void (directory = mkdtempSync(`${tmpdir()}/raftmq-elections-`)));
afterEach(() => rmSync(directory, { recursive: true, force: true }));

test('the last save is read at the next start', async () => {
  const file = await open();
  expect(file.saved).toEqual([]);
  file.save([change]);
  file.save([change, { ...change, term: 3 }]);
  await file.close();
  expect((await open()).saved).toEqual([change, { ...change, term: 3 }]);
});

test.each(['', '{"version":2,"changes":[]}', '{"version":1,"changes":[{"term":"x"}]}'])(
  'the unreadable file %j starts an empty history',
  async (text) => {
    writeFileSync(`${directory}/elections.json`, text);
    expect((await open()).saved).toEqual([]);
  },
);

test('a failed save does not reject', async () => {
  const file = await open();
  rmSync(directory, { recursive: true });
  file.save([change]);
  await expect(file.close()).resolves.toBeUndefined();
});
