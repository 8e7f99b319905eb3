import { expect, test } from '@jest/globals';
import { type Member, type PeerStatus } from '@raftmq/raft';
import { currentFollowers } from './current-followers.js';

test('a follower is current if it is connected, responds, replicates and is within the lag', () => {
  const changes: Partial<PeerStatus>[] = [
    {},
    { matchIndex: 90, contactMs: 4_001 },
    { matchIndex: 89 },
    { contactMs: 4_000 },
    { state: 'needs-install' },
    { recovery: 'lost-disk' },
    {},
  ];
  const current = { state: 'replicate', recovery: 'none', matchIndex: 100, contactMs: 5_000 };
  const status = {
    peers: changes.map((change, id) => ({ id, ...current, ...change }) as PeerStatus),
    members: changes.map((_, id) => ({ id }) as Member),
    peersConnected: [0, 1, 2, 3, 4, 5],
    commitIndex: 100,
  };
  expect(currentFollowers(status, 10)).toEqual([{ id: 0 }, { id: 1 }]);
});
