import { describe, expect, test } from '@jest/globals';
import {
  readInt32,
  readInt64,
  readUInt16,
  readUInt32,
  varintSizeBytes,
  writeInt16,
  writeInt64,
  writeVarint,
} from './bytes.js';
import { createPrng } from './prng.js';

describe.each([
  ['readInt32BE', readInt32, 4],
  ['readUInt32BE', readUInt32, 4],
  ['readUInt16BE', readUInt16, 2],
] as const)('as a replacement for %s', (method, read, sizeBytes) => {
  const buffer = Buffer.from('aa00017f80ffffffff80000000feaa', 'hex').subarray(1, -1);

  test('reads the same numbers', () => {
    for (let at = 0; at + sizeBytes <= buffer.length; at++)
      expect(read(buffer, at)).toBe(buffer[method](at));
  });

  test('throws outside the buffer', () => {
    for (const at of [-1, buffer.length - sizeBytes + 1, buffer.length, 0.5, NaN])
      expect(() => read(buffer, at)).toThrow('offset');
  });
});

test('16 bits are written big-endian, and only inside the buffer', () => {
  const buffer = Buffer.alloc(4);
  expect(writeInt16(buffer, -2, writeInt16(buffer, 0x1_8001, 0))).toBe(4);
  expect(buffer.toString('hex')).toBe('8001fffe');
  expect(() => writeInt16(buffer, 1, 3)).toThrow('do not fit');
});

describe('64-bit integers', () => {
  const values = [
    0,
    1,
    -1,
    255,
    2 ** 31,
    2 ** 32 - 1,
    2 ** 32,
    -(2 ** 32) - 1,
    2 ** 53 - 1,
    -(2 ** 53) + 1,
  ];
  test.each(values)('%d round-trips in the layout of writeBigInt64BE', (value) => {
    const buffer = Buffer.alloc(8);
    expect(writeInt64(buffer, value, 0)).toBe(8);
    expect(buffer.readBigInt64BE(0)).toBe(BigInt(value));
    expect(readInt64(buffer, 0)).toBe(value);
  });

  test.each([2n ** 53n, -(2n ** 53n), 2n ** 63n - 1n])(
    '%d is refused: a double cannot hold it',
    (value) => {
      const buffer = Buffer.alloc(8);
      buffer.writeBigInt64BE(value);
      expect(() => readInt64(buffer, 0)).toThrow('2^53');
    },
  );
});

test('a varint has a byte for every seven bits, on both sides of each power of two', () => {
  const buffer = Buffer.alloc(8);
  for (let bits = 1; bits <= 53; bits++) {
    for (const value of [2 ** (bits - 1), 2 ** bits - 1]) {
      const end = writeVarint(buffer, value, 0);
      expect([end, varintSizeBytes(value)]).toEqual([Math.ceil(bits / 7), end]);
      const digits = [...buffer.subarray(0, end)].map((byte, i) => (byte & 0x7f) * 128 ** i);
      expect(digits.reduce((sum, digit) => sum + digit)).toBe(value);
    }
  }
});

test('varints match the protobuf encoding', () => {
  const cases: [number, string][] = [
    [0, '00'],
    [127, '7f'],
    [128, '8001'],
    [300, 'ac02'],
    [2 ** 32, '8080808010'],
    [2 ** 53 - 1, 'ffffffffffffff0f'],
  ];
  for (const [value, hex] of cases) {
    const buffer = Buffer.alloc(10);
    const end = writeVarint(buffer, value, 0);
    expect(buffer.subarray(0, end).toString('hex')).toBe(hex);
    expect(varintSizeBytes(value)).toBe(end);
  }
});

describe('createPrng', () => {
  test('the same seed gives the same numbers, and another seed gives different ones', () => {
    const draw = (seed: number): number[] => {
      const random = createPrng(seed);
      return Array.from({ length: 20 }, () => random.next());
    };
    expect(draw(7)).toEqual(draw(7));
    expect(draw(7)).not.toEqual(draw(8));
    expect(draw(7)).not.toEqual(draw(7 + 2 ** 32));
  });

  test('a fork is independent of later draws of its parent', () => {
    const a = createPrng(1);
    const b = createPrng(1);
    b.next();
    expect(a.fork('net').next()).toBe(b.fork('net').next());
    expect(a.fork('net').next()).not.toBe(a.fork('disk').next());
  });

  test('integers cover their range evenly', () => {
    const random = createPrng(3);
    const counts = [0, 0, 0, 0, 0];
    for (let i = 0; i < 5000; i++) counts[random.integer(2, 6) - 2]!++;
    for (const count of counts) expect(Math.abs(count - 1000)).toBeLessThan(150);
  });
});
