import { beforeEach, expect, test } from '@jest/globals';
import { nodeDisk, type Disk } from '@raftmq/base';
import { ManualClock } from '../../testing/single-node.js';
import { InodeWait } from './inode-wait.js';

let clock: ManualClock;
let wait: InodeWait;
let used: number;
let hasSpace: boolean;
let mayWait: boolean;
let hasUsage: boolean;

beforeEach(() => {
  [clock, used, hasSpace, mayWait, hasUsage] = [new ManualClock(), 100, true, true, true];
  const create = async (): Promise<never> => {
    if (used === 100 || !hasSpace) throw Object.assign(new Error('no space'), { code: 'ENOSPC' });
    return 'created' as never;
  };
  wait = new InodeWait({
    disk: { ...nodeDisk, open: create, makeDirectory: create },
    usage: async () => {
      if (!hasUsage) throw new Error('statfs failed');
      return { usedBytes: 1, freeBytes: 9, totalBytes: 10, inodes: { used, total: 100 } };
    },
    mayWait: () => mayWait,
    clock,
  });
});

test.each([
  ['file', (disk: Disk): Promise<unknown> => disk.open('a', { create: true })],
  ['directory', (disk: Disk): Promise<unknown> => disk.makeDirectory('a')],
])('the creation of a %s waits for an inode, and says so once', async (_, create) => {
  const events: unknown[] = [];
  wait.onWait.add(() => events.push('waits'));
  void create(wait.disk).then((result) => events.push(result));
  await clock.advance(60_000);
  expect(events).toEqual(['waits']);
  used = 10;
  await clock.advance(1_000);
  expect(events).toEqual(['waits', 'created']);
});

test('a stop ends the wait with an error that names the inodes', async () => {
  const failure = wait.disk.makeDirectory('a').catch((error: Error) => error.message);
  await clock.advance(1_000);
  mayWait = false;
  await clock.advance(1_000);
  expect(await failure).toContain('no free inodes');
});

test('a creation that lacks space, and not an inode, fails', async () => {
  [used, hasSpace] = [10, false];
  await expect(wait.disk.makeDirectory('a')).rejects.toThrow(/^no space$/);
});

test('if the inodes cannot be counted, the error says why, and has their remedy', async () => {
  hasUsage = false;
  await expect(wait.disk.makeDirectory('a')).rejects.toThrow(
    /^no space; .*could not be counted \(statfs failed\).*du --inodes/,
  );
});
