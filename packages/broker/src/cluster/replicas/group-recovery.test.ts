import { expect, test } from '@jest/globals';
import { silentLogger, systemClock } from '@raftmq/base';
import { planRecovery } from '@raftmq/protocol';
import { type RaftStatus } from '@raftmq/raft';
import { GroupRecovery } from './group-recovery.js';

/** Replica 0 of three, which reaches no other, and stored its last entry at this time. */
function survivor(lastStoredAtMs: number): GroupRecovery {
  const status: Partial<RaftStatus> = {
    id: 0,
    term: 2,
    hasLeader: false,
    recovery: 'none',
    firstIndex: 1,
    lastIndex: 10,
    stateIndex: 10,
    members: [0, 1, 2].map((id) => ({ id, voter: true, address: '' })),
  };
  return new GroupRecovery({
    brokerGroup: 'broker-a',
    driver: {
      status: () => status as RaftStatus,
      acknowledgesEarly: false,
      leaseMs: 900,
      stopVoting: () => Promise.resolve(),
      recover: () => Promise.resolve(true),
    },
    log: { membership: null, termAt: () => 2 },
    transport: { connectedIds: [], askReport: () => Promise.resolve(null) },
    facts: () => ({ address: '', lastStoredAtMs, missingArchiveFiles: 0, isHeld: false }),
    listing: () => Promise.resolve({ term: 2, nodeIds: [0] }),
    reserveTerm: () => Promise.resolve(0),
    reopen: () => undefined,
    onFatal: () => undefined,
    clock: systemClock,
    logger: silentLogger,
  });
}

test('the announced loss begins one lease before the last entry, which a deposed leader may have appended', async () => {
  const { reports } = await survivor(50_000).survey();
  expect(planRecovery(reports).recovery).toMatchObject({ lastStoredAtMs: 49_100 });
});
