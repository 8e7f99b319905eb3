import { expect, test } from '@jest/globals';
import { EMPTY_REPORT, finding } from '@raftmq/protocol';
import { type adminProto } from '@raftmq/rpc';
import { diagnose } from './diagnosis.js';
import { type ReplicaResponse } from './every-replica.js';

const replica = (
  nodeId: number,
  health: Partial<adminProto.GetHealthResponse>,
): ReplicaResponse<adminProto.GetHealthResponse> => ({
  brokerGroup: 'a',
  nodeId,
  address: '',
  failure: '',
  status: { leaderId: 0 } as adminProto.RaftStatusResponse,
  response: {
    findings: [],
    notices: [],
    leaderChanges: [],
    nowMs: 1_000,
    facts: null,
    reports: [],
    registeredIds: [],
    ...health,
  },
});
const change = {
  term: 5,
  leaderId: 0,
  previousTerm: 4,
  previousId: 1,
  cause: 'silent',
  electedAtMs: 10,
  leaderlessMs: 1,
};

test('a leader change takes its cause from the old leader and its time from the new one', () => {
  const seen = [
    change,
    { ...change, cause: 'no-majority', electedAtMs: 900 },
    { ...change, cause: 'stalled', previousTerm: 2 },
  ];
  const { leaderChanges } = diagnose([
    seen.map((one, id) => replica(id, { leaderChanges: [one] })),
  ]);
  expect(leaderChanges).toMatchObject([{ cause: 'no-majority', electedAtMs: 10 }]);
});

test('a notice is listed, and does not change the verdict', () => {
  const notice = { code: 'disk-error', failing: false, what: 'w', remedy: 'r', parameters: {} };
  expect(diagnose([[replica(2, { notices: [notice] })]])).toMatchObject({
    verdict: 'well',
    findings: [],
    notices: [{ code: 'disk-error', nodeIds: [2] }],
  });
});

test.each([
  ['silent', 1_000, 'attention'],
  ['silent', 700_000, 'well'],
  ['handed-over', 1_000, 'well'],
])('three times %s, seen at %i ms: %s', (cause, nowMs, verdict) => {
  const leaderChanges = [5, 6, 7].map((term) => ({ ...change, term, cause }));
  expect(diagnose([[replica(0, { leaderChanges, nowMs })]]).verdict).toBe(verdict);
});

test('findings are deduplicated and sorted by severity; a replica without a health report is unhealthy', () => {
  const full = (failing: boolean): Partial<adminProto.GetHealthResponse> => ({
    findings: [{ code: 'disk-full', what: 'full', remedy: '', parameters: {}, failing }],
  });
  expect(
    diagnose([
      [replica(0, full(true)), replica(1, full(false)), { ...replica(2, {}), response: null }],
    ]),
  ).toMatchObject({
    verdict: 'failing',
    findings: [{ code: 'disk-full', nodeIds: [0, 1] }, { code: 'not-examined' }],
  });
});

test('the downtime is unknown if no replica saw the previous leader', () => {
  const started = { ...change, term: 4, cause: 'start', previousTerm: -1, electedAtMs: 1 };
  const { leaderChanges } = diagnose([[replica(0, { leaderChanges: [started, change] })]]);
  expect(leaderChanges.map(({ downtimeMs }) => downtimeMs)).toEqual([null, 1]);
});

test('a replica lags behind the highest commit index, and a silent one has unknown values', () => {
  const at = (nodeId: number, index: number): ReturnType<typeof replica> => ({
    ...replica(nodeId, {}),
    status: { commitIndex: index, appliedIndex: index } as adminProto.RaftStatusResponse,
  });
  const silent = { ...replica(2, {}), status: null, response: null };
  expect(diagnose([[at(0, 9), at(1, 4), silent]]).nodes).toMatchObject([
    { up: true, lagEntries: 0 },
    { up: true, lagEntries: 5 },
    { up: false, role: 'unknown', term: null, lagEntries: null, facts: null },
  ]);
});

const down = (nodeId: number): ReturnType<typeof replica> => ({
  ...replica(nodeId, {}),
  status: null,
  response: null,
});
const reporting = (
  nodeId: number,
  ...found: [string, Record<string, string>?][]
): ReturnType<typeof replica> =>
  replica(nodeId, {
    findings: found.map(([code, parameters = {}]) => ({
      code,
      parameters,
      failing: code === 'topic-refused',
      what: code + JSON.stringify(parameters),
      remedy: '',
    })),
  });
const leaderless = {
  ...reporting(0, ['no-leader'], ['catching-up'], ['clock']),
  status: { leaderId: -1 } as adminProto.RaftStatusResponse,
};

test.each([
  [
    'an outage',
    [leaderless, down(1), down(2)],
    'group-down -replica-down -replica-down -no-leader -catching-up clock',
  ],
  [
    'a replica that is down, and another one that the leader cannot reach',
    [
      reporting(0, ['follower-silent', { nodeId: '1' }], ['follower-silent', { nodeId: '2' }]),
      replica(1, {}),
      down(2),
    ],
    'replica-down -follower-silent follower-silent',
  ],
  [
    'a backlog that fills the disks',
    [
      reporting(
        0,
        ['disk-filling'],
        ['topic-refused', { topic: 'a' }],
        ['disk-held', { topic: 'b' }],
      ),
      reporting(1, ['disk-held', { topic: 'a' }]),
    ],
    'topic-refused -disk-filling -disk-held disk-held',
  ],
])('consequences follow their cause: %s', (_, replicas, outline) => {
  const { findings, isDown } = diagnose([replicas]);
  expect(findings.map((one) => (one.isConsequence ? '-' : '') + one.code).join(' ')).toBe(outline);
  expect(isDown).toBe(outline.startsWith('group-down'));
});

test('a join that may only wait for a broker group that is down follows from that', () => {
  const unfinished = finding('join-unfinished', { brokerGroup: 'b' }, 'what', 'remedy');
  const joining = { ...replica(0, { findings: [unfinished] }), brokerGroup: 'b' };
  expect(diagnose([[down(0)], [joining]]).findings).toContainEqual(
    expect.objectContaining({ code: 'join-unfinished', isConsequence: true }),
  );
  expect(diagnose([[joining]]).findings[0]!.isConsequence).not.toBe(true);
});

test('the cluster is not down while one broker group has a leader', () => {
  const other = { ...replica(0, {}), brokerGroup: 'b' };
  expect(diagnose([[down(0)], [other]])).toMatchObject({ verdict: 'failing', isDown: false });
});

test.each([
  ['disk-slow', 0, /^restart or replace/],
  ['log-damaged', 0, /^restart the replica with its data, .* damaged log entries$/],
  ['archive-missing', 0, /^restart the replica with its data, .* archive files/],
  ['archive-damaged', 0, /^restart the replica with its data, .* archive files/],
  ['disk-slow', 2, /^restart the replica with its data, .* archive files/],
])('the remedy for a down replica, beside %s and %i missing files', (code, count, remedy) => {
  const findings = [{ code, failing: false, what: 'w', remedy: 'r', parameters: {} }];
  const reports = [{ ...EMPTY_REPORT, nodeId: 0, leaderId: 0, missingArchiveFiles: count }];
  const down = { ...replica(1, {}), status: null, response: null };
  const found = diagnose([[replica(0, { findings, reports }), down]]).findings;
  expect(found.find((one) => one.code === 'replica-down')!.remedy).toMatch(remedy);
});

test.each([0, 2])('without a leader, the remedy beside %i missing files', (missingArchiveFiles) => {
  const log = { lastIndex: 5, lastTerm: 1, stateIndex: 5, recovery: 'none', voters: [0, 1, 2] };
  const reports = [{ ...EMPTY_REPORT, ...log, nodeId: 0, missingArchiveFiles }];
  const down = [1, 2].map((id) => ({ ...replica(id, {}), status: null, response: null }));
  const [found] = diagnose([[replica(0, { reports }), ...down]]).findings;
  expect(found).toMatchObject({ code: 'group-down', parameters: { verdict: 'wait' } });
  expect(found!.remedy.includes('Keep the data')).toBe(missingArchiveFiles > 0);
});
