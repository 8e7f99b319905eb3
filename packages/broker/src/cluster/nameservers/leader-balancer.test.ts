import { expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { type Member, type PeerStatus } from '@raftmq/raft';
import { ManualClock } from '../../testing/single-node.js';
import {
  betterLeader,
  LeaderBalancer,
  transferCandidates,
  type LeaderBalancerOptions,
} from './leader-balancer.js';

/** @param machines one per replica, as zone and number, such as `a1` */
const group = (leaderId: number, ...machines: string[]) => ({
  leaderId,
  replicas: machines.map((name, nodeId) => ({ nodeId, machineName: name, zone: name[0] ?? '' })),
});
const ALL = [0, 1, 2];

test('leaders spread evenly from every start, and then stay', () => {
  for (let start = 0; start < 3 ** 6; start++) {
    const groups = Array.from({ length: 6 }, (_, i) =>
      group(Math.floor(start / 3 ** i) % 3, 'a1', 'b1', 'c1'),
    );
    for (let round = 0; round < 3; round++)
      for (const own of groups) own.leaderId = betterLeader(groups, own, ALL) ?? own.leaderId;
    expect(groups.map(({ leaderId }) => leaderId).sort()).toEqual([0, 0, 1, 1, 2, 2]);
    expect(groups.filter((own) => betterLeader(groups, own, ALL) !== null)).toEqual([]);
  }
});

test('leaders on different machines of one zone spread over the zones', () => {
  const groups = [group(0, 'a1', 'a3', 'b1'), group(0, 'a2', 'b2', 'c2')];
  expect(betterLeader(groups, groups[0]!, ALL)).toBe(2);
});

test('a leader never joins a busier machine for the sake of a zone', () => {
  const groups = [group(0, 'a1', 'b1'), group(0, 'a2'), group(0, 'a3'), group(0, 'b1')];
  expect(betterLeader(groups, groups[0]!, ALL)).toBeNull();
});

test('nothing moves to a lagging or unlocated replica', () => {
  const groups = [group(0, 'a1', 'b1', ''), group(0, 'a1'), group(0, 'a1')];
  expect(betterLeader(groups, groups[0]!, ALL)).toBe(1);
  expect(betterLeader(groups, groups[0]!, [2])).toBeNull();
});

test('a broker group without a leader counts on no machine, and the others still spread', () => {
  const groups = [group(0, 'a1', 'b1'), group(0, 'a1'), group(-1, 'a1', 'b1')];
  expect(betterLeader(groups, groups[0]!, ALL)).toBe(1);
  groups[1]!.leaderId = -1;
  expect(betterLeader(groups, groups[0]!, ALL)).toBeNull();
});

test.each<[string, Partial<PeerStatus>, number[], number[]]>([
  ['is current', {}, [1, 2], [1, 2]],
  ['has a slow disk', { isSlow: true }, [1, 2], [1]],
  ['is down', { recovery: 'lost-disk' }, [1], [1]],
  ['is being rebuilt', { recovery: 'lost-disk' }, [1, 2], []],
  ['is installing a snapshot', { state: 'needs-install' }, [1, 2], []],
  ['is catching up', { matchIndex: 5 }, [1, 2], []],
])('the candidates for a transfer while replica 2 %s', (_, change, peersConnected, expected) => {
  const current = { state: 'replicate', recovery: 'none', matchIndex: 100, contactMs: 0 };
  const status = {
    writable: true,
    peers: [
      { id: 1, ...current },
      { id: 2, ...current, ...change },
    ] as PeerStatus[],
    members: ALL.map((id) => ({ id, voter: true }) as Member),
    peersConnected,
    commitIndex: 100,
  };
  expect(transferCandidates(status, 10)).toEqual(expected);
});

test.each<[(string | null)[], number | null, number[]]>([
  [['', ''], null, [1]],
  [['damaged', ''], null, [2]],
  [['rebuilding', null], null, []],
  [['', ''], 2, [2]],
  [['', ''], 0, []],
  [['', 'damaged'], 2, []],
])(
  'with followers whose storage is %j and the holder %j, leadership moves to %j',
  async (conditions, holderId, expected) => {
    const clock = new ManualClock();
    const targets: number[] = [];
    const own = { cluster: 'c', brokerGroup: 'a' };
    const current = { state: 'replicate', recovery: 'none', matchIndex: 100, contactMs: 0 };
    const balancer = new LeaderBalancer({
      settings: { ...own, nodeId: 0, leaderBalanceIntervalMs: 1_000, maxReadyLagEntries: 10 },
      driver: {
        status: () => ({
          writable: targets.length === 0,
          peers: [1, 2].map((id) => ({ id, ...current })),
          members: ALL.map((id) => ({ id, voter: true })),
          peersConnected: [1, 2],
          commitIndex: 100,
        }),
        transferLeadership: (target: number) => Promise.resolve(void targets.push(target)),
      },
      cluster: () =>
        Promise.resolve([
          { ...own, ...group(0, 'a1', 'b1', 'c1') },
          { ...own, brokerGroup: 'b', ...group(0, 'a1') },
        ]),
      statusOf: (id: number) =>
        Promise.resolve(
          conditions[id - 1] === null ? null : { storageCondition: conditions[id - 1] },
        ),
      holderId: () => holderId,
      clock,
      logger: silentLogger,
    } as unknown as LeaderBalancerOptions);
    balancer.task.start();
    await clock.advance(5_000);
    balancer.task.stop();
    expect(targets).toEqual(expected);
  },
);
