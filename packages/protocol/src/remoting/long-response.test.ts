import { expect, test } from '@jest/globals';
import { Slicer } from '@raftmq/base';
import { joinedText, longResponse } from './long-response.js';

/** Each number costs 0.25 ms, and only the odd ones are listed. */
function setUp() {
  const turns = [0];
  const visits: string[] = [];
  const slicer = new Slicer({
    monotonicMs: () => visits.length / 4,
    setTimer(_, fire) {
      turns.push(0);
      setImmediate(fire);
      return () => undefined;
    },
  });
  const list = async (name: string, length: number, afterPause = (): void => undefined) => {
    const odd = (i: number): string | null => {
      visits.push(name);
      turns[turns.length - 1]!++;
      return i % 2 === 1 ? String(i) : null;
    };
    const { body } = await longResponse(
      slicer,
      joinedText('[', Array(length).keys(), odd, ']'),
      afterPause,
    );
    return JSON.parse(Buffer.concat(body as Buffer[]).toString()) as number[];
  };
  return { slicer, turns, visits, list };
}

test('a short response needs no pause', async () => {
  const { turns, list } = setUp();
  expect([await list('a', 10), turns]).toEqual([[1, 3, 5, 7, 9], [10]]);
});

test('long responses share each slice, and are written sequentially', async () => {
  const { turns, visits, list } = setUp();
  const lists = await Promise.all([list('a', 200), list('b', 200)]);
  expect(lists.map(({ length }) => length)).toEqual([100, 100]);
  expect(Math.max(...turns.slice(2))).toBe(4);
  expect(visits.join('')).toMatch(/^a{64}b{64}a+b+$/);
});

test('a response fails instead of being cut short', async () => {
  const { slicer, list } = setUp();
  const gone = (): never => {
    throw new Error('gone');
  };
  await expect(list('a', 200, gone)).rejects.toThrow('gone');
  const tooLong = joinedText('', Array(17).keys(), () => 'x'.repeat(1024 * 1024), '');
  await expect(longResponse(slicer, tooLong, gone)).rejects.toThrow('16777216 bytes');
});
