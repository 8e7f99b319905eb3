import { expect, test } from '@jest/globals';
import { type RaftGroupStatus } from '@raftmq/client';
import { lostFailover } from './lost-failover.js';

const REPLICAS: Record<string, object> = {
  up: { up: true },
  down: { up: false },
  hidden: { up: false, connected: true },
  learner: { up: true, learner: true },
  slave: { up: true, pairRole: 'slave' },
};

/** @param members the state of each member, by node ID. The last one may be that of a witness. */
function statusOf(members: string): RaftGroupStatus {
  const all = members.split(' ');
  const state = /^witness-(.+)/.exec(all.at(-1)!)?.[1];
  return {
    group: 'broker-a',
    replicas: all.flatMap((kind, id) => (kind in REPLICAS ? { id, ...REPLICAS[kind] } : [])),
    ...(state !== undefined && { witness: { id: all.length - 1, state } }),
  } as unknown as RaftGroupStatus;
}

test.each([
  ['up up witness-active', [2], '0, 1'],
  ['up up witness-connected', [2], '0, 1'],
  ['up up up', [0], '1, 2'],
  ['up hidden hidden', [2], '0, 1'],
  ['up up up learner', [2], '0, 1'],
  ['up up up up', [3, 2], '0, 1'],
  ['up up up up down', [0, 4], '1, 2, 3'],
])('of "%s", removing %j leaves %s without a spare member', (members, ids, left) => {
  expect(lostFailover(statusOf(members), ids)).toEqual([
    expect.stringContaining(`any one of the members ${left} fails`),
  ]);
});

test.each([
  ['up up witness-down', [2]],
  ['up up witness-active', [1]],
  ['up up down', [2]],
  ['up up up up', [3]],
  ['up up up up up', [0, 1]],
  ['up up up up down', [4, 0]],
  ['up up up learner', [3]],
  ['up up up', [7]],
  ['up up', [1]],
  ['up slave', [1]],
])('of "%s", removing %j loses no failover', (members, ids) => {
  expect(lostFailover(statusOf(members), ids)).toEqual([]);
});
