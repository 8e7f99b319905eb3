import { expect, test } from '@jest/globals';
import { type RaftDriverConfig } from './settings.js';
import { Group, TestProposal } from './testing/group.js';

class EarlyProposal extends TestProposal {
  ackedCount = 0;

  storedByLeader(): void {
    this.ackedCount++;
  }
}

/** A leader whose followers respond to heartbeats, but never finish a write. */
async function ahead(config: Partial<RaftDriverConfig> = { brokerRole: 'ASYNC' }) {
  const group = new Group(3, config);
  const leader = await group.startAndElect();
  const disks = group.members.filter((one) => one !== leader).map(({ log }) => log.disk);
  for (const disk of disks) disk.open = false;
  const propose = async (): Promise<EarlyProposal> => {
    const proposal = new EarlyProposal();
    leader.driver.propose(proposal);
    await group.settle();
    return proposal;
  };
  const catchUp = (): Promise<void> => {
    for (const disk of disks) {
      disk.open = true;
      disk.finish();
    }
    return group.pass(500);
  };
  return { group, leader, propose, catchUp };
}

test('by default nothing is acknowledged before the commit', async () => {
  expect(await (await ahead({})).propose()).toMatchObject({ ackedCount: 0, outcome: 'open' });
});

test('a proposal is acknowledged once, when durable at the leader, and applied when committed', async () => {
  const { group, leader, propose, catchUp } = await ahead();
  leader.log.disk.open = false;
  const proposal = await propose();
  expect(proposal.ackedCount).toBe(0);
  leader.log.disk.finish();
  await group.settle();
  expect(proposal).toMatchObject({ ackedCount: 1, outcome: 'open' });
  await catchUp();
  expect(proposal).toMatchObject({ ackedCount: 1, outcome: 'committed' });
  expect(leader.driver.probe).toMatchObject({ earlyRecords: 1, earlyRecordsLost: 0 });
});

test('proposals wait while the majority is too far behind', async () => {
  const { group, propose, catchUp } = await ahead({ brokerRole: 'ASYNC', maxAsyncLagMs: 300 });
  await propose();
  await group.pass(299);
  expect((await propose()).ackedCount).toBe(1);
  await group.pass(2);
  const late = await propose();
  expect(late.ackedCount).toBe(0);
  await catchUp();
  expect(late.outcome).toBe('committed');
});

test('a leader that was replaced counts what it has lost', async () => {
  const { group, leader, propose, catchUp } = await ahead();
  await propose();
  group.cut.add(group.members.indexOf(leader));
  for (let i = 0; i < 3; i++) await propose();
  await catchUp();
  await group.until(() => group.members.some((one) => one !== leader && one.driver.role.writable));
  group.cut.clear();
  await group.pass(2_000);
  expect(leader.driver.probe).toMatchObject({ earlyRecords: 4, earlyRecordsLost: 3 });
});
