import { beforeEach, describe, expect, test } from '@jest/globals';
import { raftCoreConfig } from './config.js';
import { LeaderState } from './leader-state.js';
import { type Member } from './membership.js';

let leader: LeaderState;
const members = (...ids: number[]): Member[] => ids.map((id) => ({ id, voter: true, address: '' }));

beforeEach(() => {
  leader = new LeaderState(members(1, 2, 3), 1, 11, 5000, 70, raftCoreConfig());
});

test('starts with a probe after the last entry for each peer, and a full lease', () => {
  expect(leader.progress.map((peer) => peer.id)).toEqual([2, 3]);
  for (const peer of leader.progress) {
    expect(peer).toMatchObject({ state: 'probe', nextIndex: 11, matchIndex: 0, contactMs: 70 });
  }
  expect(leader.progressOf(3)).toBe(leader.progress[1]);
  expect(leader.progressOf(9)).toBeUndefined();
  expect(leader.heartbeatDueMs).toBe(270);
});

describe('uncommitted bytes', () => {
  test('grow with what is appended, and shrink with what is committed', () => {
    expect(leader.uncommittedBytes).toBe(0);
    leader.appended(5056);
    leader.appended(6000);
    leader.appended(6100);
    expect(leader.uncommittedBytes).toBe(1100);
    leader.committed(12);
    expect(leader.uncommittedBytes).toBe(100);
    leader.committed(13);
    expect(leader.uncommittedBytes).toBe(0);
  });

  test('entries of older terms do not count, and what was never appended is not committed', () => {
    leader.committed(9);
    expect(leader.uncommittedBytes).toBe(0);
    expect(() => leader.committed(11)).toThrow('only appended entries');
  });
});
