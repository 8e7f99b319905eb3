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
  expect(withinMemoryBudget(limited(256))).toMatchObject({
    cacheBytes: 2 * MIB,
    maxSendDedupEntries: 256 * 1024,
    maxLoadedTimerBytes: 16 * MIB,
  });
  expect(withinMemoryBudget(limited(256, { cacheBytes: 9 * MIB })).cacheBytes).toBe(9 * MIB);
  expect(memoryBudget(limited(1024, { groups: 4 }))).toMatchObject({
    limitBytes: 256 * MIB,
    archiveBufferBytes: 2 * MIB,
  });
});

test('each broker group needs 256 MiB', () => {
  checkMemoryLimit(limited(256));
  expect(() => checkMemoryLimit(limited(255))).toThrow(
    'is 255 MiB, and a broker needs at least 256 MiB',
  );
  expect(() => checkMemoryLimit(limited(511, { groups: 2 }))).toThrow('need at least 512 MiB');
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
