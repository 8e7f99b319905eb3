import { expect, test } from '@jest/globals';
import { ManualClock } from '../../testing/single-node.js';
import { LogFreshness } from './log-freshness.js';

function follower(electionTimeoutMs = 1_000) {
  const clock = new ManualClock();
  const status = {
    role: 'follower' as const,
    writable: false,
    leaderId: 1 as number | null,
    leaderCommitIndex: 0,
    appliedIndex: 5,
    isWithoutMaster: false,
  };
  const freshness = new LogFreshness(() => status, clock, electionTimeoutMs);
  freshness.task.start(0);
  const isFreshAfter = (ms: number): Promise<boolean> =>
    clock.advance(ms).then(() => freshness.isCurrent);
  return { status, isFreshAfter, freshness, clock };
}

test('a restarted replica is fresh only when it has applied what the leader has committed', async () => {
  const { status, isFreshAfter } = follower();
  expect(await isFreshAfter(100)).toBe(false);
  status.leaderCommitIndex = 900;
  expect(await isFreshAfter(100)).toBe(false);
  Object.assign(status, { appliedIndex: 900, leaderCommitIndex: 950 });
  expect(await isFreshAfter(100)).toBe(true);
  // It keeps its leader, but falls behind.
  expect(await isFreshAfter(5_000)).toBe(false);
});

test.each([
  [1_000, 5_000],
  [300, 5_000],
  [5_000, 25_000],
])(
  'with an election timeout of %i ms, it stays fresh for %i ms without a leader',
  async (timeoutMs, staleMs) => {
    const { status, isFreshAfter } = follower(timeoutMs);
    status.leaderCommitIndex = 5;
    expect(await isFreshAfter(100)).toBe(true);
    status.leaderId = null;
    expect(await isFreshAfter(staleMs - 100)).toBe(true);
    expect(await isFreshAfter(100)).toBe(false);
    status.leaderId = 2;
    expect(await isFreshAfter(100)).toBe(true);
  },
);

test('a slave without its master trusts its users for an hour after it last compared them', async () => {
  const { status, freshness, clock } = follower();
  const after = async (ms: number): Promise<string> => {
    // The samples of a whole hour would only repeat the last one.
    freshness.task.stop();
    await clock.advance(ms - 100);
    freshness.task.start(0);
    await clock.advance(100);
    return freshness.ofUsers;
  };
  Object.assign(status, { leaderId: null, isWithoutMaster: true });
  expect(await after(100)).toBe('trusted');
  expect(await after(3_599_000)).toBe('trusted');
  expect(await after(1_000)).toBe('outdated');
  freshness.confirm();
  expect(await after(3_599_000)).toBe('trusted');
  status.isWithoutMaster = false;
  freshness.confirm();
  expect(await after(5_000)).toBe('outdated');
});
