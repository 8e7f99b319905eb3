import { expect, jest, test } from '@jest/globals';
import { Slicer, systemClock } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { NAMESRV_SERVICE } from '@raftmq/protocol';
import { loadService, MethodMemory } from '@raftmq/rpc';
import { readRegistration } from './registration-reader.js';

const { request } = loadService(NAMESRV_SERVICE).get('Register')!;
const topics = Array.from({ length: 600 }, (_, i) => ({ name: String(i).padEnd(50, 't') }));
const LARGE = request.encode({
  cluster: 'c',
  leaderId: -1,
  topics,
  changedTopics: ['a'],
  zone: 'z',
});

function read(bytes: Buffer) {
  const stream = { closed: false, pause: jest.fn(), resume: jest.fn(), fail: jest.fn() };
  const take = jest.fn();
  const memory = new MethodMemory(LARGE.length);
  const slicer = new Slicer({ ...systemClock, monotonicMs: () => 0 });
  readRegistration({ table: { topicCount: 0 }, slicer, memory }, stream, bytes, take);
  return { stream, take, done: () => waitFor(() => memory.usedBytes === 0) };
}

test('a small registration is applied at once', () => {
  expect(read(request.encode({ changedTopics: ['a'] })).take).toHaveBeenCalled();
});

test('a large registration is decoded in parts while its stream is paused', async () => {
  const { stream, take, done } = read(LARGE);
  expect([stream.pause, stream.resume, take].map(({ mock }) => mock.calls.length)).toEqual([
    1, 0, 0,
  ]);
  await done();
  expect(take.mock.calls).toMatchObject([
    [{ ...request.decode(LARGE), topicsByName: { size: 600 } }],
  ]);
  expect(stream.resume).toHaveBeenCalled();
});

test('a registration has no effect if it is malformed, or its stream has closed', async () => {
  const closed = read(LARGE);
  const malformed = read(LARGE.subarray(0, -1));
  closed.stream.closed = true;
  for (const { take, done } of [closed, malformed]) {
    await done();
    expect(take).not.toHaveBeenCalled();
  }
  expect(malformed.stream.fail.mock.calls).toMatchObject([[{ status: 'INVALID_ARGUMENT' }]]);
});
