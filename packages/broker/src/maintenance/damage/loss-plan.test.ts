import { describe, expect, test } from '@jest/globals';
import { planLoss } from './loss-plan.js';
import {
  type DamagedPart,
  type LogExtent,
  type LogExtentRequest,
  type LossReport,
} from './loss-report.js';

type Range = LossReport['ranges'][number];

function range(fromIndex: number, throughIndex: number, fields: Partial<Range> = {}): Range {
  return { fromIndex, throughIndex, hasMembership: false, queues: [], ...fields };
}

/** A replica that has applied its 20 entries, of which 5 through 7 are damaged. */
const DAMAGED: LossReport = {
  firstIndex: 1,
  lastIndex: 20,
  appliedIndex: 20,
  ranges: [range(5, 7)],
  parts: [],
  headerlessCount: 0,
  recordsTerm: 2,
  isWritable: false,
  hasAskedAll: true,
  changedTopic: '',
  isRebuildingQueues: false,
};

const reportsOf = (reports: (Partial<LossReport> | null)[]) =>
  new Map(reports.map((one, id) => [id, one && { ...DAMAGED, ...one }]));
const plan = (...reports: (Partial<LossReport> | null)[]) =>
  planLoss('broker-a', reportsOf(reports), async () => null);

test.each<[string, (Partial<LossReport> | null)[], string]>([
  ['a replica is down', [{}, null], 'replica 1 of broker-a does not respond'],
  ['a replica knows no damage', [{}, { ranges: [] }], 'intact copy of entry 5'],
  ['a replica has one of the entries', [{}, { ranges: [range(5, 5), range(7, 9)] }], 'of entry 6'],
  ['no round of repair has ended', [{ hasAskedAll: false }], 'still asking'],
  ['the membership is lost', [{}, { ranges: [range(5, 7, { hasMembership: true })] }], 'replicas'],
  [
    'the leader writes after an unapplied entry',
    [{ appliedIndex: 6, isWritable: true }],
    'Restart',
  ],
  ['an unapplied entry changed a topic', [{ appliedIndex: 4, changedTopic: 'T' }], 'topic T'],
])('a loss is refused if %s', async (_, reports, reason) => {
  await expect(plan(...reports)).rejects.toThrow(reason);
});

test('a replica that has deleted the entries, or never had them, has no copy', async () => {
  const deleted = { ranges: [], firstIndex: 8, recordsTerm: 3 };
  const empty = { ranges: [], lastIndex: 0, appliedIndex: 0 };
  expect(await plan(deleted, { appliedIndex: 4 }, empty)).toMatchObject({
    nodeId: 1,
    appliedIndex: 20,
    recordsTerm: 3,
  });
});

test('the replica that knows the sizes of the entries writes the tombstones', async () => {
  expect(await plan({ headerlessCount: 3 }, {})).toMatchObject({
    nodeId: 1,
    hasLostHeaders: false,
  });
});

test('the lost offsets of all replicas are merged, without those of other damage', async () => {
  const queues = (fromOffset: number, endOffset: number, queueId = 0) => ({
    queues: [{ topic: 'T', queueId, fromOffset, endOffset }],
  });
  const { queues: lost } = (await plan(
    { ranges: [range(5, 7, queues(3, 6))] },
    { ranges: [range(5, 7, queues(3, 5, 1))] },
    { ranges: [range(5, 7, queues(5, 8)), range(12, 12, queues(30, 31))] },
  ))!;
  expect(lost).toEqual([...queues(3, 8).queues, ...queues(3, 5, 1).queues]);
});

test.each<[string, Partial<LossReport>, boolean]>([
  ['has complete ConsumeQueues', {}, false],
  ['rebuilds them too', { isRebuildingQueues: true }, true],
  ['has not applied the entries', { appliedIndex: 6 }, true],
  ['has deleted the entries', { ranges: [], firstIndex: 8 }, true],
])(
  'a replica rebuilds its ConsumeQueues, and the other %s',
  async (_, other, isRebuildingQueues) => {
    expect(await plan({ isRebuildingQueues: true }, other)).toMatchObject({ isRebuildingQueues });
  },
);

describe('another replica has intact entries at the damaged indexes', () => {
  /** Entries 5 through 7 have lost their headers. Entry 4 has term 2, and entry 8 has term 5. */
  const HOLE: DamagedPart = {
    fromIndex: 5,
    throughIndex: 7,
    anchorIndex: 8,
    minTerm: 2,
    maxTerm: 5,
    fromPosition: 1_000,
    endPosition: 2_000,
  };
  const KNOWN_TERM = { anchorIndex: 5, minTerm: 5, fromPosition: 0, endPosition: 0 };
  const EXACT = {
    throughIndex: 7,
    firstTerm: 2,
    lastTerm: 2,
    fromPosition: 1_000,
    endPosition: 2_000,
  };
  interface Case {
    readonly part?: Partial<DamagedPart>;
    readonly writer?: Partial<LossReport>;
    readonly other?: Partial<LossReport>;
    readonly extent?: Partial<LogExtent> | null;
  }
  const requests: LogExtentRequest[] = [];
  const planOf = ({ part, writer, other, extent }: Case) =>
    planLoss(
      'broker-a',
      reportsOf([
        { parts: [{ ...HOLE, ...part }], ...writer },
        { ranges: [], lastIndex: 7, appliedIndex: 4, ...other },
      ]),
      async (_, request) => {
        requests.push(request);
        return extent === null ? null : { ...EXACT, ...extent };
      },
    );

  test.each<[string, Case, fromIndex: number, throughIndex: number]>([
    ['fill the hole', {}, 5, 7],
    ['fill it with several terms', { extent: { firstTerm: 3, lastTerm: 4 } }, 5, 7],
    ['start it', { extent: { throughIndex: 5, endPosition: 1_888 } }, 5, 5],
    ['end it', { other: { firstIndex: 6 }, extent: { fromPosition: 1_056 } }, 6, 7],
  ])('they are offered as a copy if they %s', async (_, facts, fromIndex, throughIndex) => {
    const copy = { nodeId: 1, fromIndex, throughIndex, lastTerm: facts.extent?.lastTerm ?? 2 };
    expect(await planOf(facts)).toMatchObject({ nodeId: 0, copy, ranges: [copy], queues: [] });
  });

  test.each<[string, Case]>([
    ['start elsewhere', { extent: { fromPosition: 999 } }],
    ['end earlier', { extent: { endPosition: 1_999 } }],
    ['end later', { extent: { endPosition: 2_001 } }],
    ['leave no space for the rest', { extent: { throughIndex: 5, endPosition: 1_889 } }],
    ['are older than the previous entry', { extent: { firstTerm: 1 } }],
    ['are newer than the anchor', { extent: { firstTerm: 6, lastTerm: 6 } }],
    ['lack the known term of the last one', { part: { anchorIndex: 7 } }],
    ['lack the term that the headers have', { part: KNOWN_TERM }],
  ])('they are no copy, and the loss is accepted, if they %s', async (_, facts) => {
    const ranges = [{ fromIndex: 5, throughIndex: 7 }];
    expect(await planOf(facts)).toMatchObject({ nodeId: 0, copy: null, ranges });
  });

  test.each<[string, Case]>([
    ['they reach the term of the anchor', { extent: { lastTerm: 5 } }],
    [
      'they have the term of the headers',
      { part: KNOWN_TERM, extent: { firstTerm: 5, lastTerm: 5 } },
    ],
    ['that replica leads', { other: { isWritable: true } }],
    ['that replica cannot describe them', { extent: null }],
    ['the damaged replica has not asked for them yet', { writer: { hasAskedAll: false } }],
    ['the damaged replica reports no terms', { writer: { parts: [] } }],
    ['it reports only the terms of later entries', { part: { fromIndex: 6 } }],
  ])('the operator must wait for the repair if %s', async (_, facts) => {
    await expect(planOf(facts)).rejects.toThrow('may have an intact copy of entry 5. Wait');
  });

  test('only those before its own damage are compared', async () => {
    await planOf({ other: { ranges: [range(7, 7)] } });
    expect(requests.at(-1)).toEqual({ fromIndex: 5, throughIndex: 6, maxTerm: 5 });
  });

  test.each([5, 6])(
    'those applied through %d are offered, although the rest does not fit',
    async (appliedIndex) => {
      const reports = reportsOf([{ parts: [HOLE] }, { ranges: [], lastIndex: 7, appliedIndex }]);
      const extentOf = async (_: number, { throughIndex }: LogExtentRequest) => ({
        ...EXACT,
        throughIndex,
        endPosition: 1_000 + 100 * (throughIndex - 4),
      });
      const { copy } = (await planLoss('broker-a', reports, extentOf))!;
      expect(copy).toEqual({ nodeId: 1, fromIndex: 5, throughIndex: appliedIndex, lastTerm: 2 });
    },
  );

  test('of two copies that fit, the one of the later term is offered', async () => {
    const reports = reportsOf([{ parts: [HOLE] }, { ranges: [] }, { ranges: [] }]);
    const extentOf = async (nodeId: number) => ({ ...EXACT, lastTerm: nodeId + 1 });
    const { copy } = (await planLoss('broker-a', reports, extentOf))!;
    expect(copy).toMatchObject({ nodeId: 2, lastTerm: 3 });
  });
});
