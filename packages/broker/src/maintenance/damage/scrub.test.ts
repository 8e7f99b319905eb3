import { describe, expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { type ScrubProgress } from '@raftmq/broker-store';
import { ManualClock } from '../../testing/single-node.js';
import { Scrub, SLICE_BYTES, type ScrubTarget } from './scrub.js';
import { verifyLog } from './scrub-targets.js';

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;
const MIB = 1024 * 1024;

/** A replica with two targets, of these numbers of slices. It keeps its progress across `start`. */
function replicaOf(slices: number, otherSlices = 1) {
  const clock = new ManualClock();
  const settings = { scrubIntervalMs: DAY_MS, maxScrubBytesPerSecond: MIB };
  const replica = {
    clock,
    settings,
    reads: [] as string[],
    /** By slice, how many of its reads fail. */
    failures: {} as Record<string, number>,
    saved: 'null',
    async start(): Promise<Scrub> {
      const file = {
        load: async () => JSON.parse(replica.saved) as ScrubProgress | null,
        save: async (progress: ScrubProgress) => void (replica.saved = JSON.stringify(progress)),
      };
      const targets = [targetOf('a', slices), targetOf('b', otherSlices)];
      const scrub = await Scrub.open({ targets, file, settings, clock, logger: silentLogger });
      scrub.reschedule();
      return scrub;
    },
  };
  const targetOf = (name: string, count: number): ScrubTarget => ({
    name,
    isRemote: name === 'b',
    skip: (cursor) => (cursor === '1' && name === 'b' ? '2' : null),
    sizeBytes: () => count * SLICE_BYTES,
    async verify(cursor) {
      const slice = Number(cursor);
      replica.reads.push(name + slice);
      if (replica.failures[name + slice]!-- > 0) throw new Error('unreadable');
      const next = slice + 1 < count ? String(slice + 1) : null;
      return { next, sizeBytes: SLICE_BYTES, damaged: 0 };
    },
  });
  return replica;
}

describe('a background pass', () => {
  test('starts a minute after the replica, is spread over the interval, and repeats', async () => {
    const replica = replicaOf(23);
    const scrub = await replica.start();
    await replica.clock.advance(MINUTE_MS - 1);
    expect([replica.reads, replica.saved]).toEqual([[], 'null']);
    await replica.clock.advance(12 * HOUR_MS);
    expect(replica.reads).toHaveLength(12);
    await replica.clock.advance(12 * HOUR_MS);
    expect(replica.reads.slice(22)).toEqual(['a22', 'b0']);
    expect(scrub.passes.last).toMatchObject({ verifiedBytes: 24 * SLICE_BYTES, damage: {} });
    expect(scrub.ageMs).toBe(HOUR_MS - 1);
    await replica.clock.advance(1);
    expect(replica.reads.slice(24)).toEqual(['a0']);
  });

  test('keeps the rate limit, however much data there is', async () => {
    const replica = replicaOf(1e6);
    await replica.start();
    await replica.clock.advance(MINUTE_MS + 10_000 - 1);
    expect(replica.reads.length * SLICE_BYTES).toBe(10 * MIB);
  });

  test('continues after a restart, and after a crash', async () => {
    const replica = replicaOf(23);
    const first = await replica.start();
    await replica.clock.advance(3 * HOUR_MS);
    await first.close();
    expect(replica.clock.timerCount).toBe(0);
    const second = await replica.start();
    await replica.clock.advance(2 * HOUR_MS);
    const { saved } = replica;
    await second.close();
    replica.saved = saved;
    await replica.start();
    await replica.clock.advance(HOUR_MS);
    expect(replica.reads).toEqual(['a0', 'a1', 'a2', 'a3', 'a4', 'a5']);
  });

  test('does not run with a rate of 0, until the setting changes', async () => {
    const replica = replicaOf(1);
    replica.settings.maxScrubBytesPerSecond = 0;
    const scrub = await replica.start();
    await replica.clock.advance(9 * DAY_MS);
    expect([replica.reads, scrub.isOverdue]).toEqual([[], false]);
    replica.settings.maxScrubBytesPerSecond = MIB;
    scrub.reschedule();
    await replica.clock.advance(1_000);
    expect([replica.reads, scrub.isOverdue]).toEqual([['a0', 'b0'], false]);
  });

  test('is not suspended by progress that was saved under a wrong clock', async () => {
    const replica = replicaOf(1);
    replica.clock.wallOffsetMs = 400 * DAY_MS;
    const first = await replica.start();
    await replica.clock.advance(DAY_MS);
    await first.close();
    replica.clock.wallOffsetMs = 0;
    await replica.start();
    await replica.clock.advance(DAY_MS);
    expect(replica.reads).toEqual(['a0', 'b0', 'a0', 'b0']);
  });
});

describe('a requested pass', () => {
  test('starts from the beginning, keeps its rate, and survives a restart', async () => {
    const replica = replicaOf(8);
    const first = await replica.start();
    await replica.clock.advance(MINUTE_MS);
    await first.request(4 * SLICE_BYTES);
    await replica.clock.advance(1_000);
    expect(replica.reads).toEqual(['a0', 'a0', 'a1', 'a2', 'a3']);
    await first.close();
    const second = await replica.start();
    await second.request(100 * SLICE_BYTES);
    await replica.clock.advance(50);
    expect(replica.reads.slice(5)).toEqual(['a4', 'a5', 'a6', 'a7', 'b0']);
    expect(second.passes).toMatchObject({ current: null, last: { isIncomplete: false } });
  });

  test('reads a failed slice again, and then counts it as repaired', async () => {
    const replica = replicaOf(3);
    replica.failures = { a1: 2 };
    const scrub = await replica.start();
    await scrub.request(64 * MIB);
    await replica.clock.advance(10_000);
    expect(replica.reads).toEqual(['a0', 'a1', 'a1', 'a1', 'a2', 'b0']);
    expect(scrub.passes.last).toMatchObject({ damage: { a: 1 }, isIncomplete: false });
    expect(scrub.unrepaired().get('a')).toBe(0);
  });
});

test('an outage of a remote target makes the pass incomplete, and is no damage', async () => {
  const replica = replicaOf(1);
  replica.failures = { b0: Infinity };
  const scrub = await replica.start();
  await scrub.request(64 * MIB);
  await replica.clock.advance(10_000);
  const { damage, isIncomplete } = scrub.passes.last!;
  expect([damage, isIncomplete, scrub.unrepaired().get('b')]).toEqual([{}, true, 0]);
});

test('a large remote target is verified in parts, and does not delay the local ones', async () => {
  const replica = replicaOf(2, 5);
  Object.assign(replica.settings, { scrubIntervalMs: MINUTE_MS, maxScrubBytesPerSecond: 10_000 });
  const first = await replica.start();
  await replica.clock.advance(5 * MINUTE_MS);
  await first.close();
  const scrub = await replica.start();
  await replica.clock.advance(10 * MINUTE_MS);
  expect(replica.reads.slice(0, 14).join(' ')).toBe('a0 a1 b0 b1 a0 a1 b2 b3 a0 a1 b4 a0 a1 b0');
  replica.reads.length = 0;
  await scrub.request(64 * MIB);
  await replica.clock.advance(1_000);
  expect(replica.reads.join(' ')).toBe('a0 a1 b0 b1 b2 b3 b4');
});

test('an unreadable place of a remote target does not hide the places after it', async () => {
  const replica = replicaOf(1, 3);
  replica.failures = { b1: Infinity };
  const scrub = await replica.start();
  await scrub.request(64 * MIB);
  await replica.clock.advance(10_000);
  expect([replica.reads.at(-1), scrub.passes.last!.isIncomplete]).toEqual(['b2', true]);
});

describe('the scrub is overdue', () => {
  test('while a target stays unreadable; the other targets are still verified', async () => {
    const replica = replicaOf(2);
    replica.failures = { a0: Infinity };
    const scrub = await replica.start();
    await replica.clock.advance(3 * DAY_MS);
    expect(replica.reads.filter((slice) => slice === 'b0')).toHaveLength(3);
    expect([scrub.isOverdue, scrub.unrepaired().get('a')]).toEqual([false, 1]);
    await replica.clock.advance(HOUR_MS);
    expect(scrub.isOverdue).toBe(true);
    replica.failures = {};
    await replica.clock.advance(DAY_MS);
    expect([scrub.isOverdue, scrub.unrepaired().get('a')]).toEqual([false, 0]);
  });

  test('after a long downtime, until it has caught up at the full rate', async () => {
    const replica = replicaOf(23);
    const first = await replica.start();
    expect([first.ageMs, first.isOverdue]).toEqual([0, false]);
    await replica.clock.advance(HOUR_MS);
    await first.close();
    await replica.clock.advance(4 * DAY_MS);
    const second = await replica.start();
    expect(second.isOverdue).toBe(true);
    await replica.clock.advance(MINUTE_MS + 12_000);
    expect(second.isOverdue).toBe(false);
  });

  test('later if the rate limit makes a pass longer than the interval', async () => {
    const replica = replicaOf((5 * 86_400 * MIB) / SLICE_BYTES);
    const scrub = await replica.start();
    await replica.clock.advance(MINUTE_MS);
    await scrub.close();
    await replica.clock.advance(14 * DAY_MS);
    expect(scrub.isOverdue).toBe(false);
    await replica.clock.advance(2 * DAY_MS);
    expect(scrub.isOverdue).toBe(true);
  });
});

describe('the scrub of the log', () => {
  const ENTRY_BYTES = 10 * MIB;
  /** A log of 15 entries, which repairs damage by the next read. */
  function logOf(damagedEntry = -1) {
    const log = {
      firstPosition: 0,
      durablePosition: 15 * ENTRY_BYTES,
      damage: [] as Parameters<typeof verifyLog>[0]['damage'],
      entries: [] as number[],
      restoreFiles: () => Promise.resolve(0),
      async verify(position: number): Promise<number> {
        const entry = Math.floor(position / ENTRY_BYTES);
        const fromPosition = entry * ENTRY_BYTES;
        const endPosition = (entry + 1) * ENTRY_BYTES;
        const isDamaged = entry === damagedEntry && !log.entries.includes(entry);
        const range = { fromIndex: entry, throughIndex: entry, fromPosition, endPosition };
        log.damage = isDamaged ? [range] : [];
        log.entries.push(entry);
        return endPosition;
      },
    };
    return log;
  }

  async function pass(log: ReturnType<typeof logOf>, afterSlice = (): unknown => null) {
    const total = { sizeBytes: 0, damaged: 0 };
    for (let cursor: string | null = ''; cursor !== null; afterSlice()) {
      const slice = await verifyLog(log, cursor, SLICE_BYTES);
      total.sizeBytes += slice.sizeBytes;
      total.damaged += slice.damaged;
      cursor = slice.next;
    }
    return total;
  }

  test.each([3, 12])('verifies every entry, newest range first; entry %i is damaged', async (n) => {
    const log = logOf(n);
    expect(await pass(log)).toEqual({ sizeBytes: log.durablePosition, damaged: 1 });
    expect(log.entries).toEqual([12, 13, 14, 6, 7, 8, 9, 10, 11, 12, 0, 1, 2, 3, 4, 5, 6]);
  });

  test('ends where it meets retention, although the log keeps growing', async () => {
    const log = logOf();
    await pass(log, () => {
      log.firstPosition += ENTRY_BYTES;
      log.durablePosition += ENTRY_BYTES;
    });
    expect(log.entries).toEqual([12, 13, 14, 15, 16, 17, 18, 19, 8, 9, 10, 11, 12]);
  });
});
