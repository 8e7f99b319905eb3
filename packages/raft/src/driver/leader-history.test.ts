import { expect, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { type Input } from '../core/types.js';
import { type LeaderChange, LeaderHistory } from './leader-history.js';

const tick: Input = { kind: 'tick' };
const message = (fields: object): Input =>
  ({ kind: 'message', message: { from: 1, ...fields } }) as Input;

/** Replica 0, which last heard of the leader of term 1 at 100 ms. */
function following(leaderId: number): LeaderHistory {
  const history = new LeaderHistory({ id: 0, clock: { wallMs: () => 7 }, logger: silentLogger });
  for (const nowMs of [0, 100])
    history.stepped(message({ kind: 'append-request' }), { term: 1, leaderId }, nowMs);
  return history;
}

test.each<[string, number, Input, number, number]>([
  ['silent', 1, tick, 1, 950],
  ['connection-lost', 1, { kind: 'peer-lost', peer: 1 }, 1, 50],
  ['handed-over', 1, message({ kind: 'timeout-now' }), 2, 50],
  ['handed-over', 0, message({ kind: 'vote-request', transfer: true }), 2, 50],
  ['outvoted', 1, message({ kind: 'vote-request', transfer: false }), 2, 950],
  ['no-majority', 0, tick, 1, 950],
  ['stalled', 0, tick, 1, 950],
])('%s ends leader %i', (cause, previousId, input, term, leaderlessMs) => {
  const history = following(previousId);
  history.stalled(cause === 'stalled' ? 1_000 : 100);
  history.stepped(input, { term, leaderId: null }, 1_000);
  history.stepped(tick, { term: 2, leaderId: 2 }, 1_050);
  expect(history.changes).toMatchObject([
    { cause: 'start' },
    { cause, previousId, leaderId: 2, leaderlessMs },
  ]);
});

test('the same leader is not recorded twice, and old changes are dropped', () => {
  const history = following(1);
  history.stepped(tick, { term: 1, leaderId: null }, 200);
  history.stepped(tick, { term: 1, leaderId: 1 }, 300);
  expect(history.changes).toHaveLength(1);
  for (let term = 2; term <= 264; term++) history.stepped(tick, { term, leaderId: 1 }, 400);
  expect([history.changes.length, history.changes[0]!.term]).toEqual([256, 9]);
});

test('a restarted replica keeps its history, and does not record a known leader again', () => {
  const saves: (readonly LeaderChange[])[] = [];
  const history = new LeaderHistory({
    id: 0,
    clock: { wallMs: () => 99 },
    logger: silentLogger,
    leaderChangeStore: { saved: following(1).changes, save: (changes) => saves.push(changes) },
  });
  history.stepped(tick, { term: 1, leaderId: 1 }, 0);
  expect(saves).toEqual([]);
  history.stepped({ kind: 'peer-lost', peer: 1 }, { term: 1, leaderId: null }, 10);
  history.stepped(tick, { term: 2, leaderId: 2 }, 30);
  expect(saves).toMatchObject([
    [
      { term: 1, electedAtMs: 7 },
      { term: 2, previousId: 1, cause: 'connection-lost', leaderlessMs: 20 },
    ],
  ]);
});
