import { expect, jest, test } from '@jest/globals';
import { type Steps } from '@raftmq/base';
import { ENTRY_HEADER_SIZE_BYTES } from '../core/entry.js';
import { type SealContext } from '../ports.js';
import { ProposalQueue } from './proposal-queue.js';
import { raftDriverConfig } from './settings.js';
import { Group, TestProposal } from './testing/group.js';

const LARGE_BYTES = 1024 * 1024 + 1;

test('a large entry is staged once, in slices, across a change of the leader', async () => {
  const group = new Group(3, { applySliceBytes: 4096 });
  const { driver, machine } = await group.startAndElect();
  const seen: { role: string; slice: number; appliedIndex: number }[] = [];
  Object.assign(machine, {
    *stage(): Steps<void> {
      queueMicrotask(() => void driver.transferLeadership(null));
      for (let step = 0; step < 20; step++) {
        seen.push({
          role: driver.role.role,
          slice: machine.runs,
          appliedIndex: machine.appliedIndex,
        });
        group.stall(5);
        yield;
      }
    },
  });
  const proposal = new TestProposal(5000);
  driver.propose(proposal);
  await group.until(() => proposal.outcome !== 'open');
  expect(proposal.outcome).toBe('committed');
  expect(new Set(seen.map(({ slice }) => slice)).size).toBe(20);
  expect(seen[0]).toMatchObject({ role: 'leader', appliedIndex: 1 });
  expect(seen[19]).toMatchObject({ role: 'follower', appliedIndex: 1 });
});

test('a large entry is applied from the frame of its proposal, without a copy or a read', async () => {
  const group = new Group(1);
  const { driver, machine, log } = await group.startAndElect();
  const read = jest.spyOn(log, 'read');
  const frame = Buffer.alloc(ENTRY_HEADER_SIZE_BYTES + LARGE_BYTES + 7);
  driver.propose(Object.assign(new TestProposal(LARGE_BYTES), { frame }));
  await group.settle();
  expect(machine.entries[1]!.frame.buffer === frame.buffer).toBe(true);
  expect(read).not.toHaveBeenCalled();
});

test('a large entry that another leader has replaced is not applied', async () => {
  const group = new Group(3);
  const { driver, machine } = await group.startAndElect();
  group.cut.add(driver.status().id);
  driver.propose(new TestProposal(LARGE_BYTES));
  await group.until(() => group.members.some((one) => one.machine.appliedIndex === 2));
  group.cut.clear();
  await group.until(() => machine.appliedIndex >= 2);
  expect(machine.entries[1]!.recordCount).toBe(0);
});

/** A large proposal whose staging takes `slices` turns. */
function slowProposal(group: Group, slices: number) {
  const staged: SealContext[] = [];
  function* stage(context: SealContext): Steps<void> {
    staged.push(context);
    for (let slice = 0; slice < slices; slice++, yield) group.stall(5);
  }
  return Object.assign(new TestProposal(LARGE_BYTES), { stage, staged });
}

test('a proposal is sealed as it was staged, and no later one overtakes it', async () => {
  const group = new Group(1);
  const { driver } = await group.startAndElect();
  const large = slowProposal(group, 3);
  const small = new TestProposal();
  driver.propose(large);
  driver.propose(small);
  await group.settle();
  expect(large.staged).toEqual([large.context]);
  expect([large.results, small.results]).toEqual([['2/0'], ['3/0']]);
});

test('a proposal is staged again if the log grows, and a rejection ends its staging', () => {
  const group = new Group(1);
  const queue = new ProposalQueue(raftDriverConfig());
  const stage = (index: number) =>
    queue.stage({ index, term: 1, position: 0, storeTimestampMs: 0 }, group.clock, 5)?.index;
  queue.push(slowProposal(group, 1));
  expect([stage(1), stage(2), stage(2)]).toEqual([undefined, undefined, 2]);
  queue.rejectAll('not-leader');
  queue.push(slowProposal(group, 1));
  expect([stage(2), stage(2)]).toEqual([undefined, 2]);
});
