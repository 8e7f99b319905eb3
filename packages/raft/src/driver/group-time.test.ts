import { expect, test } from '@jest/globals';
import { Group, NarrowLink, TestProposal, type Member } from './testing/group.js';

const HOUR_MS = 3_600_000;

/** The time that the log of the leader gets now, minus the right one. */
async function errorMs(group: Group, leader: Member): Promise<number> {
  const proposal = new TestProposal();
  leader.driver.propose(proposal);
  await group.until(() => proposal.outcome === 'committed');
  return leader.log.lastStoreTimestampMs - group.clock.wallMs();
}

/** Cuts the leader off, and waits for the next one. */
async function follow(group: Group, leader: Member): Promise<Member> {
  group.cut.add(group.members.indexOf(leader));
  const others = group.members.filter((member) => member !== leader);
  await group.until(() => others.some(({ driver }) => driver.role.writable));
  return others.find(({ driver }) => driver.role.writable)!;
}

test.each([
  ['the leader', HOUR_MS, [0]],
  ['the leader', -HOUR_MS, [0]],
  ['those who follow', HOUR_MS, [1, 2]],
  ['those who follow', -HOUR_MS, [1, 2]],
  ['all', HOUR_MS, [0, 1, 2]],
  ['all', -HOUR_MS, [0, 1, 2]],
])('the clock of %s jumps by %i ms, and group time is unaffected', async (_, jumpMs, who) => {
  const group = new Group(3);
  const leader = await group.startAndElect();
  const first = group.members.indexOf(leader);
  await group.pass(1_000);
  for (const i of who) group.wallErrorsMs[(first + i) % 3] = jumpMs;
  await group.pass(5_000);
  expect(Math.abs(await errorMs(group, leader))).toBeLessThan(50);
  const next = await follow(group, leader);
  // What a request took, and what a clock comes closer in some seconds.
  expect(Math.abs(await errorMs(group, next))).toBeLessThan(50);
});

test('a new leader continues the time of the previous one, whatever its own clock shows', async () => {
  const group = new Group(3, {}, undefined, [], [], [0, HOUR_MS, -HOUR_MS]);
  const leader = await group.startAndElect();
  const beforeMs = await errorMs(group, leader);
  const next = await follow(group, leader);
  expect(Math.abs((await errorMs(group, next)) - beforeMs)).toBeLessThan(50);
});

test('a replica that starts with a wrong clock and is elected at once adopts the time of its voters', async () => {
  const group = new Group(3, {}, undefined, [], [], [0, 0, HOUR_MS]);
  const [a, b, c] = group.members as [Member, Member, Member];
  await a.driver.start();
  await b.driver.start();
  await group.until(() => a.driver.role.writable || b.driver.role.writable);
  const leader = group.leader();
  const first = group.members.indexOf(leader);
  // Its log was as long as the leader's when it stopped; the other one's is shorter, and does not win.
  group.links.set(`${first}>${1 - first}`, new NarrowLink(0.001));
  leader.driver.propose(new TestProposal());
  await group.settle();
  c.log.memory.append(leader.log.read(1, leader.log.lastIndex, Infinity));
  group.cut.add(first);
  await c.driver.start();
  await group.until(() => c.driver.role.writable);
  expect(Math.abs(await errorMs(group, c))).toBeLessThan(50);
});
