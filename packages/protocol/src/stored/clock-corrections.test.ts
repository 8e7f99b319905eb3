import { expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { ClockCorrections } from './clock-corrections.js';

test('a step back shows later times earlier, and limits the times that were in the future', () => {
  const corrections = ClockCorrections.NONE.with({ groupMs: 900, wallMs: 100, index: 1 });
  const shown = [0, 50, 500, 900, 950].map((ms) => corrections.toWallMs(ms));
  expect(shown).toEqual([0, 50, 100, 100, 150]);
  expect(corrections.offsetMs).toBe(-800);
});

test('a step forward leaves earlier times as they were', () => {
  const corrections = ClockCorrections.NONE.with({ groupMs: 100, wallMs: 900, index: 1 });
  expect([99, 100, 150].map((ms) => corrections.toWallMs(ms))).toEqual([99, 900, 950]);
});

test('a time that was stored before a step back does not move into the future', () => {
  const corrections = ClockCorrections.NONE.with({ groupMs: 900, wallMs: 100, index: 7 });
  expect([6, 8].map((index) => corrections.earliestGroupMs(850, index))).toEqual([850, 1_650]);
});

test('after any corrections, shown times never decrease, and a search finds exactly those in its range', () => {
  const random = createPrng(1);
  for (let run = 0; run < 100; run++) {
    let corrections = ClockCorrections.NONE;
    for (let groupMs = 0; (groupMs += random.integer(1, 40)) < 100;)
      corrections = corrections.with({ groupMs, wallMs: random.integer(1, 100), index: groupMs });
    const shown = Array.from({ length: 300 }, (_, ms) => corrections.toWallMs(ms));
    expect(shown).toEqual([...shown].sort((a, b) => a - b));
    const times = Array.from({ length: 150 }, (_, ms) => ms);
    expect(times.map((ms) => [corrections.toGroupMs(ms), corrections.throughGroupMs(ms)])).toEqual(
      times.map((ms) => [
        shown.findIndex((one) => one >= ms),
        shown.findLastIndex((one) => one <= ms),
      ]),
    );
  }
});
