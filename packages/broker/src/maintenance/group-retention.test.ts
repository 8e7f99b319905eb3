import { expect, test } from '@jest/globals';
import { GroupRetention, type RetentionLimits } from './group-retention.js';

function setUp() {
  const world = {
    nowMs: 0,
    isLeader: true,
    isShort: false,
    others: [{ retentionMs: 9, retentionBytes: 0 }] as RetentionLimits[],
    settings: { retentionMs: 5, retentionBytes: 100, absentReplicaMs: 60_000 },
  };
  const askOthers = async () => world.others.map((response, nodeId) => ({ nodeId, response }));
  const retention = new GroupRetention({
    settings: world.settings,
    peers: () => ({ askOthers }) as never,
    isLeader: () => world.isLeader,
    space: world,
    clock: { monotonicMs: () => world.nowMs },
  });
  const limits = async (): Promise<number[]> => {
    world.nowMs += 5_000;
    return Object.values(await retention.limits());
  };
  return { world, limits };
}

test.each<[string, (world: ReturnType<typeof setUp>['world']) => unknown]>([
  ['absentReplicaMs has passed', (world) => (world.nowMs += 60_000)],
  ['the disk fills', (world) => (world.isShort = true)],
  ['the setting changes', (world) => (world.settings.retentionMs = 4)],
])('the higher limits of a replica that is down apply until %s', async (_, change) => {
  const { world, limits } = setUp();
  expect(await limits()).toEqual([9, 0]);
  world.others = [];
  expect(await limits()).toEqual([9, 0]);
  change(world);
  expect(await limits()).toEqual([world.settings.retentionMs, 100]);
});

test('a follower deletes no unconsumed message before another replica has responded', async () => {
  const { world, limits } = setUp();
  Object.assign(world, { isLeader: false, others: [] });
  expect(await limits()).toEqual([Infinity, 0]);
  world.others = [{ retentionMs: 1, retentionBytes: 200 }];
  expect(await limits()).toEqual([5, 200]);
});
