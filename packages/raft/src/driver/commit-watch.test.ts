import { expect, test } from '@jest/globals';
import { Group, TestProposal, type Member } from './testing/group.js';

const stalledSeconds = (members: readonly Member[]): number[] =>
  members.map(({ driver }) => Math.floor(driver.commitStalledMs / 1_000));

async function write(group: Group, leader: Member, lengthMs: number): Promise<void> {
  for (const endMs = group.nowMs + lengthMs; group.nowMs < endMs; await group.pass(100))
    leader.driver.propose(new TestProposal());
}

test('an idle group does not stall, and neither does its next proposal', async () => {
  const group = new Group(3);
  const leader = await group.startAndElect();
  await group.pass(10_000);
  for (const { log } of group.members) log.disk.open = false;
  await write(group, leader, 200);
  expect(stalledSeconds(group.members)).toEqual([0, 0, 0]);
});

test('a follower whose own disk hangs knows that the group commits', async () => {
  const group = new Group(3);
  const leader = await group.startAndElect();
  group.members.find((member) => member !== leader)!.log.disk.open = false;
  await write(group, leader, 5_000);
  expect(stalledSeconds(group.members)).toEqual([0, 0, 0]);
});

test.each([1, 3])('%i replicas whose disks hang stall until they commit again', async (size) => {
  const group = new Group(size, { proposalTimeoutMs: 1_000 });
  const leader = await group.startAndElect();
  for (const { log } of group.members) log.disk.open = false;
  leader.driver.propose(new TestProposal());
  await group.pass(3_900);
  expect(stalledSeconds(group.members)).toEqual(Array(size).fill(3));

  for (const { log } of group.members) {
    log.disk.open = true;
    log.disk.finish();
  }
  await group.pass(5_000);
  expect(stalledSeconds(group.members)).toEqual(Array(size).fill(0));
});

test('a leader that is cut off stalls without any proposal, and the others do not', async () => {
  const group = new Group(3);
  const old = await group.startAndElect();
  group.cut.add(old.driver.status().id);
  await group.pass(10_000);
  expect(old.driver.commitStalledMs).toBeGreaterThan(5_000);
  expect(stalledSeconds(group.members.filter((member) => member !== old))).toEqual([0, 0]);
});
