import { expect, test } from '@jest/globals';
import { silentLogger, type Clock } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { EMPTY_REPORT, type MemberReport } from '@raftmq/protocol';
import { StopCheck, type OtherReplica, type StopCheckOptions } from './stop-check.js';

type Own = Partial<ReturnType<StopCheckOptions['status']>>;
const UP: OtherReplica = {
  term: 1,
  leaderId: 0,
  lastIndex: 1_000,
  connectedIds: [0, 1, 2, 3, 4],
  recovery: 'none',
  installedBytes: 0,
  appliedIndex: 1_000,
  stopState: 'running',
  storageCondition: '',
  isDiskHanging: false,
  witness: null,
};

/** Timers fire at once, and advance the time. */
function fastClock(): Clock {
  let nowMs = 0;
  return {
    monotonicMs: () => nowMs,
    wallMs: () => nowMs,
    setTimer: (delayMs, fire) => {
      nowMs += delayMs;
      const timer = setTimeout(fire, delayMs / 250);
      return () => clearTimeout(timer);
    },
  };
}

/** The other members run a build without reports, so that their status decides. `failover.slow.test.ts` has reports. */
function checkOf(
  size: number,
  statusOf: (id: number) => OtherReplica | null,
  own: Own = {},
  clock = fastClock(),
): StopCheck {
  const members = Array.from({ length: size }, (_, id) => ({ id, voter: true, address: '' }));
  const { id = 0, leaderId = 0, witness = null } = own;
  const otherIds = [...members, ...(witness === null ? [] : [witness])]
    .map((member) => member.id)
    .filter((other) => other !== id);
  const report: MemberReport = {
    ...EMPTY_REPORT,
    nodeId: id,
    leaderId: leaderId ?? -1,
    recovery: 'none',
    stateIndex: 1_000,
    voters: members.map((member) => member.id),
    reachedIds: otherIds,
    ...(witness && { witnessId: witness.id, isWitnessVoter: true, soleId: witness.soleId ?? -1 }),
  };
  return new StopCheck({
    status: () => ({
      id,
      members,
      leaderId,
      recovery: 'none',
      peersConnected: [],
      witness,
      ...own,
    }),
    reports: () => Promise.resolve([report]),
    olderIds: () => otherIds,
    statusOf: (id) => Promise.resolve(statusOf(id)),
    draining: () => false,
    maxLagEntries: 100,
    clock,
    logger: silentLogger,
  });
}

const obstacleWith = (others: readonly (Partial<OtherReplica> | null)[], own?: Own) =>
  checkOf(
    others.length + 1,
    (id) => (others[id - 1] === null ? null : { ...UP, ...others[id - 1] }),
    own,
  ).obstacle();

test.each<[string, (Partial<OtherReplica> | null)[], Own?]>([
  ['it is the only replica', []],
  ['a majority remains', [{}, {}]],
  ['three of five remain', [{}, {}, null, {}]],
  ['its own vote does not count', [{}, null], { recovery: 'lost-disk' }],
  ['there is no quorum to keep', [{ leaderId: -1 }, null, null, null], { leaderId: null }],
])('a replica may stop if %s', async (...[, others, own]) => {
  expect(await obstacleWith(others, own)).toBeNull();
});

test.each<[string, Partial<OtherReplica> | null, Own?]>([
  ['does not respond', null],
  ['is stopping', { stopState: 'stopping' }],
  ['is recovering', { recovery: 'lost-disk' }],
  ['is installing a snapshot', { installedBytes: 1 }],
  ['has a hanging disk', { isDiskHanging: true }],
  ['is far behind', { appliedIndex: 899 }],
])('one of three replicas must not stop while another %s', async (...[problem, other, own]) => {
  expect(await obstacleWith([{}, other], own)).toBe(
    `there would be no leader without it, because member 2 ${problem}`,
  );
});

test('a replica must not stop while the others do not reach each other', async () => {
  expect(await obstacleWith([{}, { connectedIds: [0] }])).toContain('members 1 and 2 do not reach');
});

const PAIR: Own = {
  members: [
    { id: 0, voter: false, address: '', slave: 'sync' },
    { id: 1, voter: true, address: '' },
  ],
  peersConnected: [1],
};

test.each([
  ['damaged', 'has unrepaired damage'],
  ['rebuilding', 'is rebuilding its data'],
])('no replica may stop while another one is %s', async (storageCondition, problem) => {
  const reason = `replica 1 ${problem}, and this replica may hold the only intact copy`;
  expect(await obstacleWith([{ storageCondition }, {}])).toBe(reason);
  expect(await obstacleWith([{ storageCondition }, {}, {}, {}])).toBe(reason);
  expect(await obstacleWith([{ storageCondition }], PAIR)).toBe(reason);
  expect(await obstacleWith([{}], PAIR)).toBeNull();
  const stopping = { ...UP, stopState: 'waiting', storageCondition };
  expect(await checkOf(3, () => stopping).wait(1)).toBe(true);
});

test('of two replicas that are told to stop at once, one waits until the other is back', async () => {
  const stopped: number[] = [];
  const statusOf = (id: number): OtherReplica => ({ ...UP, stopState: checks[id]!.state });
  const checks = [0, 1, 2].map((id) => checkOf(3, statusOf, { id }));
  for (const id of [1, 2]) void checks[id]!.wait(Infinity).then(() => stopped.push(id));
  await waitFor(() => stopped.length > 0 && checks[3 - stopped[0]!]!.state === 'waiting');
  expect(await checks[3 - stopped[0]!]!.obstacle()).toContain('is stopping');
  expect(stopped).toHaveLength(1);
  checks[stopped[0]!] = checkOf(3, statusOf);
  await waitFor(() => stopped.length === 2);
});

test.each([
  ['after its timeout', UP, 100_000],
  ['sooner if no connected replica responds', null, 45_000],
])('the wait ends %s', async (_, other, expectedMs) => {
  const clock = fastClock();
  await checkOf(3, (id) => (id === 1 ? other : null), { peersConnected: [1] }, clock).wait(100_000);
  expect(Math.floor(clock.monotonicMs() / 1_000) * 1_000).toBe(expectedMs);
});

const WITNESS = {
  id: 2,
  voter: true,
  address: '',
  soleId: null,
  isActive: true,
  isConnected: true,
  canFailOver: true,
  formatVersionMax: 0,
};
const AT_LEADER = { ...WITNESS, soleId: -1 };
const FOLLOWER = { leaderId: 1, witness: { ...WITNESS, isActive: false, canFailOver: false } };

test.each<[string, Partial<OtherReplica> | null, Own, string | null]>([
  ['a leader whose follower can take over', { witness: AT_LEADER }, { witness: WITNESS }, null],
  ['a follower', { witness: AT_LEADER, leaderId: 1 }, FOLLOWER, null],
  [
    'an outdated follower',
    { witness: { ...AT_LEADER, soleId: 1, canFailOver: false }, leaderId: 1 },
    FOLLOWER,
    null,
  ],
  [
    'a sole copy',
    null,
    { witness: { ...WITNESS, soleId: 0 } },
    'there would be no leader without it, because member 1 does not respond',
  ],
  [
    'a leader whose last mark is not stored',
    { witness: AT_LEADER },
    { witness: { ...WITNESS, canFailOver: false } },
    'there would be no leader without it, because member 1 lacks the newest messages',
  ],
  [
    'a follower whose leader lacks the witness',
    { witness: { ...AT_LEADER, isActive: false } },
    FOLLOWER,
    'there would be no leader without it, because member 2 does not respond',
  ],
])('with a witness, the obstacle for %s', async (...[, other, own, obstacle]) => {
  expect(await obstacleWith([other], own)).toBe(obstacle);
});

test.each<[string, number, Own]>([
  ['one of three replicas', 3, {}],
  ['a replica with a witness', 2, { witness: WITNESS }],
])('%s stops with all the others only if it is told to', async (...[, size, own]) => {
  const check = checkOf(size, (id) => (id === 1 ? { ...UP, stopState: 'stopping' } : null), own);
  expect(await check.obstacle()).toBe('every other running replica is stopping');
  expect(await check.wait(1)).toBe(true);
});
