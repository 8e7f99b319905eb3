import { beforeEach, describe, expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { raftCoreConfig } from './config.js';
import { isAfterLoss } from './entry.js';
import { RaftCore } from './raft-core.js';
import { entriesOfTerms } from './testing/cluster.js';
import { MemoryLog } from './testing/memory-log.js';
import { type Effects, type VoteResponse } from './types.js';

// n1 of five, with one entry of term 1.
let core: RaftCore;
let nowMs: number;

beforeEach(() => {
  nowMs = 0;
  core = new RaftCore({
    id: 1,
    voters: [1, 2, 3, 4, 5],
    config: raftCoreConfig(),
    log: new MemoryLog(entriesOfTerms([1])),
    hardState: { term: 1, votedFor: null },
    random: createPrng(1),
  });
});

function tickUntil(role: string): Effects {
  for (;;) {
    nowMs++;
    const effects = core.step({ kind: 'tick' }, nowMs, 0);
    if (core.role === role) return effects;
    if (nowMs > 10_000) throw new Error(`never became ${role}`);
  }
}

function respond(from: number, changes: Partial<VoteResponse>): Effects {
  const response = {
    kind: 'vote-response',
    from,
    to: 1,
    term: 2,
    pre: true,
    granted: true,
    logUnverified: false,
    wallMs: 0,
  } as const;
  return core.step({ kind: 'message', message: { ...response, ...changes } }, nowMs, 0);
}

function saved(): void {
  core.step({ kind: 'saved' }, nowMs, 0);
}

/** Two willing peers of four make a majority with itself. */
function becomeCandidate(): Effects {
  tickUntil('pre-candidate');
  respond(2, {});
  return respond(3, {});
}

describe('pre-candidate', () => {
  test('requests pre-votes for the next term without entering it', () => {
    const effects = tickUntil('pre-candidate');
    expect(effects.hardState).toBeNull();
    expect(effects.sendNow).toHaveLength(4);
    for (const message of effects.sendNow) {
      expect(message).toMatchObject({ kind: 'vote-request', pre: true, term: 2, lastIndex: 1 });
    }
    expect([core.term, core.leaderId]).toEqual([1, null]);
  });

  test('campaigns with a majority that includes its own pre-vote', () => {
    tickUntil('pre-candidate');
    respond(2, {});
    respond(2, {});
    expect(core.role).toBe('pre-candidate');
    const effects = respond(3, {});
    expect(core.role).toBe('candidate');
    expect(effects.hardState).toEqual({ term: 2, votedFor: 1 });
    expect(effects.sendNow).toEqual([]);
    expect(effects.sendAfterSync).toHaveLength(4);
    expect(effects.sendAfterSync[0]).toMatchObject({ pre: false, term: 2, transfer: false });
  });

  test('ignores a response to an older request', () => {
    tickUntil('pre-candidate');
    respond(2, { term: 7 });
    respond(3, { term: 7 });
    respond(4, { term: 7 });
    expect([core.role, core.term]).toEqual(['pre-candidate', 1]);
  });

  test('gives up with a majority against it, and asks again at its deadline', () => {
    tickUntil('pre-candidate');
    for (const from of [2, 3, 4]) respond(from, { term: 1, granted: false });
    expect(core.role).toBe('follower');
    tickUntil('pre-candidate');
    expect(core.term).toBe(1);
  });

  test('in an outdated term asks again soon', () => {
    tickUntil('pre-candidate');
    const refusedAtMs = nowMs;
    expect(respond(2, { term: 6, granted: false }).hardState).toEqual({ term: 6, votedFor: null });
    expect([core.role, core.term]).toEqual(['follower', 6]);
    saved();
    tickUntil('pre-candidate');
    expect(nowMs - refusedAtMs).toBeGreaterThanOrEqual(50);
    expect(nowMs - refusedAtMs).toBeLessThanOrEqual(100);
  });
});

describe('candidate', () => {
  beforeEach(() => {
    becomeCandidate();
    saved();
  });

  test('late pre-votes do not count as votes', () => {
    respond(4, {});
    respond(5, {});
    expect(core.role).toBe('candidate');
  });

  test('late pre-vote refusals do not count as vote refusals', () => {
    respond(4, { granted: false });
    respond(5, { granted: false });
    respond(4, { pre: false });
    respond(5, { pre: false });
    expect(core.role).toBe('leader');
  });

  test('leads with a majority, and starts its term with a no-op', () => {
    respond(4, { pre: false });
    respond(4, { pre: false });
    expect(core.role).toBe('candidate');
    const effects = respond(5, { pre: false });
    expect([core.role, core.leaderId, core.noopIndex]).toEqual(['leader', 1, 2]);
    expect(effects.roleChanged).toBe(true);
    expect(effects.appends).toEqual([expect.objectContaining({ index: 2, term: 2, type: 1 })]);
    expect(effects.sendNow).toHaveLength(4);
    expect(effects.sendNow[0]).toMatchObject({ kind: 'append-request', entries: effects.appends });
  });

  test('a voter cannot change its refusal', () => {
    respond(4, { pre: false, granted: false });
    respond(4, { pre: false });
    respond(5, { pre: false });
    expect(core.role).toBe('candidate');
  });

  test('follows the leader of its term', () => {
    const heartbeat = { prevIndex: 0, prevTerm: 0, commitIndex: 0, entries: [], sentAtMs: 0 };
    const message = {
      kind: 'append-request',
      from: 3,
      to: 1,
      term: 2,
      readRound: 0,
      needsInstall: false,
      wallMs: 0,
      sentBytes: 0,
    } as const;
    core.step({ kind: 'message', message: { ...message, ...heartbeat } }, nowMs, 0);
    expect([core.role, core.leaderId, core.term]).toEqual(['follower', 3, 2]);
  });

  test('without a result asks for pre-votes again, in the same term', () => {
    tickUntil('pre-candidate');
    expect(core.term).toBe(2);
  });
});

describe('with slow disks (R38)', () => {
  function askPreVote(from: number): Effects {
    const request = { kind: 'vote-request', from, to: 1, pre: true, transfer: false } as const;
    const message = {
      ...request,
      term: core.term + 1,
      lastIndex: 1,
      lastTerm: 1,
      logUnverified: false,
    };
    return core.step({ kind: 'message', message }, nowMs, 0);
  }

  test('the timeout starts when the vote is durable, and allows the voters as long', () => {
    becomeCandidate();
    expect(core.deadlineMs).toBe(Infinity);
    nowMs += 2_000;
    core.step({ kind: 'tick' }, nowMs, 0);
    expect(core.role).toBe('candidate');
    saved();
    expect(core.deadlineMs - nowMs).toBeGreaterThanOrEqual(2_150);
    expect(core.deadlineMs - nowMs).toBeLessThanOrEqual(2_450);
  });

  test('a pre-vote gets no response until the vote is durable', () => {
    becomeCandidate();
    expect(askPreVote(2).sendNow).toEqual([]);
    saved();
    expect(askPreVote(2).sendNow).toMatchObject([{ granted: true }]);
  });

  test('votes that arrive after the timeout still elect the candidate', () => {
    becomeCandidate();
    saved();
    respond(2, { pre: false });
    tickUntil('pre-candidate');
    respond(3, { pre: false });
    expect([core.role, core.term]).toEqual(['leader', 2]);
  });

  test('late votes do not elect a replica that may no longer lead', () => {
    becomeCandidate();
    saved();
    core.step({ kind: 'replica-state', participates: false }, nowMs, 0);
    for (const from of [2, 3, 4]) respond(from, { pre: false });
    expect(core.role).toBe('follower');
  });

  test.each([
    [0, 'follower'],
    [2, 'pre-candidate'],
  ])('a pre-candidate that grants the pre-vote of replica %d is a %s', (from, role) => {
    tickUntil('pre-candidate');
    expect(askPreVote(from).sendNow).toMatchObject([{ granted: true }]);
    expect(core.role).toBe(role);
  });

  test('failed elections widen the range of the timeout, up to four times', () => {
    core.step({ kind: 'tick' }, nowMs, 0);
    const timeoutsMs = Array.from({ length: 40 }, () => {
      nowMs = Math.max(core.deadlineMs, 3_000);
      core.step({ kind: 'tick' }, nowMs, 0);
      for (const from of [2, 3]) respond(from, { term: core.term + 1 });
      saved();
      return core.deadlineMs - nowMs;
    });
    expect(timeoutsMs[0]).toBeLessThanOrEqual(2_000);
    expect(timeoutsMs[1]).toBeLessThanOrEqual(3_000);
    expect(Math.max(...timeoutsMs)).toBeGreaterThan(4_000);
    expect(Math.max(...timeoutsMs)).toBeLessThanOrEqual(5_000);
  });
});

test('the first timeouts are short, and become normal after a while without success', () => {
  const asked: number[] = [];
  for (nowMs = 0; nowMs <= 20_000; nowMs++) {
    const effects = core.step({ kind: 'tick' }, nowMs, 0);
    if (effects.sendNow.length > 0) asked.push(nowMs);
  }
  expect(asked[0]).toBeLessThanOrEqual(450);
  for (let i = 1; i < asked.length; i++) {
    const waitedMs = asked[i]! - asked[i - 1]!;
    const [fromMs, throughMs] = asked[i - 1]! < 3000 ? [150, 450] : [1000, 2000];
    expect(waitedMs).toBeGreaterThanOrEqual(fromMs);
    expect(waitedMs).toBeLessThanOrEqual(throughMs);
  }
  expect(asked.length).toBeGreaterThan(15);
});

test('a broken connection to the leader: within 50 ms, again every 50 to 100 ms, for a while', () => {
  const heartbeat = { prevIndex: 0, prevTerm: 0, commitIndex: 0, entries: [], sentAtMs: 0 };
  const message = {
    kind: 'append-request',
    from: 3,
    to: 1,
    term: 2,
    readRound: 0,
    needsInstall: false,
    wallMs: 0,
    sentBytes: 0,
  } as const;
  core.step({ kind: 'message', message: { ...message, ...heartbeat } }, 5000, 0);
  core.step({ kind: 'saved' }, 5000, 0);
  core.step({ kind: 'peer-lost', peer: 3 }, 5000, 0);
  const asked: number[] = [];
  for (nowMs = 5000; nowMs <= 12_000; nowMs++) {
    const effects = core.step({ kind: 'tick' }, nowMs, 0);
    if (effects.sendNow.length > 0) asked.push(nowMs);
  }
  expect(asked[0]).toBeLessThanOrEqual(5050);
  for (let i = 1; i < asked.length; i++) {
    const waitedMs = asked[i]! - asked[i - 1]!;
    const [fromMs, throughMs] = asked[i - 1]! < 6500 ? [50, 100] : [1000, 2000];
    expect(waitedMs).toBeGreaterThanOrEqual(fromMs);
    expect(waitedMs).toBeLessThanOrEqual(throughMs);
  }
  expect(asked.length).toBeGreaterThan(15);
});

describe('voters with an unverified log (R23)', () => {
  const logUnverified = { logUnverified: true, wallMs: 1.7e12 } as const;

  test('do not count toward a majority', () => {
    tickUntil('pre-candidate');
    respond(2, logUnverified);
    respond(3, logUnverified);
    respond(4, logUnverified);
    expect(core.role).toBe('pre-candidate');
    respond(5, { granted: false, term: 1 });
    expect(core.role).toBe('follower');
  });

  test('elect a leader only together with all others, and the leader records that', () => {
    tickUntil('pre-candidate');
    for (const from of [2, 3, 4, 5]) respond(from, from === 5 ? {} : logUnverified);
    expect(core.role).toBe('candidate');
    for (const from of [2, 3, 4]) respond(from, { ...logUnverified, pre: false });
    expect(core.role).toBe('candidate');
    expect(respond(5, { pre: false }).appends.map(isAfterLoss)).toEqual([true]);
    expect(core.role).toBe('leader');
    expect(core.electedByAll).toBe(true);
  });

  test('are not needed if a majority has verified logs', () => {
    becomeCandidate();
    respond(2, { pre: false });
    respond(4, { ...logUnverified, pre: false });
    expect(core.role).toBe('candidate');
    expect(respond(3, { pre: false }).appends.map(isAfterLoss)).toEqual([false]);
    expect(core.role).toBe('leader');
    expect(core.electedByAll).toBe(false);
  });
});
