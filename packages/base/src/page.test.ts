import { expect, test } from '@jest/globals';
import { Arena, concatBytes, Page, pagePool } from './page.js';

const KIB = 1024;
const memoryOf = (page: Page): ArrayBufferLike => page.allocate(1).buffer;

test('the memory of a page is reused after its release, and by one page only', () => {
  const first = new Page(40 * KIB);
  const memory = memoryOf(first);
  expect(first.sizeBytes).toBe(64 * KIB);
  expect(memoryOf(new Page(40 * KIB)) === memory).toBe(false);
  first.release();
  expect(memoryOf(new Page(64 * KIB)) === memory).toBe(true);
  first.release();
  expect(memoryOf(new Page(64 * KIB)) === memory).toBe(false);
  expect(() => first.allocate(1)).toThrow('a released page is not used');
});

test('the pool keeps only its most recently released memory', () => {
  const pages = Array.from({ length: 20 }, () => new Page(KIB * KIB));
  const memories = pages.map(memoryOf);
  for (const page of pages) page.release();
  const reused = pages.map(() => memories.indexOf(memoryOf(new Page(KIB * KIB))));
  const keptCount = pagePool.idleBytesMax / (KIB * KIB);
  expect(reused).toEqual(pages.map((_, i) => (i < keptCount ? 19 - i : -1)));
});

test('allocations do not overlap, even beyond the size of the page', () => {
  const page = new Page(8 * KIB);
  const parts = [1, 2, 3].map((byte) => concatBytes([Buffer.alloc(3 * KIB, byte)], page));
  expect(parts.map((part) => new Set(part))).toEqual([new Set([1]), new Set([2]), new Set([3])]);
  expect(page.join(parts)).toBeNull();
});

test('joining views leaves out the bytes between them', () => {
  const page = new Page(8 * KIB);
  const [a, b, , c] = ['a', 'bb', 'secret', 'c'].map((text) =>
    concatBytes([Buffer.from(text)], page),
  );
  expect(page.join([a!, b!, c!, a!])!.map(String)).toEqual(['abb', 'c', 'a']);
});

test('an arena gives out separate memory, and the same memory after a reset', () => {
  const arena = new Arena();
  const fill = (): Buffer[] =>
    Array.from({ length: 40 }, (_, i) => arena.allocate(i === 7 ? 2000 * KIB : 70 * KIB).fill(i));
  const first = fill();
  expect(first.filter((bytes, i) => bytes[0] !== i || bytes.at(-1) !== i)).toEqual([]);
  arena.reset();
  const unshared = fill().flatMap(({ buffer }, i) => (buffer === first[i]!.buffer ? [] : [i]));
  expect(unshared).toEqual([7]);
});
