import { type Prng } from '@raftmq/base';
import { type Range } from './log-files.js';

const SECTOR_SIZES_BYTES = [512, 4096];

export type Corruption = 'flip' | 'zero';

/**
 * Flips a bit, or zeroes the part of a sector that is inside `range`. At least one byte changes, and
 * none outside `range`.
 * @returns the bytes that were overwritten, and a description
 */
export function corrupt(
  bytes: Buffer,
  range: Range,
  random: Prng,
  how: Corruption = random.pick(['flip', 'zero'] as const),
): Range & { readonly text: string } {
  const at = random.integer(range.from, range.end - 1);
  const sectorBytes = random.pick(SECTOR_SIZES_BYTES);
  const sector = at - (at % sectorBytes);
  const from = Math.max(range.from, sector);
  const end = Math.min(range.end, sector + sectorBytes);
  if (how === 'zero' && bytes.subarray(from, end).some((byte) => byte !== 0)) {
    bytes.fill(0, from, end);
    return { from, end, text: `${end - from} zeros at ${from}` };
  }
  bytes[at]! ^= 1 << random.integer(0, 7);
  return { from: at, end: at + 1, text: `a bit at ${at}` };
}
