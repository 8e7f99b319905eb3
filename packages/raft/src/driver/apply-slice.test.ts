import { expect, test } from '@jest/globals';
import { Applier } from './applier.js';

test('slow entries of one read are applied in several slices, in order', () => {
  const entries = [1, 2, 3, 4].map((index) => ({ index, position: 0, frame: Buffer.alloc(64) }));
  const applied: unknown[] = [];
  const applier = new Applier({
    log: { firstIndex: 1, read: (from: number) => entries.slice(from - 1) },
    stateMachine: { appliedIndex: 0, apply: (entry: unknown) => applied.push(entry), applied() {} },
    waiting: { isEmpty: true },
    probe: {},
    clock: { monotonicMs: () => 10 * applied.length },
    applySliceBytes: 4_096,
    applySliceMs: 5,
  } as never);
  expect([applier.run(4), applied.length]).toEqual([false, 2]);
  expect([applier.run(4), applied]).toEqual([true, entries]);
});
