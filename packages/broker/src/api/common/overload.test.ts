import { beforeEach, expect, test } from '@jest/globals';
import { MqError, silentLogger, type ShareUser } from '@raftmq/base';
import { Overload, SEND_TIMEOUT_MS, type Send } from './overload.js';

const STEP_MS = 10;
const SIZE_BYTES = 4096;

let nowMs: number;
let overload: Overload;
let lacksMemory: boolean;
let memoryRefusals: number;
/** The sends in flight, oldest first. */
let queue: { user: ShareUser; sentAtMs: number }[];

beforeEach(() => {
  [nowMs, lacksMemory, memoryRefusals, queue] = [100_000, false, 0, []];
  const memory = {
    enter() {
      if (lacksMemory) throw new MqError('TOO_MANY_REQUESTS', 'no memory');
    },
    leave: () => undefined,
    lacks: () => lacksMemory,
    countRefusals: (count: number) => void (memoryRefusals += count),
  };
  overload = new Overload({ memory, clock: { monotonicMs: () => nowMs }, logger: silentLogger });
});

const sendOf = (more: Partial<Send> = {}): Send => ({
  sizeBytes: SIZE_BYTES,
  user: null,
  waitedMs: 0,
  timeoutMs: SEND_TIMEOUT_MS,
  ...more,
});

/** @returns how many of the sends were refused */
function offer(count: number, more: Partial<Send> = {}): number {
  let refused = 0;
  for (const send = sendOf(more); count > 0; count--) {
    try {
      overload.enter(send);
      queue.push({ user: send.user, sentAtMs: nowMs });
    } catch (error) {
      if ((error as MqError).code !== 'TOO_MANY_REQUESTS') throw error;
      refused++;
    }
  }
  return refused;
}

/** Stores `capacity` sends in each step, and counts. `step` offers sends, and returns those refused. */
function run(durationMs: number, capacity: number, step: () => number) {
  const result = { refused: 0, stored: 0, longestMs: 0 };
  for (const endMs = nowMs + durationMs; nowMs < endMs; nowMs += STEP_MS) {
    result.refused += step();
    for (const { user, sentAtMs } of queue.splice(0, capacity)) {
      overload.leave(SIZE_BYTES, user, 'served');
      result.stored++;
      result.longestMs = Math.max(result.longestMs, nowMs - sentAtMs);
    }
  }
  return result;
}

test('at three times its capacity, a broker stays busy, and what it stores is in time', () => {
  expect(run(5_000, 5, () => offer(15)).longestMs).toBeLessThan(SEND_TIMEOUT_MS);
  const { stored, longestMs } = run(10_000, 5, () => offer(15));
  expect(stored).toBe(5_000);
  expect(longestMs).toBeLessThan(1_000);
  expect(overload.hasRefused(1_000)).toBe(true);
  run(5_000, 5, () => offer(1));
  expect(offer(900) + run(3_000, 5, () => offer(1)).refused).toBe(0);
});

test('a burst is accepted if it fits into the timeout of its client', () => {
  expect(run(2_000, 5, () => offer(20, { timeoutMs: 30_000 })).refused).toBe(0);
});

test('a cold broker that becomes faster refuses nothing', () => {
  for (const capacity of [4, 8, 20]) expect(run(1_000, capacity, () => offer(10)).refused).toBe(0);
});

test('sends that wait for a new leader are not an overload', () => {
  for (const [durationMs, capacity] of [
    [2_000, 30],
    [5_000, 0],
    [4_000, 30],
  ] as const)
    expect(run(durationMs, capacity, () => offer(10)).refused).toBe(0);
});

test('a few sends are never refused, however slow the broker is', () => {
  for (let i = 0; i < 20; i++) {
    expect(offer(30 - queue.length, { sizeBytes: SIZE_BYTES, waitedMs: 10_000 })).toBe(0);
    nowMs += 5_000;
    run(STEP_MS, 30, () => 0);
  }
});

test('sends that have waited too long to be read are refused, whatever others do', () => {
  expect(run(1_000, 20, () => offer(10, { waitedMs: 1_900, timeoutMs: 1 })).refused).toBe(0);
  const { refused } = run(1_000, 20, () => offer(10, { waitedMs: 2_100 }) + offer(1));
  expect(refused).toBe(1_000 - 32);
  expect([offer(1, { waitedMs: 800 }), offer(1, { waitedMs: 700 })]).toEqual([1, 0]);
});

test('the refusals go to the users that cause the overload', () => {
  const refused = { light: 0, heavy: 0, heavier: 0 };
  const step = (): number => {
    refused.heavier += offer(20, { user: 'heavier' });
    refused.heavy += offer(10, { user: 'heavy' });
    refused.light += nowMs % 50 === 0 ? offer(1, { user: 'light' }) : 0;
    return 0;
  };
  run(10_000, 5, step);
  Object.assign(refused, { light: 0, heavy: 0, heavier: 0 });
  run(10_000, 5, step);
  expect(refused.light).toBe(0);
  // Of the 5,000 that were stored, the user that always comes second has at least an eighth.
  expect(10_000 - refused.heavy).toBeGreaterThan(5_000 / 8);
});

test('a follower refuses sends itself once its leader does', () => {
  run(1_000, 5, () => offer(5));
  expect(offer(600)).toBe(0);
  overload.leave(SIZE_BYTES, null, 'overloaded');
  expect(offer(1)).toBe(1);
});

test('sends that time out or are refused elsewhere do not raise the expected rate', () => {
  run(5_000, 5, () => offer(15));
  const withUnserved = (): number => {
    for (let i = 0; i < 20; i++)
      if (offer(1) === 0) overload.leave(SIZE_BYTES, queue.pop()!.user, 'unserved');
    return offer(15);
  };
  run(10_000, 5, withUnserved);
  expect(run(10_000, 5, withUnserved).longestMs).toBeLessThan(1_000);
});

test('an early refusal follows the wait and the memory, and ends with the overload', () => {
  lacksMemory = true;
  expect(offer(1)).toBe(1);
  let [waitedMs, counted] = [0, 0];
  const early = overload.earlyDecision(
    sendOf(),
    { waitedMs: () => waitedMs },
    (count) => (counted += count),
  );
  expect(early.decide()).toBe('refuse');
  early.refused(7);
  expect([memoryRefusals, overload.hasRefused(1_000)]).toEqual([7, false]);
  lacksMemory = false;
  expect(early.decide()).toBe('serve');
  waitedMs = 600;
  expect(early.decide()).toBe('refuse');
  early.refused(2);
  expect([counted, memoryRefusals, overload.hasRefused(1_000)]).toEqual([9, 7, true]);
  nowMs += 3_000;
  expect(early.decide()).toBe('end');
});
