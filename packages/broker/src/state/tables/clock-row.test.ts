import { expect, test } from '@jest/globals';
import { ClockRow } from './clock-row.js';

/** As format version 11 stores a step back by 8 hours at entry 7, and a step forward at entry 300. */
const STORED = '010280b8f38cbd3180d095ffbc310780d7bc8dbd3180849f92bd31ac02';

test('the stored row keeps its bytes and its meaning', () => {
  const row = new ClockRow();
  row.decode(Buffer.from(STORED, 'hex'));
  expect(row.key).toBe('shared/clock');
  expect(row.corrections.list).toEqual([
    { groupMs: 1_700_028_800_000, wallMs: 1_700_000_000_000, index: 7 },
    { groupMs: 1_700_030_000_000, wallMs: 1_700_040_000_000, index: 300 },
  ]);
  expect(row.encode().toString('hex')).toBe(STORED);
});
