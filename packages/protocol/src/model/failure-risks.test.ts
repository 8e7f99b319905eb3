import { describe, expect, test } from '@jest/globals';
import { riskFindings, stopObstacleOf } from './failure-advice.js';
import { failureRisks } from './failure-risks.js';
import { EMPTY_REPORT, type MemberReport } from './member-report.js';

type Change = Partial<MemberReport> | null;

const ONE = { voters: [0] };
const PAIR = { voters: [0], slaveId: 1 };
const TWO = { voters: [0, 1] };
const WITNESS = { voters: [0, 1], witnessId: 2, isWitnessVoter: true };
const THREE = { voters: [0, 1, 2] };
const FIVE = { voters: [0, 1, 2, 3, 4] };

/** A healthy group that member 0 leads, with changes by node ID; null = no report. */
function risksOf(group: Partial<MemberReport>, changes: Record<number, Change> = {}) {
  const { voters = [], learners = [], slaveId = -1, witnessId = -1 } = group;
  const ids = [...voters, ...learners, slaveId, witnessId].filter((id) => id >= 0);
  const healthy = { leaderId: 0, recovery: 'none', reachedIds: ids };
  const log = { lastTerm: 1, lastIndex: 1_000, stateIndex: 1_000, ...group };
  const reports = ids
    .filter((id) => changes[id] !== null)
    .map((nodeId) => ({
      ...EMPTY_REPORT,
      ...healthy,
      ...(nodeId === witnessId ? { isWitness: true } : log),
      nodeId,
      ...changes[nodeId],
    }));
  return failureRisks(reports, 100);
}

/** Such as `0 no-leader loss: silent 2`. */
const summaryOf = (...args: Parameters<typeof risksOf>): string[] =>
  risksOf(...args).map(({ nodeId, outage, losesMessages, defects }) => {
    const effects = [nodeId, outage, losesMessages && 'loss'].filter((one) => one === 0 || one);
    const causes = defects.map(({ kind, nodeIds }) => `${kind} ${nodeIds.join('-')}`).join(', ');
    return effects.join(' ') + (causes && `: ${causes}`);
  });

test.each<[string, Partial<MemberReport>, string[]]>([
  ['three replicas', THREE, []],
  ['five replicas', FIVE, []],
  ['two replicas and a witness', WITNESS, []],
  ['three replicas and a learner', { ...THREE, learners: [3] }, []],
  ['one replica', ONE, ['0 no-leader loss']],
  ['two replicas', TWO, ['0 no-leader', '1 no-leader']],
  ['an asynchronous pair', PAIR, ['0 no-leader loss']],
  ['a synchronous pair', { ...PAIR, copiesMin: 2 }, ['0 no-leader', '1 sends-refused']],
  ['three asynchronous replicas', { ...THREE, acknowledgesEarly: true }, ['0 loss']],
  ['minInSyncReplicas 2', { ...WITNESS, copiesMin: 2 }, ['0 sends-refused', '1 sends-refused']],
])('the risks of a healthy group with %s have no defect', (_, group, expected) => {
  expect(summaryOf(group)).toEqual(expected);
});

describe.each([
  ['three replicas', THREE],
  ['a witness', WITNESS],
])('with %s', (_, group) => {
  test.each<[string, Change]>([
    ['silent', null],
    ['recovering', { recovery: 'lost-disk' }],
    ['recovering', { recovery: 'log-unverified' }],
    ['disk-hanging', { isDiskHanging: true }],
  ])('both others are needed while a member is %s', (kind, change) => {
    expect(summaryOf(group, { 2: change })).toEqual(
      [0, 1].map((id) => `${id} no-leader: ${kind} 2`),
    );
  });

  test.each([1, 2])('the leader is needed while member %i does not reach the third', (id) => {
    expect(summaryOf(group, { [id]: { reachedIds: [0] } })).toEqual(['0 no-leader: link 1-2']);
  });

  test('a follower with a full disk may be elected, and refuse sends', () => {
    expect(summaryOf(group, { 1: { isDiskFull: true } })).toContain('0 sends-refused: disk-full 1');
  });

  test('no failure makes it worse that the leader has a full disk', () => {
    expect(summaryOf(group, { 0: { isDiskFull: true }, 1: { isDiskFull: true } })).toEqual([]);
  });

  test('a follower counts up to the lag limit', () => {
    expect(summaryOf(group, { 1: { stateIndex: 900 } })).toEqual([]);
    expect(summaryOf(group, { 1: { stateIndex: 899 } })).toContain('0 no-leader: behind 1');
  });
});

test('five replicas tolerate one defect, and need a majority that is fully connected', () => {
  expect(summaryOf(FIVE, { 4: null })).toEqual([]);
  expect(summaryOf(FIVE, { 4: null, 1: { reachedIds: [0, 2] } })).toEqual([
    '0 no-leader: silent 4, link 1-3',
    '2 no-leader: silent 4, link 1-3',
  ]);
});

test.each([0, 2])('a sole copy is a risk as soon as member %i reports it', (id) => {
  expect(summaryOf(WITNESS, { [id]: { soleId: 0 } })).toEqual([
    '0 no-leader loss: outdated 1',
    '2 no-leader: outdated 1',
  ]);
});

test('a follower that lacks the entry of the mark cannot take over', () => {
  const marked = { 2: { markTerm: 1, markIndex: 1_000 }, 1: { lastIndex: 999 } };
  expect(summaryOf(WITNESS, marked)).toEqual(['0 no-leader: outdated 1']);
});

test('the settings of the member that would take over count', () => {
  expect(summaryOf(WITNESS, { 1: { copiesMin: 2 } })).toEqual(['0 sends-refused']);
});

test('archive files that only one replica has are lost with it', () => {
  const lacks = { missingArchiveFiles: 1 };
  expect(summaryOf(THREE, { 0: lacks, 1: lacks })).toEqual([
    '2 loss: archive-missing 0, archive-missing 1',
  ]);
  expect(summaryOf(THREE, { 0: lacks, 1: lacks, 2: lacks })).toEqual([]);
});

test('a defect is a finding, and a design is a notice', () => {
  const risks = risksOf(THREE, { 1: { reachedIds: [0] } });
  expect(riskFindings(risks)).toMatchObject({
    findings: [
      {
        what: 'the failure of member 0 would stop the broker group, because members 1 and 2 do not reach each other in time',
        remedy: expect.stringMatching(/^check the firewall.*keep member 0 running$/),
      },
    ],
    notices: [],
  });
  expect(riskFindings(risksOf(ONE))).toMatchObject({
    findings: [],
    notices: [{ code: 'single-failure' }],
  });
});

test('a planned stop of an asynchronous leader loses nothing', () => {
  expect(stopObstacleOf(risksOf({ ...THREE, acknowledgesEarly: true })[0])).toBeNull();
});

test('a member that is stopping counts as failed for the others, and not for itself', () => {
  const stopping = { 1: { isStopping: true } };
  expect(summaryOf(THREE, stopping)).toEqual([
    '0 no-leader: stopping 1',
    '2 no-leader: stopping 1',
  ]);
  expect(summaryOf({ ...WITNESS, copiesMin: 2 }, stopping)).toContain('1 sends-refused');
});
