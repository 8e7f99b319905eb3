import { describe, expect, test } from '@jest/globals';
import { decodeMemberReport, EMPTY_REPORT, type MemberReport } from './member-report.js';
import { adviceOf } from './recovery-advice.js';
import { planRecovery, type RecoveryPlan } from './recovery-plan.js';

type Fields = Partial<MemberReport>;

const COPY: Fields = { recovery: 'lost-disk' };
const UNVERIFIED: Fields = { recovery: 'log-unverified' };
const EMPTY: Fields = { recovery: 'lost-disk', lastIndex: 0, lastTerm: 0 };
const WITNESS: Fields = { isWitness: true, lastIndex: 0, lastTerm: 0, voters: [], witnessId: -1 };
const THREE: Fields = { voters: [0, 1, 2] };
const FIVE: Fields = { voters: [0, 1, 2, 3, 4] };
const TWO: Fields = { voters: [0, 1] };
const WITNESSED: Fields = { voters: [0, 1], witnessId: 2, isWitnessVoter: true };
const PAIR: Fields = { voters: [0], slaveId: 1 };

/** The plan for these members, which are all connected, and by default have entry 10 of term 2. */
function planOf(group: Fields, members: Record<number, Fields>, seenIds?: number[]): RecoveryPlan {
  const ids = Object.keys(members).map(Number);
  const reports = ids.map((nodeId) => ({
    ...EMPTY_REPORT,
    nodeId,
    term: 2,
    recovery: 'none',
    lastIndex: 10,
    lastTerm: 2,
    connectedIds: ids.filter((id) => id !== nodeId),
    ...group,
    ...members[nodeId],
  }));
  const plan = planRecovery(reports, seenIds);
  expect(planRecovery(reports.reverse(), seenIds)).toEqual(plan);
  return plan;
}

describe('there is no recovery', () => {
  test.each<[string, RecoveryPlan, string, number[]]>([
    ['with a leader', planOf(THREE, { 0: { leaderId: 2 } }), 'led', [2]],
    [
      'if only the witness hears it',
      planOf(WITNESSED, { 1: {}, 2: { ...WITNESS, leaderId: 0 } }),
      'led',
      [0],
    ],
    ['with a majority', planOf(THREE, { 0: {}, 1: { lastIndex: 9 } }), 'electing', []],
    [
      'with all unverified logs',
      planOf(THREE, { 0: UNVERIFIED, 1: UNVERIFIED, 2: {} }),
      'electing',
      [],
    ],
    ['with a witness that vouches', planOf(WITNESSED, { 1: {}, 2: WITNESS }), 'electing', []],
    ['with a master that may lead', planOf(PAIR, { 0: {} }), 'electing', []],
    ['with a slave that can be promoted', planOf(PAIR, { 1: {} }), 'promote', [0]],
    [
      'while a NameServer lists another member',
      planOf(THREE, { 0: {} }, [0, 2]),
      'disconnected',
      [2],
    ],
    [
      'while a connected member gives no report',
      planOf(THREE, { 0: { connectedIds: [1] } }),
      'disconnected',
      [1],
    ],
    [
      'while a connection works in one direction',
      planOf(THREE, { 0: {}, 1: { connectedIds: [] } }),
      'disconnected',
      [1],
    ],
    [
      'while all members can repair a log',
      planOf(TWO, { 0: { isDamaged: true }, 1: {} }),
      'repair',
      [0],
    ],
    ['for a new group that is incomplete', planOf(THREE, { 0: EMPTY, 1: EMPTY }), 'wait', [2]],
    ['without any data', planOf(TWO, { 0: EMPTY, 1: EMPTY }), 'no-data', []],
    [
      'with a state that is ahead of its log',
      planOf(TWO, { 0: { stateIndex: 11 }, 1: EMPTY }),
      'no-data',
      [0],
    ],
  ])('%s', (_, plan, verdict, memberIds) => {
    expect(plan).toEqual({ verdict, memberIds, recovery: null });
  });
});

describe('waiting comes first', () => {
  test('for every member that is down', () => {
    expect(planOf(FIVE, { 1: {}, 3: { lastIndex: 11 } })).toMatchObject({
      verdict: 'wait',
      memberIds: [0, 2, 4],
      recovery: { leaderId: 3, followerIds: [1], excludedIds: [0, 2, 4], isLossless: false },
    });
  });

  test('for the sole copy, without which the witness is removed too', () => {
    const witness = { ...WITNESS, markTerm: 2, soleId: 0 };
    expect(planOf(WITNESSED, { 1: {}, 2: witness })).toMatchObject({
      verdict: 'wait',
      memberIds: [0],
      recovery: { leaderId: 1, witnessId: -1, excludedIds: [0, 2], isLossless: false },
    });
  });

  test('for a witness only if a replica can use its vote', () => {
    expect(planOf(WITNESSED, { 0: {}, 1: EMPTY })).toMatchObject({
      verdict: 'wait',
      memberIds: [2],
    });
    expect(planOf(WITNESSED, { 0: COPY, 1: COPY })).toMatchObject({
      verdict: 'recover',
      recovery: { followerIds: [1], witnessId: 2, excludedIds: [] },
    });
  });

  test('for the slave of a master that may have lost entries, which stays its slave', () => {
    expect(planOf(PAIR, { 0: { ...UNVERIFIED, isHeld: true } })).toMatchObject({
      verdict: 'wait',
      memberIds: [1],
      recovery: { leaderId: 0, slaveId: 1, excludedIds: [], isLossless: false },
    });
  });
});

describe('the log that continues', () => {
  test.each<[string, Record<number, Fields>, number]>([
    ['is the longest', { 0: COPY, 1: { ...COPY, lastIndex: 11 }, 2: COPY }, 1],
    [
      'has the latest term',
      { 0: { ...COPY, lastIndex: 99 }, 1: EMPTY, 2: { ...COPY, lastTerm: 3 } },
      2,
    ],
    ['may be a copy', { 0: {}, 1: { ...COPY, lastIndex: 11 }, 2: EMPTY }, 1],
    ['has the most archive files', { 0: { missingArchiveFiles: 1 }, 1: COPY, 2: EMPTY }, 1],
    [
      'may lack a state that another has',
      { 0: { ...COPY, lastIndex: 11, stateIndex: -1 }, 1: {}, 2: EMPTY },
      0,
    ],
  ])('%s', (_, members, leaderId) => {
    expect(planOf(THREE, members)).toMatchObject({
      verdict: 'recover',
      recovery: { leaderId, excludedIds: [], discardedIds: [], missingArchiveFiles: 0 },
    });
  });

  test('names a longer one that cannot be served', () => {
    const { recovery } = planOf(TWO, { 0: { ...COPY, lastIndex: 11, stateIndex: 12 }, 1: {} });
    expect(recovery).toMatchObject({ leaderId: 1, discardedIds: [0], isLossless: false });
  });

  test('is that of an interrupted recovery, whatever an excluded leader says', () => {
    const recovered = { ...COPY, voters: [0], removedIds: [1, 2], lastTerm: 1_000_000 };
    expect(planOf(THREE, { 0: recovered, 1: { leaderId: 1, lastIndex: 99 } }, [2])).toMatchObject({
      verdict: 'recover',
      recovery: { leaderId: 0, followerIds: [], excludedIds: [] },
    });
  });
});

test.each<[string, Fields, Record<number, Fields>, boolean]>([
  ['one of two voters', TWO, { 1: {} }, true],
  ['two of four', { voters: [0, 1, 2, 3] }, { 1: {}, 2: {} }, true],
  ['one of three', THREE, { 1: {} }, false],
  ['a copy', TWO, { 1: COPY }, false],
  ['an unverified log', TWO, { 1: UNVERIFIED }, false],
  ['a replica that acknowledges early', TWO, { 1: { acknowledgesEarly: true } }, false],
  ['a group that was growing', { ...TWO, learners: [2] }, { 1: {} }, false],
  ['a replica without its witness', WITNESSED, { 1: {} }, false],
  ['a master whose slave may have been promoted', PAIR, { 0: { isHeld: true } }, false],
])('whether %s proves that nothing is lost', (_, group, members, isLossless) => {
  expect(planOf(group, members).recovery).toMatchObject({ isLossless });
});

test('a recovery has another ID if a log grows or a member returns, and not if one stops voting', () => {
  const idOf = (members: Record<number, Fields>): string => planOf(FIVE, members).recovery!.id;
  const id = idOf({ 0: {}, 1: {} });
  expect(idOf({ 0: {}, 1: COPY })).toBe(id);
  expect(idOf({ 0: { lastIndex: 11 }, 1: {} })).not.toBe(id);
  expect(idOf({ 0: {}, 1: {}, 2: EMPTY })).not.toBe(id);
});

test('an interrupted recovery keeps its ID while an excluded leader appends to a replica that stays', () => {
  const recovered = { ...COPY, voters: [0], learners: [1], removedIds: [2, 3, 4], lastTerm: 1e6 };
  const idAt = (lastIndex: number): string =>
    planOf(FIVE, { 0: recovered, 1: { leaderId: 4, lastIndex } }).recovery!.id;
  expect(idAt(99)).toBe(idAt(20));
});

test('the advice names the members, the command and the loss', () => {
  const survivor = { lastStoredAtMs: Date.UTC(2027, 0, 2), missingArchiveFiles: 3 };
  expect(adviceOf(planOf(THREE, { 1: survivor }), 'broker-a')).toEqual({
    reason: 'it waits for members 0, 2',
    remedy:
      'start members 0, 2, with an empty data directory only if the disk is lost. If that is impossible, run "raftmq raft recover broker-a": ' +
      'whatever was acknowledged after 2027-01-02T00:00:00.000Z is lost, and the older messages in up to 3 missing archive files are lost',
  });
});

test('empty replicas, which do not know the later members, advise starting those before a restore', () => {
  const remedyOf = (group: Fields): string => adviceOf(planOf(group, { 0: EMPTY }), 'a').remedy;
  expect(remedyOf(THREE)).toMatch(/^start members 1, 2 and any that were added later/);
  expect(remedyOf({ voters: [] })).toMatch(/^start the members that are down\. If none has data/);
});

test('a report is validated when it is decoded', () => {
  expect(decodeMemberReport(JSON.stringify(EMPTY_REPORT))).toEqual(EMPTY_REPORT);
  expect(() => decodeMemberReport(JSON.stringify({ ...EMPTY_REPORT, voters: 1 }))).toThrow(
    'voters is 1, not a list',
  );
});

test.each<Fields>([{ isDiskHanging: true }, { isDiskFull: true }])(
  'the advice is not to wait for an election if a member reports %j',
  (disk) => {
    const plan = planOf(THREE, { 0: {}, 1: disk });
    expect(plan).toMatchObject({ verdict: 'electing', memberIds: [1] });
    expect(adviceOf(plan, 'broker-a').remedy).toMatch(/^free space and inodes/);
  },
);
