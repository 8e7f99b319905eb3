import { beforeEach, expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { type Message, type VoteRequest, type WitnessRequest } from './types.js';
import { NEW_WITNESS_RECORD, Witness, type Mark, type WitnessEffects } from './witness.js';

const TIMEOUT_MS = 1_000;
const IN_SYNC: Mark = { term: 3, sequence: 2, index: 10, soleId: null };
const SOLE: Mark = { term: 3, sequence: 3, index: 0, soleId: 0 };

let witness: Witness;
let nowMs: number;

function start(mark: Mark, participates = true): void {
  const record = participates ? { term: 3, votedFor: null, mark } : NEW_WITNESS_RECORD;
  const config = { minElectionTimeoutMs: TIMEOUT_MS };
  witness = new Witness({ id: 2, config, record, participates, random: createPrng(1) });
}

const receive = (message: Message): WitnessEffects =>
  witness.step({ kind: 'message', message }, nowMs);
const saved = (): WitnessEffects => witness.step({ kind: 'saved' }, nowMs);

function heartbeat(changes: Partial<WitnessRequest> = {}): WitnessEffects {
  const fields = { sentAtMs: 5, readRound: 1, sequence: 2, index: 10, admits: 0 };
  return receive({ kind: 'witness-request', from: 0, to: 2, term: 3, ...fields, ...changes });
}

function ask(changes: Partial<VoteRequest> = {}): WitnessEffects {
  const fields = { pre: true, lastTerm: 3, lastIndex: 10, transfer: false, logUnverified: false };
  return receive({ kind: 'vote-request', from: 1, to: 2, term: 4, ...fields, ...changes });
}

beforeEach(() => {
  nowMs = 0;
  start(IN_SYNC);
});

test('a heartbeat and an older mark write nothing (W1, W3)', () => {
  for (const older of [{}, { sequence: 1, index: 0 }, { term: 2, sequence: 9, index: 0 }])
    expect(heartbeat(older)).toMatchObject({ save: null, send: [{ term: 3, sequence: 2 }] });
});

test('a new mark is confirmed only after its save, which delays no heartbeat (W2)', () => {
  const sole = { sequence: 3, index: 0 };
  expect(heartbeat(sole)).toMatchObject({ save: { mark: SOLE }, send: [{ sequence: 2 }] });
  expect(heartbeat(sole)).toMatchObject({ save: null, send: [{ sequence: 2, soleId: null }] });
  expect(saved()).toMatchObject({ save: null, send: [{ sequence: 3, soleId: 0 }] });
});

test.each<[string, Mark, Partial<VoteRequest>, boolean]>([
  ['has the entry of the mark', IN_SYNC, {}, false],
  ['lacks that entry', IN_SYNC, { lastIndex: 9 }, true],
  ['is not the sole copy', SOLE, { lastIndex: 99 }, true],
  ['has a later term than the sole copy', SOLE, { term: 5, lastTerm: 4 }, false],
  ['is the sole copy', SOLE, { from: 0 }, false],
  ['is the sole copy, but unverified', SOLE, { from: 0, logUnverified: true }, true],
])('the vote for a log that %s (W5)', (...[, mark, candidate, isFlagged]) => {
  start(mark);
  expect(ask(candidate).send).toMatchObject([{ granted: true, logUnverified: isFlagged }]);
});

test('it tells a candidate that the other replica has the sole copy', () => {
  start(SOLE);
  expect(ask({ logUnverified: true }).send).toMatchObject([{ isOutdated: true }]);
  expect(ask({ from: 0, logUnverified: true }).send[0]).not.toHaveProperty('isOutdated');
});

test('it votes once in a term, and only after the save (R01)', () => {
  expect(ask({ pre: false })).toMatchObject({ save: { term: 4, votedFor: 1 }, send: [] });
  expect(ask({ pre: false, from: 0 })).toMatchObject({ save: null, send: [] });
  expect(saved().send).toMatchObject([
    { to: 1, granted: true },
    { to: 0, granted: false },
  ]);
});

test('it keeps its leader until that is silent, disconnects or transfers (R09)', () => {
  heartbeat();
  expect(ask().send).toMatchObject([{ granted: false }]);
  expect(ask({ pre: false })).toMatchObject({ save: null, send: [] });
  nowMs += TIMEOUT_MS;
  expect(ask().send).toMatchObject([{ granted: true }]);
  heartbeat();
  witness.step({ kind: 'peer-lost', peer: 0 }, nowMs);
  expect(ask().send).toMatchObject([{ granted: true }]);
  heartbeat();
  expect(ask({ pre: false, transfer: true }).save).toMatchObject({ votedFor: 1 });
});

test('a new witness stores no mark and flags its votes, until a leader admits it (R22)', () => {
  start(IN_SYNC, false);
  expect(ask().send).toMatchObject([{ logUnverified: true }]);
  expect(heartbeat().save?.mark).toEqual(NEW_WITNESS_RECORD.mark);
  const [response] = saved().send;
  const admits = response?.kind === 'witness-response' ? response.recovery : 0;
  expect(heartbeat({ admits: admits + 1 }).save).toBeNull();
  expect(heartbeat({ admits })).toMatchObject({ save: { mark: IN_SYNC }, admits: true });
  expect(saved().send).toMatchObject([{ recovery: 0, sequence: 2 }]);
});
