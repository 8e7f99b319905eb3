import { expect, jest, test } from '@jest/globals';
import { defaultsOf } from '@raftmq/base';
import { checkMemoryLimit, memoryBudget, withinMemoryBudget } from './memory-budget.js';
import { brokerSettings } from './settings.js';

const MIB = 1024 * 1024;
const limited = (mib: number, more = {}) => ({
  ...defaultsOf(brokerSettings),
  memoryLimitBytes: mib * MIB,
  ...more,
});

test('from 1 GiB on, every setting keeps its default', () => {
  for (const mib of [1024, 65_536]) expect(withinMemoryBudget(limited(mib))).toEqual(limited(mib));
  expect(memoryBudget(limited(65_536))).toEqual({
    ...memoryBudget(limited(1024)),
    limitBytes: 65_536 * MIB,
  });
});

test('with less, the defaults and buffers shrink, and a value of the operator does not', () => {
  expect(withinMemoryBudget(limited(512))).toMatchObject({
    cacheBytes: 4 * MIB,
    maxSendDedupEntries: 512 * 1024,
    maxLoadedTimerBytes: 16 * MIB,
  });
  expect(withinMemoryBudget(limited(512, { cacheBytes: 9 * MIB })).cacheBytes).toBe(9 * MIB);
  expect(memoryBudget(limited(1024, { groups: 2 }))).toMatchObject({
    limitBytes: 512 * MIB,
    archiveBufferBytes: 8 * MIB,
  });
});

test('each broker group needs 512 MiB', () => {
  checkMemoryLimit(limited(512));
  expect(() => checkMemoryLimit(limited(511))).toThrow(
    'is 511 MiB, and a broker needs at least 512 MiB',
  );
  expect(() => checkMemoryLimit(limited(1023, { groups: 2 }))).toThrow('need at least 1024 MiB');
});

test('the limit is that of the container, where there is one', () => {
  const constrained = jest.spyOn(process, 'constrainedMemory');
  const limitBytes = (mib: number): number => memoryBudget(limited(mib)).limitBytes;
  try {
    constrained.mockReturnValue(128 * MIB);
    expect([limitBytes(0), limitBytes(300)]).toEqual([128 * MIB, 300 * MIB]);
    expect(() => checkMemoryLimit(limited(0))).toThrow('the container or machine is 128 MiB');
    for (const none of [0, 2 ** 64]) {
      constrained.mockReturnValue(none);
      expect(limitBytes(0)).toBeGreaterThan(512 * MIB);
      expect(limitBytes(0)).toBeLessThan(2 ** 50);
    }
  } finally {
    constrained.mockRestore();
  }
});
