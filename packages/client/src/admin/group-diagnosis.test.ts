import { expect, test } from '@jest/globals';
import {
  diagnoseGroup,
  type DeliveryOutcomes,
  type GroupDiagnosisCode,
  type GroupFacts,
  type OpenMessage,
  type Subscription,
} from './group-diagnosis.js';

const outcomes = (succeeded: number, failed: number): DeliveryOutcomes => ({
  delivered: succeeded + failed,
  succeeded,
  failed,
});

/** By default, a group with one member and no lag. */
function factsOf(changes: Partial<GroupFacts>, inTopic: Partial<Subscription> = {}): GroupFacts {
  const subscription: Subscription = {
    topic: 't',
    lag: 0,
    lagEstimated: false,
    lagMs: 0,
    inFlight: 0,
    retrying: 0,
    inRate: 0,
    outRate: 0,
    unreadable: false,
    filter: '*',
    unmatched: 0,
    blocker: null,
    blockerKind: 0,
    unservedMs: -1,
    lateAfterMs: 0,
    unsubscribed: false,
    waitReason: '',
    ...inTopic,
  };
  return {
    name: 'g',
    paused: false,
    maxAttempts: 17,
    members: 1,
    subscriptions: [subscription],
    conflictTopic: '',
    sharedClientId: '',
    recentDeadLetters: 0,
    recentMessages: 0,
    delayedRetries: 0,
    lastMinute: outcomes(0, 0),
    lastHour: outcomes(0, 0),
    refusedFilter: null,
    tags: [],
    missing: [],
    stalledAfterMs: 15_000,
    unsubscribed: [],
    lane: null,
    orderly: false,
    rateLimited: false,
    ...changes,
  };
}

const late = { lag: 40, lagMs: 45_000 };
const holding = (
  blockerKind: Subscription['blockerKind'],
  heldMs: number,
  attempt: number | null = 1,
): Partial<Subscription> => {
  const place = { brokerGroup: 'a', topic: 't', queueId: 3, queueOffset: 1, messageId: null };
  return {
    ...late,
    blockerKind,
    blocker: { ...place, heldMs, openMs: heldMs, attempt } as OpenMessage,
  };
};
const failedEarlier = { lastHour: outcomes(0, 400), delayedRetries: 100 };

test.each<[string, GroupFacts, GroupDiagnosisCode]>([
  ['most deliveries fail', factsOf({ lastMinute: outcomes(10, 11) }), 'failing-consumer'],
  ['some fail', factsOf({ lastMinute: outcomes(50, 11), delayedRetries: 11 }), 'retrying'],
  ['too few fail to tell', factsOf({ lastMinute: outcomes(0, 4) }), 'healthy'],
  [
    'all fail during a deployment',
    factsOf({ lastMinute: outcomes(0, 9), conflictTopic: 't' }),
    'failing-consumer',
  ],
  ['all failed, and the next retry is far off', factsOf(failedEarlier), 'failing-consumer'],
  ['the listener was fixed', factsOf({ ...failedEarlier, lastMinute: outcomes(1, 0) }), 'retrying'],
  ['the retries have succeeded', factsOf({ ...failedEarlier, delayedRetries: 0 }), 'healthy'],
  [
    'all became dead letters',
    factsOf({ lastMinute: outcomes(0, 9), recentDeadLetters: 9 }),
    'dead-lettering',
  ],
  ['idle after a failover', factsOf({}, { ...late, unservedMs: 100_000 }), 'reconnecting'],
  [
    'behind by less than it usually takes',
    factsOf({}, { ...late, lateAfterMs: 60_000 }),
    'healthy',
  ],
  [
    'behind in a topic that it has left',
    factsOf({ unsubscribed: factsOf({}, late).subscriptions }),
    'unsubscribed-topic',
  ],
  ['held by a migration', factsOf({}, { ...late, waitReason: 'migration' }), 'held-back'],
  ['held only briefly', factsOf({}, { lag: 1, lagMs: 10, waitReason: 'fence' }), 'healthy'],
  ['still idle much later', factsOf({}, { ...late, unservedMs: 200_000 }), 'idle-members'],
  [
    'held since before a failover',
    factsOf({}, { ...holding(2, 45_000), unservedMs: 40_000 }),
    'reconnecting',
  ],
  [
    'held since after a failover',
    factsOf({}, { ...holding(2, 20_000), unservedMs: 40_000 }),
    'stuck-consumer',
  ],
])('%s', (_, facts, code) => {
  const diagnosis = diagnoseGroup(facts);
  expect(diagnosis.code).toBe(code);
  expect(/skip|reset|delete/i.test(diagnosis.remedy)).toBe(code === 'unsubscribed-topic');
});

test('a skip, which keeps the message as a dead letter, is offered only for a blocked queue', () => {
  const remedy = (blockerKind: 2 | 3, attempt: number | null): string =>
    diagnoseGroup(factsOf({}, holding(blockerKind, 900_000, attempt))).remedy;
  for (const attempt of [null, 9]) expect(remedy(3, attempt)).toContain('"raftmq consumer skip g');
  expect(remedy(2, null)).not.toContain('skip');
});

test('a group that a quota holds back is a warning only if it cannot catch up', () => {
  const stateOf = (inTopic: Partial<Subscription>): unknown => {
    const behind = { lag: 900, lagMs: 600_000, ...inTopic };
    const { code, severity } = diagnoseGroup(factsOf({ rateLimited: true }, behind));
    return [code, severity];
  };
  expect(stateOf({ inRate: 0, outRate: 0 })).toEqual(['rate-limited', 'ok']);
  expect(stateOf({ inRate: 20, outRate: 10, filter: 'TAG a' })).toEqual(['rate-limited', 'ok']);
  expect(stateOf({ inRate: 20, outRate: 10 })).toEqual(['rate-limited', 'warning']);
});
