import { expect, test } from '@jest/globals';
import { silentLogger, type Clock } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { StopCheck, type OtherReplica, type StopCheckOptions } from './stop-check.js';

type Own = Partial<ReturnType<StopCheckOptions['status']>>;
const UP: OtherReplica = {
  leaderId: 0,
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

function checkOf(
  size: number,
  statusOf: (id: number) => OtherReplica | null,
  own: Own = {},
  clock = fastClock(),
): StopCheck {
  const members = Array.from({ length: size }, (_, id) => ({ id, voter: true, address: '' }));
  return new StopCheck({
    status: () => ({
      id: 0,
      members,
      leaderId: 0,
      recovery: 'none',
      commitIndex: 1_000,
      peersConnected: [],
      witness: null,
      ...own,
    }),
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
  ['the whole group is stopping', [{ stopState: 'waiting' }, null]],
])('a replica may stop if %s', async (...[, others, own]) => {
  expect(await obstacleWith(others, own)).toBeNull();
});

test.each<[string, Partial<OtherReplica> | null, Own?]>([
  ['does not respond', null],
  ['is stopping', { stopState: 'stopping' }],
  ['is recovering', { recovery: 'lost-disk' }],
  ['is installing a snapshot', { installedBytes: 1 }],
  ['has a hanging disk', { isDiskHanging: true }],
  ['is 101 entries behind', { appliedIndex: 899 }],
  ['knows no leader', { leaderId: -1 }, { leaderId: null }],
])('one of three replicas must not stop while another %s', async (...[problem, other, own]) => {
  expect(await obstacleWith([{}, other], own)).toBe(
    `only 1 of 3 replicas would remain, and 2 are needed: replica 2 ${problem}`,
  );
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
  const stopping = { stopState: 'waiting' };
  expect(await obstacleWith([{ storageCondition, ...stopping }, stopping])).toBeNull();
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
  ['a leader whose follower can take over', {}, { witness: WITNESS }, null],
  ['a follower', { witness: AT_LEADER }, FOLLOWER, null],
  ['an outdated follower', { witness: { ...AT_LEADER, soleId: 1 } }, FOLLOWER, null],
  ['a leader in a group that is stopping', { stopState: 'waiting' }, { witness: WITNESS }, null],
  [
    'a sole copy',
    null,
    { witness: { ...WITNESS, soleId: 0 } },
    'only this replica has the newest messages: replica 1 does not respond',
  ],
  [
    'a leader whose last mark is not stored',
    {},
    { witness: { ...WITNESS, canFailOver: false } },
    'replica 1 cannot take over yet',
  ],
  [
    'a follower whose leader lacks the witness',
    { witness: { ...AT_LEADER, isActive: false } },
    FOLLOWER,
    'witness 2 does not respond, or is not admitted',
  ],
])('with a witness, the obstacle for %s', async (...[, other, own, obstacle]) => {
  expect(await obstacleWith([other], own)).toBe(obstacle);
});
