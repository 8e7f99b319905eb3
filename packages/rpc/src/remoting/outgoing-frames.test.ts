import { expect, test } from '@jest/globals';
import { Page } from '@raftmq/base';
import { OutgoingFrames } from './outgoing-frames.js';

const KIB = 1024;

/** Collects a frame whose body is in a page of 256 KiB, between two frames without a body. */
function collect(bodyOf: (page: Page) => Buffer[]) {
  const page = new Page(256 * KIB);
  const body = bodyOf(page);
  const bytes = Buffer.concat(body);
  const frames = new OutgoingFrames();
  frames.add(Buffer.from('a'), { code: 0 }, 0);
  frames.add(Buffer.from('b'), { code: 0, body, page }, bytes.length);
  frames.add(Buffer.from('c'), { code: 0 }, 0);
  frames.endChunk();
  expect(Buffer.concat(frames.chunks).toString()).toBe(`ab${bytes.toString()}c`);
  const isCopied = !frames.chunks.some(({ buffer }) => buffer === body[0]!.buffer);
  return { chunks: frames.chunks.length, isCopied, isReleased: page.sizeBytes === 0 };
}

test('adjacent records are written from their page as one chunk', () => {
  const body = (page: Page) => Array.from({ length: 200 }, () => page.allocate(KIB).fill('x'));
  expect(collect(body)).toEqual({ chunks: 3, isCopied: false, isReleased: false });
});

test.each([
  ['fills little of its page', (page: Page) => [page.allocate(20 * KIB).fill('x')]],
  [
    'is partly outside of its page',
    (page: Page) => [page.allocate(200 * KIB).fill('x'), Buffer.alloc(100 * KIB, 'y')],
  ],
])('a body that %s is copied, and does not hold the page', (_, body) => {
  expect(collect(body)).toEqual({ chunks: 1, isCopied: true, isReleased: true });
});
