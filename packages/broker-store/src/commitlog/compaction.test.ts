import { existsSync, readdirSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { type CommitLog } from './commit-log.js';
import { makeEntries } from '../testing/entries.js';
import { frames, LogFixture, readAll } from './testing/log-fixture.js';

describe('CommitLog.compactThrough', () => {
  let fixture: LogFixture;
  let log: CommitLog;
  const entries = makeEntries({ count: 15, payloadBytes: 12_000 });
  beforeEach(async () => {
    fixture = new LogFixture();
    log = await fixture.open();
    await log.append(entries);
  });
  afterEach(async () => {
    await log.close();
    fixture.remove();
  });

  it('deletes whole segments with their index files, and never the active segment', async () => {
    await log.compactThrough(9);
    expect(log.firstIndex).toBe(6);
    expect(existsSync(fixture.segment(0))).toBe(false);
    expect(existsSync(`${fixture.segment(0)}.idx`)).toBe(false);
    expect(log.termAt(5)).toBe(1);
    await log.compactThrough(99);
    expect(log.firstIndex).toBe(11);
    expect(frames(readAll(log))).toEqual(frames(entries.slice(10)));
    await log.close();
    expect(readdirSync(fixture.directory)).toHaveLength(1);
    log = await fixture.open();
    expect(log.firstIndex).toBe(11);
    expect(frames(readAll(log))).toEqual(frames(entries.slice(10)));
  });

  it('deletes the last entries after a roll, and continues the empty log after a restart', async () => {
    await Promise.all([log.roll(), log.roll()]);
    await log.compactThrough(99);
    expect([log.firstIndex, log.lastIndex, log.termAt(15)]).toEqual([16, 15, 1]);
    await log.close();
    expect(readdirSync(fixture.directory)).toHaveLength(1);
    log = await fixture.open();
    const next = makeEntries({ count: 16, payloadBytes: 12_000 }).slice(15);
    await log.append(next);
    expect(frames(readAll(log))).toEqual(frames(next));
  });

  it('truncates across a roll that is still queued', async () => {
    await Promise.all([log.roll(), log.append(entries.slice(12, 14))]);
    await log.close();
    log = await fixture.open();
    expect(frames(readAll(log))).toEqual(frames(entries.slice(0, 14)));
  });

  it('lets a read that has begun finish', async () => {
    await log.close();
    log = await fixture.open({ cacheBytes: '65536' });
    const record = log.readRecord(entries[0]!.position + 56, 100);
    await log.compactThrough(5);
    expect((await record)!.equals(entries[0]!.frame.subarray(56, 156))).toBe(true);
    expect(await log.readRecord(entries[0]!.position + 56, 100)).toBeNull();
  });
});
