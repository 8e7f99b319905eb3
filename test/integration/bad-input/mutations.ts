import { type Prng } from '@raftmq/base';
import { ODD_NUMBERS, ODD_TEXTS } from './corpus.js';

/** `value` with one thing in it odd or missing, in all ways; each with what was done to it. */
export function variants(value: unknown): (readonly [change: string, value: unknown])[] {
  if (typeof value === 'string') return ODD_TEXTS.map((odd) => [`=${odd.slice(0, 12)}`, odd]);
  if (typeof value === 'number') return ODD_NUMBERS.map((odd) => [`=${odd}`, odd]);
  if (typeof value === 'boolean') return [[`=${!value}`, !value]];
  if (value === null) return [];
  if (Buffer.isBuffer(value))
    return [0, 3].map((size) => [` of ${size} bytes`, Buffer.alloc(size)]);
  if (Array.isArray(value)) {
    if (value.length === 0) return [];
    const ofFirst = variants(value[0]).map(
      ([change, odd]) => [change, odd === undefined ? [] : [odd]] as const,
    );
    return [[' 300 times', Array(300).fill(value[0])], ...ofFirst];
  }
  const ofFields = Object.entries(value as object).flatMap(([name, field]) =>
    variants(field).map(
      ([change, odd]) => [`.${name}${change}`, { ...(value as object), [name]: odd }] as const,
    ),
  );
  return [[' missing', undefined], ...ofFields];
}

/** Cut short, with a bit flipped, with four bytes at their highest, or with a small piece again and again. */
export function damaged(bytes: Buffer, random: Prng): Buffer {
  const copy = Buffer.from(bytes);
  const at = random.integer(0, Math.max(0, bytes.length - 1));
  switch (random.integer(0, 3)) {
    case 0:
      return copy.subarray(0, at);
    case 1:
      copy[at]! ^= 1 << random.integer(0, 7);
      return copy;
    case 2:
      return copy.fill(0xff, at, Math.min(copy.length, at + 4));
    default:
      return Buffer.concat([
        copy.subarray(0, at),
        ...Array<Buffer>(500).fill(copy.subarray(at, at + 9)),
      ]);
  }
}

const RANGE_BYTES = 40;

/** What is left of a file that is struck at `at`; null = it is gone. They may change `bytes`. */
export const FILE_DAMAGES = {
  flipped: (bytes, at) => bytes.fill(bytes[at]! ^ (1 << (at % 7)), at, at + 1),
  zeroed: (bytes, at) => bytes.fill(0, at, Math.min(bytes.length, at + RANGE_BYTES)),
  doubled: (bytes, at) => Buffer.concat([bytes.subarray(0, at + RANGE_BYTES), bytes.subarray(at)]),
  swapped: (bytes, at) =>
    Buffer.concat([bytes.subarray(0, at >> 1), bytes.subarray(at), bytes.subarray(at >> 1, at)]),
  truncated: (bytes, at) => bytes.subarray(0, at),
  deleted: () => null,
} satisfies Record<string, (bytes: Buffer, at: number) => Buffer | null>;
