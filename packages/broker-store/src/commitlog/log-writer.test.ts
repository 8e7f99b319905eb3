import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type Entry } from '@raftmq/raft';
import { makeEntries, makeEntriesBehind } from '../testing/entries.js';
import { type CommitLog } from './commit-log.js';
import { frames, LogFixture, readAll } from './testing/log-fixture.js';
import { RecordingDisk } from './testing/recording-disk.js';

let fixture: LogFixture;
let disk: RecordingDisk;
beforeEach(() => {
  fixture = new LogFixture();
  disk = new RecordingDisk();
});
afterEach(() => fixture.remove());

describe('truncating the tail', () => {
  it('lowers the mark, truncates and appends, with a sync after each step', async () => {
    const log = await fixture.open({}, disk);
    const old = makeEntries({ count: 10 });
    await log.append(old);
    disk.notes.length = 0;
    await log.append(makeEntriesBehind(old[3]!, { count: 1, term: 2 }));
    expect(disk.notes).toEqual([
      'mark 0',
      'sync 0',
      'truncate 0',
      'sync 0',
      'write 0',
      'mark 0',
      'sync 0',
    ]);
    await log.close();
  });

  it('waits for a read of a removed segment, whose name the new entries need', async () => {
    const log = await fixture.open({}, disk);
    const old = makeEntries({ count: 8, payloadBytes: 12_000 });
    await log.append(old);
    const releaseReads = disk.holdReads();
    const reading = log.verify(old[6]!.position, 1);
    disk.notes.length = 0;
    const next = makeEntriesBehind(old[1]!, { count: 6, term: 2, payloadBytes: 12_000 });
    const appending = log.append(next);
    await waitFor(() => disk.notes.includes('sync 0'));
    // A whole append to another log takes more disk operations than the deletion would.
    const other = new LogFixture();
    const otherLog = await other.open();
    await otherLog.append(old).finally(() => otherLog.close());
    other.remove();
    expect(disk.notes).not.toContain(`unlink ${old[5]!.position}`);
    releaseReads();
    await Promise.all([reading, appending]);
    expect(frames(readAll(log))).toEqual(frames([...old.slice(0, 2), ...next]));
    await log.close();
  });

  it('removes later segments newest first, each durable before the next', async () => {
    const log = await fixture.open({}, disk);
    const old = makeEntries({ count: 15, payloadBytes: 12_000 });
    await log.append(old);
    await waitFor(() => disk.notes.filter((note) => note.startsWith('rename')).length === 2);
    await log.close();
    disk.notes.length = 0;
    const again = await fixture.open({}, disk);
    disk.notes.length = 0;
    await again.append(makeEntriesBehind(old[1]!, { count: 1, term: 2 }));
    const second = old[5]!.position;
    const third = old[10]!.position;
    expect(disk.notes).toEqual([
      `mark ${second}`,
      `sync ${second}`,
      `unlink ${third}`,
      'syncdir commitlog',
      'mark 0',
      'sync 0',
      `unlink ${second}.idx`,
      `unlink ${second}`,
      'syncdir commitlog',
      'unlink 0.idx',
      'syncdir commitlog',
      'truncate 0',
      'sync 0',
      'write 0',
      'mark 0',
      'sync 0',
    ]);
    expect(frames(readAll(again)).slice(0, 2)).toEqual(frames(old.slice(0, 2)));
    await again.close();
  });

  it('can truncate entries that are not written yet', async () => {
    const log = await fixture.open({}, disk);
    disk.holdSyncs();
    const a = makeEntries({ count: 12, payloadBytes: 12_000 });
    const b = makeEntriesBehind(a[1]!, { count: 12, payloadBytes: 12_000, term: 2 });
    const c = makeEntriesBehind(b[6]!, { count: 3, term: 3 });
    const appends = [log.append(a), log.append(b), log.append(c)];
    const expected = frames([...a.slice(0, 2), ...b.slice(0, 7), ...c]);
    expect(frames(readAll(log))).toEqual(expected);
    disk.releaseSyncs();
    await Promise.all(appends);
    expect(frames(readAll(log))).toEqual(expected);
    await log.close();
    const again = await fixture.open();
    expect(frames(readAll(again))).toEqual(expected);
    await again.close();
  });
});

describe('a disk that fails', () => {
  // The plan of the test below runs through every one of these steps.
  const steps = [
    'write 0',
    'mark 0',
    'sync 0',
    'create 60056',
    'mark 60056',
    'sync 60056',
    'syncdir commitlog',
    'write 60056',
    'unlink 60056',
    'truncate 0',
  ];

  /** Without the index files, which are derived. */
  const changesOfTheLog = () => disk.notes.filter((note) => !/\.idx|syncdir/.test(note));

  it.each(steps)('stops everything at "%s", and no file is touched afterwards', async (failing) => {
    const log = await fixture.open({}, disk);
    const first = makeEntries({ count: 1, payloadBytes: 60_000 });
    const second = makeEntriesBehind(first[0]!, { count: 1, payloadBytes: 60_000 });
    const other = makeEntries({ count: 1, payloadBytes: 10, term: 2 });
    const late = makeEntriesBehind(other[0]!, { count: 1 });
    let failed = false;
    disk.failAt = (note) => {
      if (note !== failing || failed) return false;
      failed = true;
      return true;
    };
    const outcomes: PromiseSettledResult<void>[] = [];
    for (const entries of [first, second, other]) {
      outcomes.push(...(await Promise.allSettled([log.append(entries)])));
    }
    const rejections = outcomes.filter((outcome) => outcome.status === 'rejected');
    expect(rejections.length).toBeGreaterThan(0);
    expect(outcomes.at(-1)!.status).toBe('rejected');
    for (const { reason } of rejections) expect(reason).toBe(log.failure);
    expect(log.failure).toMatchObject({ code: 'DISK_FAILED', cause: { code: 'EIO' } });
    expect(fixture.failures).toEqual([log.failure]);
    const before = changesOfTheLog();
    await expect(log.append(late)).rejects.toBe(log.failure);
    fixture.clock.advance(10_000);
    await log.close();
    expect(changesOfTheLog()).toEqual(before);
  });

  it('rejects all pending writes, but still serves reads', async () => {
    const log = await fixture.open({}, disk);
    const entries = makeEntries({ count: 20 });
    disk.failAt = (note) => note === 'sync 0';
    const appends = entries.map((entry) => log.append([entry]));
    const outcomes = await Promise.allSettled(appends);
    expect(outcomes.every((outcome) => outcome.status === 'rejected')).toBe(true);
    expect(frames(readAll(log))).toEqual(frames(entries));
    await log.close();
  });

  it('treats a full disk as a failure: the watermark must refuse writes earlier', async () => {
    const log = await fixture.open({}, disk);
    disk.failCode = 'ENOSPC';
    disk.failAt = (note) => note === 'write 0';
    await expect(log.append(makeEntries({ count: 1 }))).rejects.toMatchObject({
      code: 'DISK_FAILED',
    });
    await log.close();
  });

  it('loses no entry when only an index file cannot be written', async () => {
    const log = await fixture.open({}, disk);
    disk.failAt = (note) => note.includes('.idx');
    const entries = makeEntries({ count: 2000, payloadBytes: 24 });
    await log.append(entries);
    expect(log.failure).toBeNull();
    expect(frames(readAll(log))).toEqual(frames(entries));
    await log.close();
    const again = await fixture.open();
    expect(frames(readAll(again))).toEqual(frames(entries));
    await again.close();
  });
});

describe('the durable mark', () => {
  it('is brought up to date after an idle interval, once, and not while appends go on', async () => {
    const log = await fixture.open({ flushIntervalMs: '200' }, disk);
    const entries = makeEntries({ count: 3 });
    await log.append(entries.slice(0, 1));
    fixture.clock.advance(150);
    await log.append(entries.slice(1, 2));
    await new Promise((resolve) => setImmediate(resolve));
    disk.notes.length = 0;
    fixture.clock.advance(150);
    expect(disk.notes).toEqual([]);
    expect(fixture.clock.timerCount).toBe(1);
    fixture.clock.advance(200);
    await waitFor(() => disk.notes.length === 2);
    expect(disk.notes).toEqual(['mark 0', 'sync 0']);
    await waitFor(() => log.counters.syncs === 3);
    fixture.clock.advance(10_000);
    expect(fixture.clock.timerCount).toBe(0);
    expect(disk.notes).toHaveLength(2);
    await log.append(entries.slice(2));
    expect(fixture.clock.timerCount).toBe(1);
    await log.close();
    expect(fixture.clock.timerCount).toBe(0);
  });
});

describe('writes on the event loop', () => {
  async function blockingWritesOf(log: CommitLog, entry: Entry, syncMs = 0): Promise<string[]> {
    disk.blockingWrites.length = disk.notes.length = 0;
    disk.holdSyncs();
    const appended = log.append([entry]);
    await waitFor(() => disk.notes.includes('sync 0'));
    fixture.clock.nowMs += syncMs;
    disk.releaseSyncs();
    await appended;
    return [...disk.blockingWrites];
  }

  it('are limited to marks and small batches, and pause after a slow batch', async () => {
    const log = await fixture.open({ segmentSizeBytes: '1048576' }, disk);
    const small = makeEntries({ count: 3 });
    const [large] = makeEntriesBehind(small[2]!, { count: 1, payloadBytes: 70_000 });
    expect(await blockingWritesOf(log, small[0]!, 20)).toEqual(['write', 'mark']);
    expect(await blockingWritesOf(log, small[1]!)).toEqual([]);
    expect(await blockingWritesOf(log, small[2]!)).toEqual(['write', 'mark']);
    expect(await blockingWritesOf(log, large!)).toEqual(['mark']);
    await log.close();
    const again = await fixture.open();
    expect(frames(readAll(again))).toEqual(frames([...small, large!]));
    await again.close();
  });

  it('are not used with ASYNC_FLUSH, whose fdatasync can run at the same time', async () => {
    const log = await fixture.open({ flushDiskType: 'ASYNC_FLUSH' }, disk);
    await log.append(makeEntries({ count: 1 }));
    await log.close();
    expect(disk.notes).toContain('write 0');
    expect(disk.blockingWrites).toEqual([]);
  });
});
