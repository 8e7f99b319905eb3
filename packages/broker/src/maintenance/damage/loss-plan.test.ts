import { expect, test } from '@jest/globals';
import { planLoss } from './loss-plan.js';
import { type LossReport } from './loss-report.js';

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
  headerlessCount: 0,
  recordsTerm: 2,
  isWritable: false,
  hasAskedAll: true,
  changedTopic: '',
  isRebuildingQueues: false,
};

const plan = (...reports: (Partial<LossReport> | null)[]) =>
  planLoss('broker-a', new Map(reports.map((one, id) => [id, one && { ...DAMAGED, ...one }])));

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
])('a loss is refused if %s', (_, reports, reason) => {
  expect(() => plan(...reports)).toThrow(reason);
});

test('a replica that has deleted the entries, or never had them, has no copy', () => {
  const deleted = { ranges: [], firstIndex: 8, recordsTerm: 3 };
  const empty = { ranges: [], lastIndex: 0, appliedIndex: 0 };
  expect(plan(deleted, { appliedIndex: 4 }, empty)).toMatchObject({
    nodeId: 1,
    appliedIndex: 20,
    recordsTerm: 3,
  });
});

test('the replica that knows the sizes of the entries writes the tombstones', () => {
  expect(plan({ headerlessCount: 3 }, {})).toMatchObject({ nodeId: 1, hasLostHeaders: false });
});

test('the lost offsets of all replicas are merged, without those of other damage', () => {
  const queues = (fromOffset: number, endOffset: number, queueId = 0) => ({
    queues: [{ topic: 'T', queueId, fromOffset, endOffset }],
  });
  const { queues: lost } = plan(
    { ranges: [range(5, 7, queues(3, 6))] },
    { ranges: [range(5, 7, queues(3, 5, 1))] },
    { ranges: [range(5, 7, queues(5, 8)), range(12, 12, queues(30, 31))] },
  )!;
  expect(lost).toEqual([...queues(3, 8).queues, ...queues(3, 5, 1).queues]);
});

test.each<[string, Partial<LossReport>, boolean]>([
  ['has complete ConsumeQueues', {}, false],
  ['rebuilds them too', { isRebuildingQueues: true }, true],
  ['has not applied the entries', { appliedIndex: 6 }, true],
  ['has deleted the entries', { ranges: [], firstIndex: 8 }, true],
])('a replica rebuilds its ConsumeQueues, and the other %s', (_, other, isRebuildingQueues) => {
  expect(plan({ isRebuildingQueues: true }, other)).toMatchObject({ isRebuildingQueues });
});
