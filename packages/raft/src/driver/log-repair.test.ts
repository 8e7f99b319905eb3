import { describe, expect, it } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { entriesOfTerms } from '../core/testing/cluster.js';
import { type RepairMessage } from '../core/types.js';
import { LogRepair, type LogRepairOptions } from './log-repair.js';
import { Group, TestProposal, type Member } from './testing/group.js';

const idOf = ({ driver }: Member): number => driver.status().id;

function damage({ log }: Member, index: number): void {
  log.damagedIndex = index;
  expect(() => log.read(index, index, 1)).toThrow('is damaged');
}

/** A group with five entries, of which the last member has only the first. */
async function withLaggingMember(sizeBytes = 10): Promise<[Group, Member, Member, Member]> {
  const group = new Group(3);
  const leader = await group.startAndElect();
  const [intact, lagging] = group.members.filter((one) => one !== leader) as [Member, Member];
  await group.pass(100);
  group.cut.add(idOf(lagging));
  for (let i = 0; i < 4; i++) {
    leader.driver.propose(new TestProposal(sizeBytes));
    await group.pass(100);
  }
  return [group, leader, intact, lagging];
}

describe('a running replica', () => {
  it.each([10, 300_000])('repairs an entry of %i bytes that a follower needs', async (bytes) => {
    const [group, leader, intact, lagging] = await withLaggingMember(bytes);
    leader.log.damagedIndex = 3;
    group.cut.clear();
    await group.until(() => lagging.machine.appliedIndex === 5);
    expect(group.leader()).toBe(leader);
    expect(leader.driver.status().repair).toBeNull();
    const bodies = intact.sent.flatMap((one) => (one.kind === 'repair-response' ? one.body : []));
    expect(bodies).toHaveLength(Math.ceil(bytes / 65_536));
  });

  it('names the replica that it waits for, and continues when that one returns', async () => {
    const [group, leader, intact, lagging] = await withLaggingMember();
    leader.log.damagedIndex = 3;
    group.cut.clear();
    group.cut.add(idOf(intact));
    await group.pass(3_000);
    const silentPeers = [idOf(intact)];
    expect(leader.driver.status().repair).toMatchObject({ isBlocking: false, silentPeers });
    expect(lagging.machine.appliedIndex).toBe(2);
    group.cut.clear();
    await group.until(() => lagging.machine.appliedIndex === 5);
  });

  it('keeps a committed entry that is damaged everywhere, and keeps leading', async () => {
    const [group, leader, intact] = await withLaggingMember();
    for (const member of [leader, intact]) member.log.damagedIndex = 3;
    group.cut.clear();
    await group.pass(20_000);
    expect(leader.driver.status().repair).toMatchObject({ silentPeers: [] });
    const proposal = new TestProposal();
    leader.driver.propose(proposal);
    await group.until(() => proposal.outcome === 'committed');
    expect(group.members.flatMap(({ requests, fatals }) => [...requests, ...fatals])).toEqual([]);
  });

  it('transfers leadership to a replica whose retention has deleted the entry', async () => {
    const [group, leader, intact] = await withLaggingMember();
    intact.log.memory.compactThrough(4);
    damage(leader, 3);
    await group.until(() => intact.driver.role.writable);
  });

  it.each([
    ['here', true, true, true],
    ['here', false, true, true],
    ['peers', true, true, false],
    ['peers', false, false, true],
  ] as const)(
    'has damage archived (%s), deleted by a peer: %s',
    async (at, isDeleted, isArchived, leads) => {
      const [group, leader, other] = await withLaggingMember();
      group.archivedAt = at;
      if (isDeleted) other.log.memory.compactThrough(4);
      else damage(other, 3);
      damage(leader, 3);
      await group.pass(5_000);
      expect(leader.driver.status()).toMatchObject({ writable: leads, repair: { isArchived } });
    },
  );

  it.each([
    ['the one with the lower ID discards it', false, [2, 0]],
    ['one that takes no part goes first', true, [0, 2]],
  ])(
    'shares damage in an entry that the third has deleted: %s',
    async (_, isIncomplete, discardedFrom) => {
      const group = new Group(3, {}, { term: 1, votedFor: null });
      for (const { log } of group.members) log.memory.append(entriesOfTerms([1, 1, 1]));
      const [first, second, third] = group.members as [Member, Member, Member];
      third.log.memory.compactThrough(2);
      third.machine.appliedIndex = 2;
      for (const member of [first, second]) damage(member, 2);
      second.log.isIncomplete = isIncomplete;
      await group.start();
      await group.pass(5_000);
      expect([first, second].map(({ log }) => log.discardedFrom)).toEqual(discardedFrom);
    },
  );

  it.each([
    ['the same damage', 2],
    ['earlier damage', 1],
  ])(
    'prepares to discard, and is not counted on by one that restarts with %s',
    async (_, index) => {
      const group = new Group(3);
      const logs = group.members.map(({ log }) => log);
      for (const log of logs) log.memory.append(entriesOfTerms([1, 1, 1]));
      logs[0]!.memory.compactThrough(1);
      logs[2]!.memory.compactThrough(2);
      for (const member of group.members.slice(0, 2)) damage(member, 2);
      const voters = [0, 1, 2];
      const members = logs.map((_, id) => ({ id }));
      /** The first replica needs a second to verify the files that replace its log. */
      const verify = (id: number): Promise<boolean> =>
        new Promise((resolve) => group.clock.setTimer(id === 0 ? 1_000 : 0, () => resolve(true)));
      const start = (id: number): LogRepair => {
        const repair = new LogRepair({
          clock: group.clock,
          logger: silentLogger,
          timeoutMs: 100,
          appliedIndex: () => 0,
          core: () => ({ id, voters, members, slave: null, recovery: 'none', commitIndex: 0 }),
          parts: {
            log: logs[id],
            markLogUnverified: async () => undefined,
            reopen: () => undefined,
          },
          transport: {
            isConnected: () => true,
            send: (message: RepairMessage) => repairs[message.to]!.received(message),
          },
          mayDiscardLog: () => verify(id),
          repaired: () => undefined,
        } as unknown as LogRepairOptions);
        repair.start();
        return repair;
      };
      const repairs = voters.map(start);
      await group.pass(500);
      repairs[1]!.stop();
      Object.assign(logs[1]!, { isIncomplete: true, damage: [] });
      damage(group.members[1]!, index);
      repairs[1] = start(1);
      await group.pass(5_000);
      expect(logs.map(({ discardedFrom }) => discardedFrom)).toEqual([2, 0, 0]);
    },
  );

  it('applies a damaged entry after its repair', async () => {
    const group = new Group(3, {}, { term: 1, votedFor: null });
    for (const { log } of group.members) log.memory.append(entriesOfTerms([1, 1, 1]));
    const [damaged] = group.members as [Member];
    damaged.log.damagedIndex = 2;
    await group.startAndElect();
    await group.until(() => damaged.machine.appliedIndex === 4);
    expect(damaged.fatals).toEqual([]);
  });
});

describe('a replica with an incomplete log', () => {
  /** Starts members with logs of these terms. The last entry of the first member is a hole. */
  async function start(logs: number[][], unverifiedId = -1): Promise<[Group, Member]> {
    const stores = logs.map((_, id) => ({
      logUnverified: id === unverifiedId,
      markLogVerified: async () => undefined,
    }));
    const group = new Group(3, {}, { term: 2, votedFor: null }, [], stores);
    logs.forEach((terms, id) => group.members[id]!.log.memory.append(entriesOfTerms(terms)));
    const [member] = group.members as [Member];
    damage(member, logs[0]!.length);
    member.log.isIncomplete = true;
    await group.start();
    return [group, member];
  }

  it('only repairs, without a leader, and then asks to be reopened', async () => {
    const [group, member] = await start([[1, 1], [1], [1, 1]]);
    group.cut.add(2);
    await group.pass(5_000);
    expect(member.requests).toEqual([]);
    group.cut.clear();
    group.cut.add(1);
    await group.until(() => member.requests.length > 0);
    expect([member.requests, member.log.damage]).toEqual([['reopen'], []]);
    expect(new Set(member.sent.map(({ kind }) => kind))).toEqual(new Set(['repair-request']));
  });

  it('discards an entry that a majority lacks, although one has another at its index', async () => {
    const [group, member] = await start([[1, 1], [1], [1, 2]]);
    await group.until(() => member.requests.includes('reopen'));
    expect([member.requests, member.log.discardedFrom]).toEqual([['unverified', 'reopen'], 2]);
  });

  it.each([
    ['lost-disk', 2],
    ['none', 0],
  ])(
    'as an old master with recovery %s, discards what its slave has deleted (from: %i)',
    async (recovery, index) => {
      const group = new Group(1);
      const { clock, members } = group;
      const [{ log }] = members as [Member];
      log.memory.append(entriesOfTerms([1, 1]));
      damage(members[0]!, 2);
      log.isIncomplete = true;
      const core = { id: 0, voters: [0], members: [{ id: 0 }, { id: 1 }], slave: null, recovery };
      const deleted = { kind: 'repair-response', outcome: 'deleted', nextIndex: 9 };
      const repair: LogRepair = new LogRepair({
        clock,
        logger: silentLogger,
        timeoutMs: 100,
        core: () => core,
        appliedIndex: () => 0,
        parts: { log, markLogUnverified: async () => undefined, reopen: () => undefined },
        transport: {
          isConnected: () => true,
          send: ({ id }: { id: number }) => repair.received({ ...deleted, id } as never),
        },
        mayDiscardLog: async () => true,
        repaired: () => undefined,
      } as unknown as LogRepairOptions);
      repair.start();
      await group.pass(1_000);
      expect(log.discardedFrom).toBe(index);
    },
  );

  it('does not count a replica that may have lost the entry', async () => {
    const [group, member] = await start([[1, 1], [1], [1]], 2);
    await group.pass(20_000);
    expect(member.requests).toEqual([]);
    expect(member.driver.status().repair).toMatchObject({ isBlocking: true, silentPeers: [] });
  });
});

describe('a replica that has lost the header of entry 2, and alone has entry 3', () => {
  /** The other members have lost the end of their logs, so they cannot prove entry 3 uncommitted. */
  async function start(own: number[], other: number[], payloadBytes = 8): Promise<[Group, Member]> {
    const stores = [0, 1, 2].map((id) => ({
      logUnverified: id > 0,
      markLogVerified: async () => undefined,
    }));
    const group = new Group(3, {}, { term: own.at(-1)!, votedFor: null }, [], stores);
    for (const [id, terms] of [own, [1], other].entries())
      group.members[id]!.log.memory.append(entriesOfTerms(terms, payloadBytes));
    const [member] = group.members as [Member];
    damage(member, 2);
    Object.assign(member.log, { isIncomplete: true, isHeaderLost: true });
    await group.start();
    await group.pass(5_000);
    return [group, member];
  }

  it.each([2, 5])('repairs an entry that is no no-op, if entry 3 has term %i', async (term) => {
    const [, member] = await start([1, 1, term], [1, 1]);
    expect([member.requests, member.log.damage]).toEqual([['reopen'], []]);
  });

  it('takes a no-op once an operator has accepted it, and only of the accepted term', async () => {
    const [group, member] = await start([1, 1, 3], [1, 1], 0);
    for (const [lastTerm, requests] of [
      [2, []],
      [1, ['reopen']],
    ] as const) {
      member.driver.acceptCopy({ fromIndex: 2, throughIndex: 2, lastTerm });
      await group.pass(1_000);
      expect(member.requests).toEqual(requests);
    }
  });

  it.each([
    ['it may be the no-op that starts term 2', 2, 0],
    ['it may be the promotion of a slave', 1_000_000, 8],
  ])('takes no entry of term 1 and the same size if %s', async (_, term, payloadBytes) => {
    const [, member] = await start([1, term, term], [1, 1], payloadBytes);
    expect([member.requests, member.fatals]).toEqual([[], []]);
    expect(member.driver.status().repair).toMatchObject({ isBlocking: true, silentPeers: [] });
  });
});
