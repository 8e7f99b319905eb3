import { describe, expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { SlowDiskResignation } from './resignation.js';
import { Group, TestProposal, type Member } from './testing/group.js';

/** Proposes one entry after the other, and lets the held disks finish every `syncMs`. */
async function write(group: Group, slow: readonly Member[], syncMs: number, lengthMs: number) {
  for (const { log } of slow) log.disk.open = false;
  for (const endMs = group.nowMs + lengthMs; group.nowMs < endMs;) {
    group.leader().driver.propose(new TestProposal());
    await group.pass(syncMs);
    for (const { log } of slow) log.disk.finish();
    await group.settle();
  }
}

describe('elections (R38)', () => {
  test('only the newest waiting term is saved', async () => {
    const group = new Group(3);
    await group.startAndElect();
    const [slow, ...fast] = group.members.filter((member) => member !== group.leader());
    fast.push(group.leader());
    slow!.votes.open = false;
    const savesBefore = slow!.driver.probe.hardStateSaves;
    for (let i = 0; i < 6; i++) {
      void group.leader().driver.transferLeadership(fast[i % 2]!.driver.status().id);
      await group.pass(100);
    }
    slow!.votes.open = true;
    slow!.votes.finish();
    await group.pass(500);
    expect(slow!.driver.probe.hardStateSaves - savesBefore).toBe(2);
    expect(slow!.driver.status().durableIndex).toBe(group.leader().driver.status().lastIndex);
  });

  test("a new leader stays while its followers' first syncs take longer than the lease", async () => {
    const group = new Group(3);
    for (const { log } of group.members) log.disk.open = false;
    await group.start();
    await group.pass(5_000);
    for (const { log } of group.members) log.disk.finish();
    await group.settle();
    expect(group.leader().driver.role.term).toBe(1);
  });
});

describe('a slow leader (R28)', () => {
  test('transfers leadership if its disk hangs', async () => {
    const group = new Group(3);
    const old = await group.startAndElect();
    old.log.disk.open = old.votes.open = false;
    const first = new TestProposal();
    const second = new TestProposal();
    old.driver.propose(first);
    await group.pass(1_900);
    old.driver.propose(second);
    expect(group.leader()).toBe(old);
    await group.pass(200);
    expect(group.leader()).not.toBe(old);
    expect([first.outcome, second.outcome]).toEqual(['committed', 'not-leader']);
    expect(old.driver.probe.slowDiskTransfers).toBe(1);
  });

  test('transfers leadership if its disk is far slower, and is then known as slow', async () => {
    const group = new Group(3);
    const old = await group.startAndElect();
    await write(group, [old], 300, 6_000);
    const { peers, term } = group.leader().driver.status();
    expect(term).toBe(2);
    expect(peers.filter(({ isSlow }) => isSlow)).toMatchObject([{ id: old.driver.status().id }]);
    await write(group, [old], 20, 100);
    expect(group.leader().driver.status().peers).toMatchObject([
      { isSlow: false },
      { isSlow: false },
    ]);
  });

  test('stays if its slow syncs are not consecutive', async () => {
    const group = new Group(3);
    const leader = await group.startAndElect();
    for (let i = 0; i < 4; i++) {
      await write(group, [leader], 1_500, 1);
      await write(group, [leader], 10, 1);
    }
    expect(leader.driver.probe.slowDiskTransfers).toBe(0);
  });

  test.each([
    ['it is the only replica', 1, 1],
    ['every commit needs it', 2, 1],
    ['a majority of the disks is as slow', 3, 2],
    ['all disks are as slow', 3, 3],
  ])('stays if %s', async (_, size, slowCount) => {
    const group = new Group(size);
    const leader = await group.startAndElect();
    const others = group.members.filter((member) => member !== leader);
    await write(group, [leader, ...others].slice(0, slowCount), 3_000, 9_000);
    expect([leader.driver.role.writable, leader.driver.probe.slowDiskTransfers]).toEqual([true, 0]);
  });

  test('does not blame its disk while it lacks CPU time', () => {
    let lacksCpu = true;
    const resignation = new SlowDiskResignation(1_000, {
      logger: silentLogger,
      lacksCpu: () => lacksCpu,
    });
    expect(resignation.isDue(60_000, 60_000)).toBe(false);
    lacksCpu = false;
    expect(resignation.isDue(2_000, 61_000)).toBe(true);
  });

  test('needs twice the lag for each further attempt, until ten minutes pass without one', () => {
    const resignation = new SlowDiskResignation(1_000, { logger: silentLogger });
    const attemptsMs: number[] = [];
    for (let nowMs = 0; nowMs <= 50_000; nowMs += 500)
      if (resignation.isDue(nowMs, nowMs)) attemptsMs.push(nowMs);
    expect(attemptsMs).toEqual([2_000, 6_000, 14_000, 30_000, 46_000]);
    expect(resignation.isDue(2_000, 645_000)).toBe(false);
    expect(resignation.isDue(2_000, 646_000)).toBe(true);
  });
});
