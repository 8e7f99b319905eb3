import { beforeEach, expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { raftCoreConfig } from './config.js';
import { entryType, sealEntry } from './entry.js';
import { RaftCore } from './raft-core.js';
import { MemoryLog } from './testing/memory-log.js';
import { type Input, type Message } from './types.js';
import { NEW_WITNESS_RECORD, Witness, type WitnessInput } from './witness.js';

const ENTRY_BYTES = 1_024;
const STEP_MS = 10;
const config = raftCoreConfig({
  maxAppendBytes: ENTRY_BYTES,
  maxInflightAppends: 8,
  maxUncommittedBytes: 200 * ENTRY_BYTES,
  // One entry in each step is full speed.
  minFollowerBytesPerMs: ENTRY_BYTES / STEP_MS / 2,
});
const SEND_TIMEOUT_MS = 3_000;
const TIMEOUT_MS = config.minElectionTimeoutMs;

let nowMs: number;
let network: Message[];
let logs: MemoryLog[];
let cores: RaftCore[];
let leader: RaftCore;
let witness: Witness;
let isWitnessCut: boolean;

/** Passes an input to a replica whose disk takes no time. */
function step(id: number, input: Input): void {
  const core = cores[id]!;
  const { appends, hardState, sendNow, sendAfterSync } = core.step(input, nowMs, nowMs);
  logs[id]!.append(appends);
  network.push(...sendNow, ...sendAfterSync);
  if (hardState !== null) step(id, { kind: 'saved' });
  if (appends.length > 0)
    step(id, { kind: 'synced', throughIndex: appends.at(-1)!.index, term: core.term });
}

function stepWitness(input: WitnessInput): void {
  const { save, send } = witness.step(input, nowMs);
  network.push(...send);
  if (save !== null) stepWitness({ kind: 'saved' });
}

function propose(): void {
  const { lastIndex, endPosition: position } = logs[0]!;
  const entry = sealEntry(Buffer.alloc(ENTRY_BYTES), {
    index: lastIndex + 1,
    term: leader.term,
    position,
    type: entryType.records,
    storeTimestampMs: nowMs,
    recordCount: 1,
  });
  step(0, { kind: 'propose', entry });
}

/** Delivers all messages, except those behind the first `entries` entries for the follower. */
function deliver(entries: number): void {
  const held: Message[] = [];
  for (let message; (message = network.shift()) !== undefined;) {
    if (message.to === 2 && isWitnessCut) continue;
    if (message.to === 2) stepWitness({ kind: 'message', message });
    else if (message.to === 1 && entries === 0) held.push(message);
    else {
      if (message.kind === 'append-request') entries -= message.entries.length;
      step(message.to, { kind: 'message', message });
    }
  }
  network = held;
}

function inThisStep(rate: number): number {
  const steps = nowMs / STEP_MS;
  return Math.floor(rate * (steps + 1)) - Math.floor(rate * steps);
}

/**
 * Offers the leader `offered` entries in each step, while its follower can store `stored` entries.
 * A fraction means one entry in several steps.
 * @returns how many entries the leader did not accept, and for how long it had the sole copy
 */
function run(durationMs: number, offered: number, stored: number) {
  const result = { refused: 0, soleMs: 0 };
  for (const endMs = nowMs + durationMs; nowMs < endMs; nowMs += STEP_MS) {
    step(0, { kind: 'tick' });
    for (let i = 0; i < inThisStep(offered); i++) {
      if (leader.canPropose) propose();
      else result.refused++;
    }
    deliver(inThisStep(stored));
    if (leader.isSole) result.soleMs += STEP_MS;
  }
  return result;
}

beforeEach(() => {
  nowMs = 0;
  isWitnessCut = false;
  network = [];
  const random = createPrng(1);
  const hardState = { term: 0, votedFor: null };
  logs = [new MemoryLog(), new MemoryLog()];
  cores = logs.map(
    (log, id) => new RaftCore({ id, voters: [0, 1], config, log, hardState, random }),
  );
  leader = cores[0]!;
  witness = new Witness({ id: 2, config, record: NEW_WITNESS_RECORD, participates: false, random });
  run(3 * TIMEOUT_MS, 0, 8);
  const change = { kind: 'add-witness', id: 2, address: 'witness' } as const;
  step(0, {
    kind: 'change-members',
    change,
    addresses: new Map([
      [0, 'a'],
      [1, 'b'],
    ]),
  });
  run(TIMEOUT_MS, 0, 8);
  expect(leader.witness).toMatchObject({ canFailOver: true });
});

test('a follower that is slower than the producers slows them, and keeps its copy (W2)', () => {
  const { refused, soleMs } = run(10 * TIMEOUT_MS, 4, 1);
  expect(soleMs).toBe(0);
  expect(refused).toBeGreaterThan(0);
});

test('a follower with a slow link is excluded before a send fails, and slows no producer (W2)', () => {
  run(SEND_TIMEOUT_MS, 0.5, 0.125);
  expect(leader.commitIndex).toBe(leader.lastIndex);
  expect(leader.slowFollower).toEqual({ id: 1, cause: 'network' });
  expect(run(60 * TIMEOUT_MS, 0.5, 0.125)).toEqual({ refused: 0, soleMs: 60 * TIMEOUT_MS });
  run(10 * TIMEOUT_MS, 0.5, 8);
  expect([leader.oneCopy, leader.slowFollower]).toEqual(['allowed', null]);
});

test('a follower that falls far below its own best speed is excluded (W2)', () => {
  expect(run(5 * TIMEOUT_MS, 8, 8).soleMs).toBe(0);
  // It uses up its lead in 3 s, and then has to be 1.5 s into a round.
  run(3 * config.maxFollowerLagMs, 8, 1);
  expect(leader.oneCopy).toBe('in-use');
});

test('a slow follower is kept, and named, if sends need two copies (W2)', () => {
  step(0, { kind: 'accept-one-copy', acceptsOneCopy: false });
  expect(run(10 * TIMEOUT_MS, 0.5, 0.125).soleMs).toBe(0);
  expect([leader.oneCopy, leader.slowFollower?.id]).toEqual(['no', 1]);
  step(0, { kind: 'accept-one-copy', acceptsOneCopy: true });
  run(SEND_TIMEOUT_MS, 0.5, 0.125);
  expect(leader.oneCopy).toBe('in-use');
});

test('each exclusion lengthens the probation, until ten minutes pass without one (W3)', () => {
  const probationSeconds = (): number => {
    while (!leader.isSole) run(STEP_MS, 0.1, 0);
    const sinceMs = nowMs;
    while (leader.oneCopy === 'in-use') run(STEP_MS, 0.1, 8);
    return Math.round((nowMs - sinceMs) / 1_000);
  };
  expect(Array.from({ length: 5 }, probationSeconds)).toEqual([3, 12, 48, 60, 60]);
  run(600_000, 0, 8);
  expect(probationSeconds()).toBe(3);
});

test('a follower that has only reconnected has no probation (W3)', () => {
  step(0, { kind: 'peer-lost', peer: 1 });
  run(TIMEOUT_MS, 1, 0);
  step(0, { kind: 'peer-connected', peer: 1 });
  run(TIMEOUT_MS, 1, 8);
  expect(leader.isSole).toBe(false);
});

test('a probation ends under saturating producers (W3)', () => {
  run(2 * TIMEOUT_MS, 4, 0);
  run(60 * TIMEOUT_MS, 4, 1);
  expect(run(60 * TIMEOUT_MS, 4, 1).soleMs).toBe(0);
});

test.each([
  [1, 'leader', true],
  [2, 'follower', false],
])('after %i late responses of the witness, a stall leaves a %s (W7)', (count, role, isSole) => {
  for (let i = 0; i < count; i++) {
    isWitnessCut = true;
    run(config.heartbeatIntervalMs, 1, 8);
    isWitnessCut = false;
    run(2 * config.heartbeatIntervalMs, 1, 8);
  }
  run(TIMEOUT_MS + STEP_MS, 1, 0);
  expect([leader.role, leader.isSole]).toEqual([role, isSole]);
});

test('a follower that stores nothing delays commits by one election timeout (W2)', () => {
  expect(run(TIMEOUT_MS - 2 * config.heartbeatIntervalMs, 1, 0).soleMs).toBe(0);
  run(2 * config.heartbeatIntervalMs + STEP_MS, 1, 0);
  expect(leader.commitIndex).toBe(leader.lastIndex);
  expect(run(10 * TIMEOUT_MS, 4, 0).refused).toBe(0);
});

test('a follower catches up although the producers are faster (W3)', () => {
  run(2 * TIMEOUT_MS, 2, 0);
  expect(leader.isSole).toBe(true);
  const { lastIndex } = leader;
  run(30 * TIMEOUT_MS, 4, 1);
  expect(leader.isSole).toBe(false);
  expect(leader.lastIndex - lastIndex).toBeGreaterThan((0.75 * 30 * TIMEOUT_MS) / STEP_MS);
});

test('producers do not wait for a follower that catches up by itself', () => {
  run(10 * TIMEOUT_MS, 2, 0);
  expect(run(30 * TIMEOUT_MS, 2, 3).refused).toBe(0);
  expect(leader.isSole).toBe(false);
});

test('producers wait one election timeout for a follower that stops while it catches up', () => {
  run(10 * TIMEOUT_MS, 2, 0);
  expect(run(3 * TIMEOUT_MS, 4, 1).refused).toBeGreaterThan(0);
  run(TIMEOUT_MS + STEP_MS, 4, 0);
  expect(run(5 * TIMEOUT_MS, 4, 0).refused).toBe(0);
});

test.each([
  ['the sole copy', 0],
  ['the outdated replica', 1],
])('the witness does not elect the unverified log of %s', (_, id) => {
  run(2 * TIMEOUT_MS, 1, 0);
  network = [];
  const hardState = { term: leader.term, votedFor: 0 };
  const restart = { id, voters: [0, 1], config, hardState, random: createPrng(2) };
  cores[id] = new RaftCore({ ...restart, log: logs[id]!, logUnverified: true });
  for (const endMs = nowMs + 5 * TIMEOUT_MS; nowMs < endMs; nowMs += STEP_MS) {
    step(id, { kind: 'tick' });
    for (let message; (message = network.shift()) !== undefined;) {
      if (message.to === 2) stepWitness({ kind: 'message', message });
      else if (message.to === id) step(id, { kind: 'message', message });
    }
  }
  expect(cores[id].role).toBe('pre-candidate');
});
