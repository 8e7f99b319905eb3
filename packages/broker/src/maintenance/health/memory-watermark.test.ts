import { beforeEach, expect, jest, test } from '@jest/globals';
import { silentLogger, unreclaimableBytes } from '@raftmq/base';
import { MemoryWatermark } from './memory-watermark.js';
import { ManualClock } from '../../testing/single-node.js';

const MIB = 1024 * 1024;
let clock: ManualClock;
let residentMib: number;
let heapMib: number;
let buffersMib: number;
let garbageMib: number;
let collections: number;
let lines: string[];
let memory: MemoryWatermark;

beforeEach(() => {
  clock = new ManualClock();
  [residentMib, heapMib, buffersMib, garbageMib, collections, lines] = [100, 20, 10, 0, 0, []];
  const record = (fields: object, line: string): void =>
    void lines.push(`${line} ${JSON.stringify(fields)}`);
  memory = new MemoryWatermark({
    limitBytes: 512 * MIB,
    residentBytes: () => (residentMib + garbageMib) * MIB,
    heap: {
      statistics: () => ({
        usedBytes: heapMib * MIB,
        totalBytes: heapMib * MIB,
        limitBytes: 256 * MIB,
        buffersBytes: (buffersMib + garbageMib) * MIB,
      }),
      collect: () => {
        collections++;
        garbageMib = 0;
      },
    },
    clock,
    logger: { ...silentLogger, warn: record, info: record },
  });
  memory.task.start();
});

test('in-flight sends may use an eighth of the memory', () => {
  memory.enter(60 * MIB);
  expect(() => memory.enter(5 * MIB)).toThrow(/512 MiB of memory/);
  memory.enter(4 * MIB);
  memory.leave(60 * MIB);
  memory.enter(5 * MIB);
  expect([memory.refused, memory.requestBytes]).toEqual([1, 9 * MIB]);
});

test('a process over its memory limit refuses sends until memory is free, and logs that once', async () => {
  [residentMib, buffersMib] = [420, 300];
  await clock.advance(200);
  for (let i = 0; i < 5; i++)
    expect(() => memory.enter(1)).toThrow(expect.objectContaining({ code: 'TOO_MANY_REQUESTS' }));
  residentMib = 390;
  await clock.advance(2_000);
  expect(() => memory.enter(1)).toThrow();
  residentMib = 380;
  await clock.advance(200);
  memory.enter(1);
  await clock.advance(20_000);
  expect(lines).toEqual([
    'memory is low; rejecting sends {"limitMib":512,"usedMib":420,"requestsMib":0}',
    'memory recovered; accepting sends again {"refused":6}',
  ]);
});

test('garbage is collected before anything is refused, and not all the time', async () => {
  garbageMib = 400;
  await clock.advance(200);
  memory.enter(1);
  expect(collections).toBe(1);
  [residentMib, buffersMib] = [500, 400];
  await clock.advance(10_000);
  expect(collections).toBeLessThanOrEqual(11);
});

test('memory cached by the allocator causes no refusal, but a nearly full heap does', async () => {
  residentMib = 500;
  await clock.advance(5_000);
  memory.enter(1);
  [residentMib, heapMib] = [300, 210];
  await clock.advance(200);
  expect(() => memory.enter(1)).toThrow();
});

test('mapped program files do not count as used memory', () => {
  const usedBytes = unreclaimableBytes();
  expect(usedBytes).toBeGreaterThan(10 * MIB);
  if (process.platform === 'linux') expect(usedBytes).toBeLessThan(process.memoryUsage.rss());
});

test('checks rarely when idle, and checks again before the first send', async () => {
  await clock.advance(1_000);
  const timers = jest.spyOn(clock, 'setTimer');
  await clock.advance(10_000);
  expect(timers).toHaveBeenCalledTimes(5);
  [residentMib, buffersMib] = [450, 300];
  expect(() => memory.enter(1)).toThrow(/512 MiB of memory/);
  [residentMib, buffersMib] = [100, 10];
  await clock.advance(100);
  memory.enter(1);
});

test("one user's sends leave memory for others, but a single send may exceed its share", () => {
  memory.enter(300, 'a');
  memory.enter(60 * MIB - 300, 'a');
  expect(() => memory.enter(MIB, 'a')).toThrow('share exceeded');
  memory.enter(MIB, 'b');
  memory.enter(3 * MIB);
  memory.leave(60 * MIB, 'a');
  expect(memory.userShares.heldBy('a')).toBe(0);
});
