import { describe, expect, test } from '@jest/globals';
import { type TopicRow } from '../../../state/tables/tables.js';
import {
  blockerKind,
  classifyHeads,
  lateAfterMs,
  stallLimits,
  type QueueHead,
} from './blockers.js';
import { RECENT_DEAD_LETTERS_MS, RecentDeadLetters } from './recent-dead-letters.js';
import { SAMPLE_INTERVAL_MS, SampleTable, SERIES_MAX } from './sample-table.js';
import { SharedResult } from './shared-result.js';

const { NONE, FAILING, HELD, ORDERED } = blockerKind;
const LONG_MS = 60_000;

/** By default, client `a` has held the message for long, and the queue has not moved. */
function head(changes: Partial<Omit<QueueHead, 'message'> & QueueHead['message']>): QueueHead {
  const place = { topic: 't', queueId: 0, queueOffset: 0, behind: 0, messageId: '', keys: [] };
  const times = { openMs: LONG_MS, heldMs: LONG_MS, visibleAtMs: 0 };
  return {
    message: { ...place, ...times, clientId: 'a', attempt: 1, retrying: false, ...changes },
    openCount: 1,
    stalledMs: LONG_MS,
    isOrdered: false,
    isOvertaken: false,
    askedLeftMs: null,
    ...changes,
  };
}

const fresh = { openMs: 5, heldMs: 5 };
const moving = { stalledMs: 5 };

test.each<[string, QueueHead[], number[]]>([
  ['a message that is held for long', [head({})], [HELD]],
  ['a new message in a queue that was idle', [head(fresh)], [NONE]],
  ['a slow consumer that prefetched', [head({}), head(moving)], [NONE, NONE]],
  ['another member that works', [head({}), head({ ...moving, clientId: 'b' })], [HELD, NONE]],
  ['one blocked thread', [head({}), head({ ...moving, ...fresh })], [HELD, NONE]],
  [
    'one blocked thread of a slow consumer',
    [head({ isOvertaken: true }), head(moving)],
    [HELD, NONE],
  ],
  [
    'a slow pull consumer',
    [head({ attempt: 0 }), head({ attempt: 0, openCount: 500, ...moving, ...fresh })],
    [NONE, NONE],
  ],
  ['a first retry', [head({ ...fresh, retrying: true })], [NONE]],
  ['a message that keeps failing', [head({ heldMs: 5, attempt: 3 })], [FAILING]],
  ['an ordered message that is held', [head({ isOrdered: true })], [ORDERED]],
  [
    'an ordered message that failed once',
    [head({ isOrdered: true, ...fresh, retrying: true })],
    [NONE],
  ],
  [
    'an ordered message that keeps failing',
    [head({ isOrdered: true, heldMs: 5, retrying: true })],
    [ORDERED],
  ],
  ['a message within its invisible duration', [head({ askedLeftMs: 1 })], [NONE]],
  [
    'a message whose invisible duration was extended',
    [head({ askedLeftMs: 1, retrying: true })],
    [NONE],
  ],
  ['a message long after its invisible duration', [head({ askedLeftMs: -20_000 })], [HELD]],
  ['an ordered batch that recovers', [head({ isOrdered: true, attempt: 2, ...moving })], [NONE]],
])('classifyHeads: %s', (_, heads, kinds) => {
  expect(classifyHeads(heads, stallLimits({ heldMs: 5, isKnown: true }, 0))).toEqual(kinds);
});

test('a message whose invisible duration has ended is neither failing nor late before it is held', () => {
  const limits = stallLimits({ heldMs: 5, isKnown: true }, 0);
  for (let heldMs = 0; heldMs <= 30_000; heldMs += 1_000) {
    const askedLeftMs = 10_000 - heldMs;
    const heads = [head({ heldMs, openMs: heldMs, askedLeftMs, retrying: askedLeftMs <= 0 })];
    const isLate = heldMs >= lateAfterMs(heads, limits);
    expect([heldMs, classifyHeads(heads, limits), isLate]).toEqual(
      heldMs < 25_000 ? [heldMs, [NONE], false] : [heldMs, [HELD], true],
    );
  }
});

test.each([
  ['a fast group', { heldMs: 5, isKnown: true }, 0, 15_000],
  ['a slow group', { heldMs: 40_000, isKnown: true }, 0, 80_000],
  ['a group that has finished nothing yet', { heldMs: 0, isKnown: false }, 0, 120_000],
  ['the limit of an operator', { heldMs: 40_000, isKnown: true }, 3_000, 3_000],
])('how long a message may be held: %s', (_, longestHold, fixedMs, heldMs) => {
  expect(stallLimits(longestHold, fixedMs).heldMs).toBe(heldMs);
});

describe('SharedResult', () => {
  function shared(compute = (run: number): Promise<number> => Promise.resolve(run)) {
    const clock = { nowMs: 0, monotonicMs: (): number => clock.nowMs };
    let runs = 0;
    const state = { version: 'a' };
    return {
      clock,
      state,
      result: new SharedResult(
        clock,
        () => state.version,
        () => compute(++runs),
      ),
    };
  }

  test('is computed again when it is older than the caller accepts', async () => {
    const { clock, result } = shared();
    expect(await result.get(1_000)).toBe(1);
    clock.nowMs = 999;
    expect(await result.get(1_000)).toBe(1);
    expect(await result.get(0)).toBe(2);
    clock.nowMs += 35_000;
    expect(await result.get(3_600_000)).toBe(3);
  });

  test('is computed again when its version changes', async () => {
    const { state, result } = shared();
    expect(await result.get(1_000)).toBe(1);
    state.version = 'b';
    expect([await result.get(1_000), await result.get(1_000)]).toEqual([2, 2]);
  });

  test('callers that arrive during a computation share the next one', async () => {
    let others: Promise<number>[] = [];
    const { result } = shared((run) => {
      if (run === 1) others = [result.get(0), result.get(0), result.get(0)];
      return Promise.resolve(run);
    });
    expect(await result.get(0)).toBe(1);
    expect(await Promise.all(others)).toEqual([2, 2, 2]);
  });

  test('a failure is not kept', async () => {
    const { result } = shared((run) =>
      run === 1 ? Promise.reject(new Error('read failed')) : Promise.resolve(run),
    );
    await expect(result.get(1_000)).rejects.toThrow('read failed');
    expect(await result.get(1_000)).toBe(2);
  });
});

test('dead letters are recent for 10 minutes, and an unchanged result reads nothing', async () => {
  let reads = 0;
  const recent = new RecentDeadLetters(async (_, offset) => (reads++, offset * 1_000));
  const topic = { config: { name: 'letters' } } as TopicRow;
  for (const [endOffset, fromMs, start] of [
    [100, 0, 5],
    [100, 41_500, 42],
    [100, 150_000, 100],
    [200, 150_000, 150],
  ] as const) {
    const find = () => recent.startOf(topic, 5, endOffset, fromMs + RECENT_DEAD_LETTERS_MS);
    expect(await find()).toBe(start);
    reads = 0;
    expect([await find(), reads]).toEqual([start, 0]);
  }
});

describe('SampleTable', () => {
  const sample = (turn: number, subjects: string[], complete = true) => ({
    timeMs: turn * SAMPLE_INTERVAL_MS,
    rows: subjects.map((subject) => ({ subject, inRate: 1, outRate: 2, lag: turn })),
    complete,
  });
  const lags = (table: SampleTable, subject: string, turn: number): number[] =>
    table.read(subject, turn * SAMPLE_INTERVAL_MS).map(({ lag }) => lag);

  test('keeps one hour, and distinguishes an idle subject from an unknown one', () => {
    const table = new SampleTable();
    for (let turn = 1; turn <= 200; turn++) table.add(sample(turn, ['a']));
    expect(lags(table, 'a', 200)).toEqual(Array.from({ length: 120 }, (_, i) => 81 + i));
    table.add(sample(201, []));
    table.add(sample(202, [], false));
    expect(lags(table, 'a', 319)).toEqual([199, 200, 0]);
  });

  test('a series that is dropped at the limit is unknown, not zero', () => {
    const table = new SampleTable();
    for (const turn of [1, 2, 3])
      table.add(
        sample(turn, ['cluster', ...Array.from({ length: 400 }, (_, i) => `${turn} ${i}`)]),
      );
    expect(table.seriesCount).toBe(SERIES_MAX);
    expect(lags(table, 'cluster', 3)).toEqual([1, 2, 3]);
    expect(lags(table, '1 0', 3)).toEqual([0, 0]);
  });
});
