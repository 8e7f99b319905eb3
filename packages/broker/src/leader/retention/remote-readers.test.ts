import { systemClock } from '@raftmq/base';
import { expect, test } from '@jest/globals';
import { RemoteReaders } from './remote-readers.js';

test('the pull positions of a failed leader count until two minutes after the election', async () => {
  const positions = [{ group: 'g', topic: 'T', queueId: 0, offset: 1 }];
  let role: object = { role: 'follower', term: 1, leaderId: 0 };
  let nowMs = 0;
  const readers = new RemoteReaders({
    tables: { metadata: { brokerGroup: 'a' } } as never,
    metadata: { brokerGroups: () => [] },
    cursors: { uncommitted: () => [] },
    askLeader: async (nodeId) => (nodeId === null ? null : { term: 1, positions }),
    askReaders: async () => null,
    role: () => role as never,
    clock: { ...systemClock, monotonicMs: () => nowMs },
  });
  const after = async (ms: number): Promise<unknown[]> => {
    nowMs += ms;
    await readers.refresh(false);
    return [...readers.positions()];
  };
  expect(await after(0)).toEqual(positions);
  role = { role: 'follower', term: 1, leaderId: null };
  expect(await after(3_600_000)).toEqual(positions);
  role = { role: 'leader', term: 2, leaderId: 1 };
  expect(await after(119_000)).toEqual(positions);
  expect(await after(2_000)).toEqual([]);
});
