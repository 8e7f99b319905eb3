import { expect, test } from '@jest/globals';
import { type ReplicaRetention } from '@raftmq/broker-store';
import { GroupRetention } from './group-retention.js';

const OWN = { nodeId: 0, retentionMs: 5, retentionBytes: 100, diskRetention: 'all' };
const HIGHER = { nodeId: 2, retentionMs: 9, retentionBytes: 0, diskRetention: 'consumed' };

function setUp() {
  const world = {
    nowMs: 0,
    isLeader: true,
    clusterWide: '',
    peers: [0, 1, 2].map((nodeId) => ({ nodeId })),
    /** The lists in the responses. Each begins with its sender. */
    lists: [] as ReplicaRetention[][],
    saved: [] as ReplicaRetention[] | null,
  };
  const askOthers = async () =>
    world.lists.map((replicas) => ({ nodeId: replicas[0]!.nodeId, response: { replicas } }));
  const own = OWN as never;
  const retention = new GroupRetention({
    live: { current: own, started: own, isClusterWide: (name) => name === world.clusterWide },
    members: world,
    peers: () => ({ askOthers }) as never,
    file: { load: async () => world.saved, save: async (all) => void (world.saved = [...all]) },
    isLeader: () => world.isLeader,
    clock: { monotonicMs: () => world.nowMs },
  });
  const nextDay = async (...lists: ReplicaRetention[][]): Promise<unknown[]> => {
    world.nowMs += 86_400_000;
    world.lists = lists;
    await retention.refresh();
    return [...Object.values(retention.limits), retention.diskRetention];
  };
  return { world, nextDay };
}

test('a replica that is down counts until it is removed, or the cluster has one value', async () => {
  const { world, nextDay } = setUp();
  await nextDay([HIGHER]);
  expect(await nextDay()).toEqual([9, 0, 'consumed']);
  world.clusterWide = 'retentionMs';
  expect(await nextDay()).toEqual([5, 0, 'consumed']);
  world.peers.pop();
  expect([await nextDay(), world.saved]).toEqual([[5, 100, 'all'], []]);
});

test('a third replica supplies limits that are unknown, but replaces none', async () => {
  const { nextDay } = setUp();
  const third = [{ ...OWN, nodeId: 1 }, HIGHER];
  expect(await nextDay(third)).toEqual([9, 0, 'consumed']);
  expect(await nextDay([{ ...OWN, nodeId: 2 }], third)).toEqual([5, 100, 'all']);
});

test.each([
  ['a new follower', { isLeader: false }],
  ['a leader with a damaged file', { saved: null }],
])('%s deletes no unconsumed message before the others have responded', async (_, state) => {
  const { world, nextDay } = setUp();
  Object.assign(world, state);
  expect(await nextDay()).toEqual([Infinity, 0, 'consumed']);
  expect(await nextDay([{ ...OWN, nodeId: 1 }], [HIGHER])).toEqual([9, 0, 'consumed']);
});
