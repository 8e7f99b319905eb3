import { expect, test } from '@jest/globals';
import { DeadBuffers } from './dead-buffers.js';

const MIB = 1024 * 1024;

test.each([
  [16, [30, 46]],
  [64, []],
])('with a step of %d MiB, it collects at %j MiB of buffers', (stepMib, expected) => {
  let buffersMib = 0;
  const collectedAtMib: number[] = [];
  const heap = {
    statistics: () => ({
      usedBytes: 0,
      totalBytes: 0,
      limitBytes: 0,
      buffersBytes: buffersMib * MIB,
    }),
    collect: () => void collectedAtMib.push(buffersMib),
  };
  const buffers = new DeadBuffers(heap, stepMib * MIB);
  for (buffersMib of [20, 14, 29, 30, 31, 45, 46, 10, 25]) buffers.check();
  expect(collectedAtMib).toEqual(expected);
});
