import { expect, test } from '@jest/globals';
import { Applier } from './applier.js';

const entries = [1, 2, 3, 4].map((index) => ({ index, position: 0, frame: Buffer.alloc(64) }));

function applierWith(entryMs: number) {
  const applied: unknown[] = [];
  const applier = new Applier({
    log: { firstIndex: 1, read: (from: number, to: number) => entries.slice(from - 1, to) },
    stateMachine: { appliedIndex: 0, apply: (entry: unknown) => applied.push(entry), applied() {} },
    waiting: { isEmpty: true },
    probe: {},
    clock: { monotonicMs: () => entryMs * applied.length },
    applySliceBytes: 4_096,
    applySliceMs: 5,
  } as never);
  return { applier, applied };
}

test('slow entries of one read are applied in several slices, in order', () => {
  const { applier, applied } = applierWith(10);
  expect([applier.run(4), applied.length]).toEqual([false, 2]);
  expect([applier.run(4), applied]).toEqual([false, entries]);
  expect(applier.run(4)).toBe(true);
});

test('entries that are committed one by one share a slice', () => {
  const { applier } = applierWith(2);
  expect(entries.map(({ index }) => applier.run(index))).toEqual([true, true, false, true]);
});
