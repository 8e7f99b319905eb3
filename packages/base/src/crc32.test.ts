import { randomBytes } from 'node:crypto';
import { crc32 as zlibCrc32 } from 'node:zlib';
import { expect, jest, test } from '@jest/globals';
import type * as Module from './crc32.js';

test.each(['with', 'without'])(
  'crc32 is the IEEE one %s the library, at any size and seed',
  (how) => {
    jest.resetModules();
    const warning = jest.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
    if (how === 'without')
      jest.doMock('@node-rs/crc32', () => {
        throw new Error('not installed');
      });
    const { crc32, crc32OfRange } = jest.requireActual<typeof Module>('./crc32.js');
    expect(crc32(Buffer.from('123456789'))).toBe(0xcbf43926);
    expect(crc32(Buffer.from('Hello')) & 0x7fffffff).toBe(2010220930);
    const bytes = randomBytes(70_000);
    for (const sizeBytes of [0, 1, 7, 8, 9, 511, 512, 513, 69_997])
      for (const seed of [0, 1, 0xffff_fffe]) {
        const part = bytes.subarray(3, 3 + sizeBytes);
        expect(crc32(part, seed)).toBe(zlibCrc32(part, seed));
        expect(crc32OfRange(bytes, 3, 3 + sizeBytes, seed)).toBe(zlibCrc32(part, seed));
      }
    expect(warning.mock.calls).toEqual(
      how === 'with'
        ? []
        : [[expect.stringContaining('optional dependencies'), { detail: 'not installed' }]],
    );
    warning.mockRestore();
  },
);
