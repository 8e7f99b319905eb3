import { expect, test } from '@jest/globals';
import { type adminProto } from '@raftmq/rpc';
import { summarize } from './replica-view.js';

const GROUP = { cluster: 'c', name: 'broker-a', term: 1, leaderId: 0, replicas: [] };

function statusOf(fields: Partial<adminProto.RaftStatusResponse>): adminProto.RaftStatusResponse {
  const lists = { voters: [0], replicas: [], recovering: [] };
  return { term: 1, leaderId: 0, recovery: 'none', ...lists, ...fields } as never;
}

test.each([
  [[{ nodeId: 1, recovery: 'lost-disk' }], 'lost-disk'],
  [[], undefined],
])('a replica is recovering until the leader knows that it is not: %j', (recovering, shown) => {
  const responses = new Map([
    [0, statusOf({ recovering })],
    [1, statusOf({})],
  ]);
  const { replicas } = summarize(GROUP, [0, 1], responses);
  expect(replicas.map(({ recovery }) => recovery)).toEqual([undefined, shown]);
});
