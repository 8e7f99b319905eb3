import { expect, test } from '@jest/globals';
import { MqError, silentLogger } from '@raftmq/base';
import { DiskForecast } from './disk-forecast.js';
import { GroupDisks } from './group-disks.js';

test('a forecast needs sustained growth, and reaches further the longer it has measured', () => {
  const forecast = new DiskForecast();
  const grow = (fromS: number, throughS: number, sizeAt: (s: number) => number): void => {
    for (let s = fromS; s <= throughS; s += 5) forecast.add(s * 1_000, sizeAt(s));
  };
  grow(0, 5, (s) => s * 1_000);
  expect(forecast.reachesInMs(100_000)).toBeNull();
  grow(10, 10, (s) => s * 1_000);
  expect([forecast.reachesInMs(100_000), forecast.reachesInMs(8e7)]).toEqual([90_000, null]);
  grow(15, 1_000, (s) => s * 1_000);
  expect([forecast.reachesInMs(8e7), forecast.reachesInMs(9e7)]).toEqual([7.9e7, null]);
  grow(1_005, 1_060, () => 1e6);
  expect(forecast.reachesInMs(2e6)).toBeNull();
});

test('full followers stop sends if the log filled them, or if they are a majority', () => {
  let nowMs = 0;
  const sent: boolean[] = [];
  const disk = { refusal: null as MqError | null, totalBytes: 100, freeBytes: 9, usedPercent: 91 };
  const disks = new GroupDisks({
    nodeId: 0,
    disk,
    storeBytes: () => 0,
    settings: { retentionDiskPercent: 70, diskRefusePercent: 90 },
    logger: silentLogger,
    members: { voters: [0, 1, 2], serves: (id) => id < 3 },
    send: ({ isFull }) => void sent.push(isFull),
    clock: { monotonicMs: () => nowMs },
  });
  const after = (nodeId: number, isFull: boolean, isLog: boolean): readonly number[] => {
    disks.take({ nodeId, isFull, isLog, space: null });
    return disks.fullReplicas;
  };
  disks.blame([], ['b']);
  expect([after(3, true, true), after(1, true, false)]).toEqual([[], []]);
  expect([after(2, true, false), after(2, false, false)]).toEqual([[1, 2], []]);
  expect([after(1, true, true), disks.refusal?.code]).toEqual([[1], 'DISK_FULL']);
  expect(disks.refusal?.message).toContain('leader of b');
  nowMs = 5_001;
  disks.checked();
  expect([disks.refusal, sent]).toEqual([null, []]);

  for (const refusal of [...Array<MqError>(3).fill(new MqError('DISK_FULL', '')), null, null]) {
    disk.refusal = refusal;
    nowMs += 600;
    disks.checked();
  }
  expect(sent).toEqual([true, true, false]);
});

test.each([
  [true, false, []],
  [true, true, [1]],
  [false, false, [1]],
])(
  'if one copy is allowed (%s) and the log filled the follower (%s), %j stop sends',
  (isAllowed, isLog, ids) => {
    const disks = new GroupDisks({
      nodeId: 0,
      disk: { refusal: null, totalBytes: 100, freeBytes: 90, usedPercent: 10 },
      storeBytes: () => 0,
      settings: { retentionDiskPercent: 70, diskRefusePercent: 90 },
      logger: silentLogger,
      members: { voters: [0, 1], serves: () => true },
      allowsOneCopy: () => isAllowed,
      send: () => undefined,
      clock: { monotonicMs: () => 0 },
    });
    disks.take({ nodeId: 1, isFull: true, isLog, space: null });
    expect(disks.fullReplicas).toEqual(ids);
  },
);
