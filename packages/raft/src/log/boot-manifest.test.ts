import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { nodeDisk, silentLogger } from '@raftmq/base';
import { BootManifest, type BootManifestOptions } from './boot-manifest.js';

let directory: string;
beforeEach(() => {
  directory = join(mkdtempSync(join(tmpdir(), 'raftmq-boot-')), 'raft');
});
afterEach(() => rmSync(join(directory, '..'), { recursive: true, force: true }));

const open = (changes: Partial<BootManifestOptions> = {}): Promise<BootManifest> =>
  BootManifest.open({
    disk: nodeDisk,
    directory,
    logger: silentLogger,
    isKnown: true,
    bootId: 'boot-1',
    unsynced: true,
    mark: (path, text) => writeFileSync(path, text),
    ...changes,
  });

type End = 'kill' | 'clean' | 'disk-failed' | 'clean after disk-failed';

/** One run of a process. @returns what it found */
async function run(changes: Partial<BootManifestOptions>, end: End): Promise<[string, boolean]> {
  const manifest = await open(changes);
  const found: [string, boolean] = [manifest.lastRun, manifest.logUnverified];
  if (end.includes('disk-failed')) manifest.diskFailed(new Error('EIO'));
  if (end.startsWith('clean')) manifest.flushed();
  await manifest.close();
  return found;
}

describe('the last run', () => {
  it('is absent in a new data directory, whose log counts as verified', async () => {
    expect(await run({ isKnown: false }, 'kill')).toEqual(['none', false]);
  });

  it.each([
    [[true], ['synced', false]],
    [
      [true, false],
      ['power-loss', true],
    ],
  ])('is judged by the last record of syncing: %j', async (records, found) => {
    const manifest = await open({ isKnown: false });
    for (const isSyncing of records) await manifest.recordSyncing(isSyncing);
    await manifest.close();
    expect(await run({ bootId: 'boot-2' }, 'kill')).toEqual(found);
  });

  const cases: readonly [
    what: string,
    before: Partial<BootManifestOptions>,
    end: End,
    now: Partial<BootManifestOptions>,
    lastRun: string,
    logUnverified: boolean,
  ][] = [
    ['a clean stop', {}, 'clean', { bootId: 'boot-2' }, 'clean', false],
    ['a killed process', {}, 'kill', {}, 'same-boot', false],
    ['a power loss', {}, 'kill', { bootId: 'boot-2' }, 'power-loss', true],
    ['no boot id now', {}, 'kill', { bootId: null }, 'power-loss', true],
    ['no boot id then', { bootId: null }, 'kill', {}, 'power-loss', true],
    ['no boot id at all', { bootId: null }, 'kill', { bootId: null }, 'power-loss', true],
    ['a failed disk', {}, 'disk-failed', {}, 'disk-failed', true],
    ['a failed disk and a clean end', {}, 'clean after disk-failed', {}, 'disk-failed', true],
    [
      'a power loss of a run that synced',
      { unsynced: false },
      'kill',
      { bootId: 'boot-2' },
      'synced',
      false,
    ],
    ['a failed disk of a run that synced', { unsynced: false }, 'disk-failed', {}, 'synced', false],
    [
      'a power loss before a run that syncs',
      {},
      'kill',
      { bootId: 'boot-2', unsynced: false },
      'power-loss',
      true,
    ],
  ];
  it.each(cases)('%s', async (_what, before, end, now, lastRun, logUnverified) => {
    await run({ ...before, isKnown: false }, end);
    expect(await run(now, 'kill')).toEqual([lastRun, logUnverified]);
  });

  it('accounts for unflushed writes of an earlier run, whatever the next run did', async () => {
    await run({ isKnown: false }, 'kill');
    await run({ unsynced: false }, 'kill');
    expect(await run({ unsynced: false, bootId: 'boot-2' }, 'clean')).toEqual(['power-loss', true]);
    await run({ unsynced: false, bootId: 'boot-2' }, 'kill');
    expect(await run({ bootId: 'boot-3' }, 'kill')).toEqual(['synced', true]);
  });

  it('is unknown in a directory without a record: only a run that syncs can rely on it', async () => {
    expect(await run({}, 'kill')).toEqual(['unknown', true]);
    rmSync(directory, { recursive: true });
    expect(await run({ unsynced: false }, 'kill')).toEqual(['unknown', false]);
  });

  it('keeps the text of the disk error for one start', async () => {
    await run({ isKnown: false }, 'disk-failed');
    expect(readFileSync(join(directory, 'disk-failed'), 'utf8')).toBe('EIO\n');
    await run({}, 'kill');
    expect(existsSync(join(directory, 'disk-failed'))).toBe(false);
    // It still has to be brought up to date, however often it is started.
    expect(await run({}, 'kill')).toEqual(['same-boot', true]);
  });

  it('records a disk failure even if no file can be created', async () => {
    const full = (): never => {
      throw new Error('ENOSPC');
    };
    await run({ isKnown: false, mark: full }, 'clean after disk-failed');
    expect(await run({ bootId: 'boot-2' }, 'kill')).toEqual(['power-loss', true]);
  });
});

describe('a log that may have lost entries', () => {
  it('stays unverified across clean stops, until the log is verified', async () => {
    await run({ isKnown: false }, 'kill');
    await run({ bootId: 'boot-2' }, 'clean');
    expect(await run({ bootId: 'boot-2' }, 'clean')).toEqual(['clean', true]);
    const manifest = await open({ bootId: 'boot-2' });
    await manifest.markLogVerified();
    expect(manifest.logUnverified).toBe(false);
    await manifest.close();
    expect(await run({ bootId: 'boot-2' }, 'kill')).toEqual(['same-boot', false]);
  });

  it('survives one damaged slot; two damaged ones are refused with advice', async () => {
    await run({ isKnown: false }, 'kill');
    await run({ bootId: 'boot-2' }, 'kill');
    writeFileSync(join(directory, 'boot-a'), 'garbage');
    expect(await run({ bootId: 'boot-2' }, 'kill')).toEqual(['same-boot', true]);
    for (const name of ['boot-a', 'boot-b']) writeFileSync(join(directory, name), 'garbage');
    await expect(open()).rejects.toMatchObject({
      code: 'LOG_CORRUPTED',
      message: expect.stringContaining('Remove both files and restart'),
    });
    for (const name of ['boot-a', 'boot-b']) rmSync(join(directory, name));
    expect(await run({}, 'kill')).toEqual(['unknown', true]);
  });
});

it('keeps the lag of the clock through runs that do not change it', async () => {
  const first = await open();
  await first.saveLag(430);
  await first.close();
  await run({}, 'clean');
  const third = await open();
  expect(third.lagMs).toBe(430);
  await third.close();
});

describe('a truncated tail', () => {
  const last = { index: 5, term: 3 };

  it('leaves the log unverified after a clean restart, but its extent unknown', async () => {
    const manifest = await open({ unsynced: false });
    await manifest.markLogUnverified(last);
    expect([manifest.logUnverified, manifest.lastLostEntry]).toEqual([true, last]);
    manifest.flushed();
    await manifest.close();
    const next = await open({ unsynced: false });
    await next.markLogUnverified({ index: 4, term: 3 });
    expect([next.logUnverified, next.lastLostEntry]).toEqual([true, null]);
    await next.close();
  });
});
