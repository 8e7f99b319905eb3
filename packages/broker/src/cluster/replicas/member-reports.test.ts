import { expect, test } from '@jest/globals';
import { EMPTY_REPORT, planRecovery } from '@raftmq/protocol';
import { REPORTS_VERSION, type RaftStatus } from '@raftmq/raft';
import { MemberReports, replicaReport } from './member-reports.js';

test('the announced loss begins one lease before the last entry, which a deposed leader may have appended', () => {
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
  const report = replicaReport({
    driver: {
      status: () => status as RaftStatus,
      acknowledgesEarly: false,
      copiesMin: 1,
      leaseMs: 900,
    },
    log: { membership: null, termAt: () => 2 },
    facts: () => ({
      address: '',
      lastStoredAtMs: 50_000,
      missingArchiveFiles: 0,
      isHeld: false,
      isDiskHanging: false,
      isDiskFull: false,
      isStopping: false,
    }),
  });
  expect(planRecovery([report]).recovery).toMatchObject({ lastStoredAtMs: 49_100 });
});

/** Asks peer 1 once per item, which says how long the response takes; null = there is none. */
async function isReachedAfter(tookMs: (number | null)[], version: number | null = REPORTS_VERSION) {
  let nowMs = 0;
  const reports = new MemberReports({
    own: () => EMPTY_REPORT,
    transport: {
      connectedIds: [1],
      versionOf: () => version,
      askReport: () => {
        const delayMs = tookMs.shift()!;
        nowMs += delayMs ?? 0;
        return Promise.resolve(
          delayMs === null ? null : JSON.stringify({ ...EMPTY_REPORT, nodeId: 1 }),
        );
      },
    },
    leaseMs: 900,
    clock: { monotonicMs: () => nowMs },
  });
  while (tookMs.length > 0) await reports.ofPeers();
  return reports.own().reachedIds.includes(1);
}

test('a connected peer is not reached after two responses that are missing, or too late for a lease', async () => {
  expect(await isReachedAfter([null, 900])).toBe(false);
  expect(await isReachedAfter([null, 899, null])).toBe(true);
  expect(await isReachedAfter([null, null, 1])).toBe(true);
});

test('a peer whose build gives no reports is reached as long as it is connected', async () => {
  expect(await isReachedAfter([null, null], REPORTS_VERSION - 1)).toBe(true);
});

test('a peer that responds, but gets no Raft messages, is not reached', async () => {
  expect(await isReachedAfter([1], null)).toBe(false);
});
