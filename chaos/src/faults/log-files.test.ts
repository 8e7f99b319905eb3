import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { commonEntries, placeOf, separateRanges } from './log-files.js';

const ENTRY_BYTES = 100;
const root = mkdtempSync(join(tmpdir(), 'raftmq-log-files-'));
afterAll(() => rmSync(root, { recursive: true }));

/** Writes a log whose segments start at these entries, and which ends before the last number. */
function logOf(name: string, bounds: readonly number[]): string {
  const directory = join(root, name);
  mkdirSync(directory);
  for (const [i, first] of bounds.slice(0, -1).entries()) {
    const entries = Array.from({ length: bounds[i + 1]! - first }, (_, n) => {
      const entry = Buffer.alloc(ENTRY_BYTES, first + n);
      entry.write('RMQE');
      entry.writeUInt32BE(ENTRY_BYTES, 8);
      return entry;
    });
    const path = join(directory, String(first * ENTRY_BYTES).padStart(20, '0'));
    writeFileSync(path, Buffer.concat([Buffer.alloc(12_288), ...entries]));
  }
  return directory;
}

test('the places for damage are in entries that all replicas have, and share no entry', () => {
  const logs = [logOf('a', [0, 10, 20, 30, 40, 60]), logOf('b', [5, 33, 55]), logOf('c', [0, 58])];
  const seen = new Set<number>();
  for (let seed = 0; seed < 100; seed++) {
    const random = createPrng(seed);
    const numbers = separateRanges(commonEntries(logs, random), 3, random).flatMap((range, i) => {
      const { path, from, end } = placeOf(logs[i]!, range)!;
      const bytes = readFileSync(path).subarray(from, end);
      expect([bytes.toString('latin1', 0, 4), bytes[4]]).toEqual(['RMQE', range.from / 100]);
      expect(bytes.length).toBe(end - from);
      return Array.from({ length: (range.end - range.from) / 100 }, (_, n) => bytes[4]! + n);
    });
    expect(new Set(numbers).size).toBe(numbers.length);
    for (const number of numbers) seen.add(number);
  }
  expect([Math.min(...seen), Math.max(...seen)]).toEqual([5, 54]);
});
