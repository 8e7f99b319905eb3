import { expect, test } from '@jest/globals';
import { Slicer, systemClock } from '@raftmq/base';
import { type RetentionLimits } from '@raftmq/broker-store/schema';
import { type TopicRow } from '../../state/tables/tables.js';
import { planRetention, type Oldest, type RetentionFacts } from './disk-policy.js';
import { type TopicUsage } from './topic-usage.js';

/** One percent of a disk, and one message. */
const UNIT_BYTES = 1_000;

function topicOf(name: string, consumed: number, unconsumed: number): TopicUsage {
  const queues = [{ startOffset: 0, endOffset: consumed + unconsumed }];
  const sizeBytes = (consumed + unconsumed) * UNIT_BYTES;
  return {
    topic: { config: { name }, queues } as TopicRow,
    consumedEnds: [consumed],
    hasBacklog: unconsumed > 0,
    lags: new Map(),
    retentionMs: 0,
    sizeBytes,
    localBytes: sizeBytes,
    logBytes: 0,
    s3Bytes: 0,
    backlogBytes: unconsumed * UNIT_BYTES,
  };
}

type Changes = Partial<RetentionFacts & RetentionLimits & { otherPercent: number }>;

/** The plan for a consumed topic `read` and an unconsumed topic `behind`, in words. */
async function planFor(read: number, behind: number, changes: Changes): Promise<string> {
  const { retentionBytes = 0, diskRetention = 'consumed', otherPercent = 0 } = changes;
  const storeBytes = (read + behind) * UNIT_BYTES;
  const sizes = { totalBytes: 100 * UNIT_BYTES, usedBytes: storeBytes + otherPercent * UNIT_BYTES };
  const plan = await new Slicer(systemClock).run(
    planRetention({
      disks: [{ ...sizes, storeBytes, cleanupPercent: 70, refusePercent: 90 }],
      topics: [topicOf('read', read, 0), topicOf('behind', 0, behind)],
      limits: { retentionMs: 1e9, retentionBytes, diskRetention },
      knowsReaders: true,
      waiting: new Map(),
      hasBucket: false,
      logBytes: storeBytes,
      blockedSegment: null,
      ...changes,
    }),
  );
  const names = (all: readonly TopicUsage[]): string =>
    all.map(({ topic }) => topic.config.name).join();
  const oldest = (one: Oldest | null): string[] =>
    one === null ? [] : [`oldest ${one.sizeBytes / UNIT_BYTES} of ${names(one.topics)}`];
  return [
    ...(plan.segment === null ? [] : ['segment']),
    ...plan.consumed.map(({ topic, starts }) => `trim ${starts[0]} of ${topic.config.name}`),
    ...oldest(plan.unconsumed),
    ...oldest(plan.oversize),
    ...(plan.refused.length === 0 ? [] : [`refuse ${names(plan.refused)}`]),
  ].join('; ');
}

const ALL = { diskRetention: 'all' } as const;
const BLOCKED = { blockedSegment: { start: 0, end: 50 * UNIT_BYTES } };

test.each<[read: number, behind: number, Changes, plan: string]>([
  [50, 20, {}, ''],
  [50, 25, {}, 'trim 7 of read'],
  [50, 25, { diskRetention: 'off' }, ''],
  [50, 25, { knowsReaders: false }, ''],
  [50, 25, { hasBucket: true }, ''],
  [50, 32, { hasBucket: true }, 'trim 4 of read'],
  [5, 2, { otherPercent: 90, ...ALL }, ''],
  [2, 87, {}, 'trim 2 of read; refuse behind'],
  [2, 87, { diskRetention: 'off' }, 'refuse behind'],
  [2, 87, ALL, 'trim 2 of read; oldest 4 of behind'],
  [2, 80, ALL, 'trim 2 of read'],
  [50, 37, { knowsReaders: false, ...ALL }, 'trim 4 of read'],
  [0, 88, BLOCKED, 'refuse behind'],
  [0, 88, { ...BLOCKED, ...ALL }, 'segment; oldest 5 of behind'],
  [10, 10, { retentionBytes: 15 * UNIT_BYTES }, 'oldest 5 of read,behind'],
  [10, 10, { retentionBytes: 15 * UNIT_BYTES, waiting: new Map([['behind', [0]]]) }, ''],
])('%i percent consumed and %i unconsumed, with %j: "%s"', async (read, behind, changes, plan) => {
  expect(await planFor(read, behind, changes)).toBe(plan);
});
