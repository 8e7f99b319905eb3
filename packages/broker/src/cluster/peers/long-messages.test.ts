import { afterEach, expect, jest, test } from '@jest/globals';
import { assert, systemClock } from '@raftmq/base';
import { loadService } from '@raftmq/rpc';
import { decodeLong, peerMethods } from './long-messages.js';
import { PEER_SERVICE } from './peer-calls.js';

const { response: codec } = loadService(PEER_SERVICE).get('ListPullPositions')!;

function responseOf(length: number) {
  const positions = Array.from({ length }, (_, queueId) => ({
    group: 'g',
    topic: 'T',
    queueId,
    offset: 2 ** 40,
  }));
  return { positions, term: 7 };
}

afterEach(() => void jest.restoreAllMocks());

test.each([
  [0, 0],
  [3, 0],
  [5_000, 2],
])('%i items survive encoding and decoding, of which %i yield', async (length, yielding) => {
  let nowMs = 0;
  jest.spyOn(systemClock, 'monotonicMs').mockImplementation(() => (nowMs += 0.1));
  const response = responseOf(length);
  const [method] = peerMethods(systemClock, PEER_SERVICE, {
    ListPullPositions: { unary: () => response },
  });
  assert(method?.kind === 'unary', 'the method is unary');
  let turns = 0;
  setImmediate(() => turns++);
  const bytes = await method.handler(Buffer.alloc(0), {} as never);
  const turnsOfEncoding = turns;
  setImmediate(() => turns++);
  const decoded = await decodeLong(systemClock, codec, bytes);
  expect([turnsOfEncoding, turns]).toEqual([yielding / 2, yielding]);
  expect([decoded, codec.decode(bytes)]).toEqual([response, response]);
});

test('a truncated message is refused', async () => {
  await expect(
    decodeLong(systemClock, codec, codec.encode(responseOf(500)).subarray(0, -1)),
  ).rejects.toThrow();
});
