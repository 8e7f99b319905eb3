import { expect, test } from '@jest/globals';
import { type MembershipReport } from '@raftmq/protocol';
import { planAdditions, planRemovals } from './membership.js';
import { type Release } from './release.js';

const releaseOf = (replicas: number, ...brokerGroups: string[]): Release => ({
  name: 'mq',
  domain: 'ns.svc',
  replicas,
  brokerGroups,
});

/** The reports of the running replicas of a group with these voters. */
function group(
  brokerGroup: string,
  voters: readonly number[],
  running = voters,
  more: Partial<MembershipReport> = {},
): [string, MembershipReport[]] {
  const reportOf = (nodeId: number): MembershipReport => ({
    brokerGroup,
    nodeId,
    term: 1,
    leaderId: running[0]!,
    commitIndex: 9,
    isLogged: true,
    participates: voters.includes(nodeId),
    removed: [],
    brokerGroups: [brokerGroup],
    members: voters.map((id) => ({ id, voter: true })),
    ...more,
  });
  return [brokerGroup, running.map(reportOf)];
}

const THREE = [0, 1, 2];
const FIVE = [0, 1, 2, 8, 9];
const TWO_GROUPS = { brokerGroups: ['a', 'b'] };

test('nothing is removed from a release that is new, down, or unchanged', () => {
  for (const groups of [[], [group('a', THREE, [1], { leaderId: null })], [group('a', THREE)]])
    expect(planRemovals(releaseOf(3, 'a'), new Map(groups))).toEqual({
      replicas: [],
      brokerGroups: [],
    });
});

test('the replicas of the last pods, and broker groups that are not listed, are removed', () => {
  const members = FIVE.map((id) => ({ id, voter: id !== 8 }));
  const groups = [group('a', FIVE, FIVE, { ...TWO_GROUPS, members }), group('b', FIVE)];
  expect(planRemovals(releaseOf(3, 'a'), new Map(groups))).toEqual({
    replicas: [{ brokerGroup: 'a', replicas: ['8', '9'] }],
    brokerGroups: ['b'],
  });
});

test.each([
  ['1 of them run', releaseOf(3, 'a'), group('a', FIVE, [0, 8, 9])],
  ['needs a leader', releaseOf(3, 'a'), group('a', FIVE, FIVE, { leaderId: null })],
  ['its 5 initial replicas', releaseOf(3, 'a'), group('a', FIVE, THREE, { participates: false })],
  [
    'ids for pod 4',
    releaseOf(5, 'a'),
    group('a', THREE, THREE, { removed: [4, 9, 14, 19, 24, 29] }),
  ],
  ['no existing broker group would remain', releaseOf(3, 'c'), group('a', THREE)],
  ['raftmq cluster forget b', releaseOf(3, 'a'), group('a', THREE, THREE, TWO_GROUPS)],
])('a change is refused: %s', (text, release, reports) => {
  expect(() => planRemovals(release, new Map([reports]))).toThrow(text);
});

test('a running pod is added under its own node id, without waiting for the others', () => {
  const reports = new Map([group('a', THREE, [...THREE, 3, 9], { removed: [3, 4] })]);
  const host = 'mq-a-4.mq-a-pods.ns.svc';
  expect(planAdditions(releaseOf(5, 'a', 'b'), reports)).toEqual({
    additions: [{ brokerGroup: 'a', replicas: [`9@${host}:10912@${host}:8081`] }],
    awaited: ['the pod mq-a-3', 'a leader of b'],
  });
});

const WITNESS = { witness: { id: 2, voter: true } };

test('a witness is neither turned on nor off, and an unchanged release removes nothing', () => {
  const withWitness = new Map([group('a', [0, 1], [0, 1], WITNESS)]);
  expect(planRemovals(releaseOf(2, 'a'), withWitness).replicas).toEqual([]);
  for (const replicas of [1, 3])
    expect(() => planRemovals(releaseOf(replicas, 'a'), withWitness)).toThrow('with a witness');
  expect(() => planRemovals(releaseOf(2, 'a'), new Map([group('a', THREE)]))).toThrow(
    'without a witness',
  );
});

test('a release with two replicas waits until the witness votes', () => {
  const awaited = (more: Partial<MembershipReport>): readonly string[] =>
    planAdditions(releaseOf(2, 'a'), new Map([group('a', [0, 1], [0, 1], more)])).awaited;
  expect(awaited(WITNESS)).toEqual([]);
  for (const more of [{}, { witness: { id: 2, voter: false } }])
    expect(awaited(more)).toEqual([expect.stringContaining('mq-a-witness-0')]);
});
