import { existsSync, readdirSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { type CommitLog } from './commit-log.js';
import { RetentionGuard, START_GUARD_MS } from './retention.js';
import { makeEntries } from '../testing/entries.js';
import { frames, LogFixture, readAll } from './testing/log-fixture.js';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const WALL = 1_800_000_000_000;

describe('RetentionGuard', () => {
  const oldest = { lastIndex: 10, lastStoreTimestampMs: WALL };
  const ask = (
    guard: RetentionGuard,
    nowMonotonicMs: number,
    nowWallMs: number,
    more: object = {},
  ) => guard.reasonToDelete(oldest, 1000, request(nowMonotonicMs, nowWallMs, more));
  const request = (nowMonotonicMs: number, nowWallMs: number, more: object = {}) => ({
    maxAgeMs: 3 * DAY,
    maxTotalBytes: 0,
    nowWallMs,
    machineWallMs: WALL + nowMonotonicMs,
    nowMonotonicMs,
    keepFromIndex: 11,
    isNeeded: async () => false,
    ...more,
  });

  it('expires a segment when it is older than the limit, to the millisecond', () => {
    const guard = new RetentionGuard(WALL, 0);
    expect(ask(guard, 3 * DAY, WALL + 3 * DAY)).toBeNull();
    expect(ask(guard, 3 * DAY + 1, WALL + 3 * DAY + 1)).toBe('age');
  });

  it('counts days of downtime once the system clock has had time to synchronize', () => {
    const stopped = (machineAheadMs: (uptimeMs: number) => number) => {
      const guard = new RetentionGuard(WALL + DAY, 0);
      return [0, START_GUARD_MS - 1, START_GUARD_MS, DAY].map((ms) =>
        ask(guard, ms, WALL + 400 * DAY, { machineWallMs: WALL + ms + machineAheadMs(ms) }),
      );
    };
    expect(stopped(() => 4 * DAY)).toEqual([null, null, 'age', 'age']);
    // Set right in the first minutes; and a jump of later.
    expect(stopped((ms) => (ms === 0 ? 400 : 1) * DAY)).toEqual([null, null, null, null]);
    expect(stopped((ms) => (ms === DAY ? 400 : 1) * DAY)).toEqual([null, null, null, null]);
  });

  it('excludes the downtime before the start from the active time', () => {
    const asked = request(DAY, WALL + 9 * DAY);
    expect(new RetentionGuard(WALL, 0).activeTimeMs(asked)).toBe(WALL + DAY);
    expect(new RetentionGuard(0, 0).activeTimeMs(asked)).toBe(WALL + 9 * DAY);
  });

  it('counts only uptime since the last entry, whatever the clock shows at startup', () => {
    const guard = new RetentionGuard(WALL, 0);
    expect(ask(guard, 0, WALL + 400 * DAY)).toBeNull();
    expect(ask(guard, 3 * DAY, WALL + 403 * DAY)).toBeNull();
    expect(ask(guard, 3 * DAY + 1, WALL + 403 * DAY + 1)).toBe('age');
  });

  it('counts the time between a segment and the last entry at startup', () => {
    const guard = new RetentionGuard(WALL + 2 * DAY, 0);
    expect(ask(guard, DAY, WALL + 400 * DAY)).toBeNull();
    expect(ask(guard, DAY + 1, WALL + 400 * DAY)).toBe('age');
  });

  it('keeps what is written after a start with a clock 400 days ahead no longer than other files', () => {
    const guard = new RetentionGuard(WALL - 400 * DAY, 0);
    expect(ask(guard, 4 * DAY, WALL + 3 * DAY)).toBeNull();
    expect(ask(guard, 4 * DAY + 1, WALL + 3 * DAY + 1)).toBe('age');
  });

  it('keeps needed segments, and applies the size limit without the clock', () => {
    const guard = new RetentionGuard(WALL, 0);
    expect(ask(guard, 9 * DAY, WALL + 9 * DAY, { keepFromIndex: 10 })).toBeNull();
    expect(ask(guard, 0, WALL + 400 * DAY, { maxTotalBytes: 999 })).toBe('size');
    expect(ask(guard, 0, WALL, { maxTotalBytes: 999 })).toBe('size');
    expect(ask(guard, 0, WALL, { maxTotalBytes: 1000 })).toBeNull();
    expect(ask(guard, 0, WALL, { maxTotalBytes: 999, keepFromIndex: 10 })).toBeNull();
  });
});

describe('CommitLog.retain', () => {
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
  const retain = (maxTotalBytes: number, keepFromIndex = 99, neededPosition = Infinity) =>
    log.retain({
      isNeeded: async (endPosition) => neededPosition < endPosition,
      maxAgeMs: DAY,
      maxTotalBytes,
      keepFromIndex,
      nowWallMs: fixture.clock.wallMs(),
      machineWallMs: fixture.clock.wallMs(),
      nowMonotonicMs: fixture.clock.monotonicMs(),
    });

  it('deletes one segment and its index file per call, and never the active segment', async () => {
    expect(await retain(1)).toBe('size');
    expect(log.firstIndex).toBe(6);
    expect(existsSync(fixture.segment(0))).toBe(false);
    expect(existsSync(`${fixture.segment(0)}.idx`)).toBe(false);
    expect(log.termAt(5)).toBe(1);
    expect(await retain(1)).toBe('size');
    expect(await retain(1)).toBeNull();
    expect(log.firstIndex).toBe(11);
    expect(frames(readAll(log))).toEqual(frames(entries.slice(10)));
    await log.close();
    expect(readdirSync(fixture.directory)).toHaveLength(1);
    log = await fixture.open();
    expect(log.firstIndex).toBe(11);
    expect(frames(readAll(log))).toEqual(frames(entries.slice(10)));
  });

  it('never deletes past the index to keep', async () => {
    expect(await retain(1, 5)).toBeNull();
    expect(await retain(1, 6)).toBe('size');
    expect(await retain(1, 6)).toBeNull();
    expect(log.firstIndex).toBe(6);
  });

  it('keeps an expired segment that is still needed, and reports that', async () => {
    const needed = entries[7]!.position;
    expect(await retain(1, 99, needed)).toBe('size');
    expect([await retain(1, 99, needed), log.firstIndex, log.holdsOldFiles]).toEqual([
      null,
      6,
      true,
    ]);
    expect([await retain(1e9, 99, needed), log.holdsOldFiles]).toEqual([null, false]);
    expect(await retain(1)).toBe('size');
  });

  it('deletes the last entries after a roll, and continues the empty log after a restart', async () => {
    await Promise.all([log.roll(), log.roll()]);
    while ((await retain(1)) !== null);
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
    expect(await retain(1)).toBe('size');
    expect((await record)!.equals(entries[0]!.frame.subarray(56, 156))).toBe(true);
    expect(await log.readRecord(entries[0]!.position + 56, 100)).toBeNull();
  });
});
