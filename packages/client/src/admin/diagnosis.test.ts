import { expect, test } from '@jest/globals';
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
  response: { findings: [], notices: [], leaderChanges: [], nowMs: 1_000, facts: null, ...health },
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
