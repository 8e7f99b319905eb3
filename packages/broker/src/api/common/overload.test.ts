import { beforeEach, expect, test } from '@jest/globals';
import { MqError, silentLogger } from '@raftmq/base';
import { Overload, SEND_TIMEOUT_MS, type Send, type SendOutcome } from './overload.js';

const STEP_MS = 10;
const SIZE_BYTES = 4096;
/** The sends that fill the share of a destination. */
const SHARE = 8_192;

let nowMs: number;
let overload: Overload;
let lacksMemory: boolean;
let memoryRefusals: number;
/** The sends in flight, oldest first. */
let queue: { send: Send; sentAtMs: number }[];
/** Whether the connection of the last send is not read. */
let isHeld: () => boolean;
let clients: number;
let commitStalledMs: number;

beforeEach(() => {
  [nowMs, lacksMemory, memoryRefusals, queue, clients] = [100_000, false, 0, [], 0];
  commitStalledMs = 0;
  const memory = {
    sendBytesMax: 2 ** 30,
    enter() {
      if (lacksMemory) throw new MqError('TOO_MANY_REQUESTS', 'no memory');
    },
    reserve: () => undefined,
    leave: () => undefined,
    lacks: () => lacksMemory,
    countRefusals: (count: number) => void (memoryRefusals += count),
  };
  overload = new Overload({
    ownGroup: 'broker-a',
    memory,
    commitStalledMs: () => commitStalledMs,
    settings: { remotingSendTimeoutMs: SEND_TIMEOUT_MS, slaveTimeoutMs: 3_000 },
    clock: { monotonicMs: () => nowMs },
    logger: silentLogger,
  });
});

/** By default, the sends come from 64 clients in turn. */
const sendOf = (more: Partial<Send> = {}): Send => ({
  sizeBytes: SIZE_BYTES,
  user: null,
  peer: `client:${clients++ % 64}`,
  waitedMs: 0,
  heldBackMs: 0,
  timeoutMs: SEND_TIMEOUT_MS,
  isForOtherGroup: false,
  connection: { waitWhile: (holds) => void (isHeld = holds) },
  ...more,
});

/** @returns how many of the sends were refused */
function offer(count: number, more: Partial<Send> = {}): number {
  let refused = 0;
  for (; count > 0; count--) {
    try {
      const send = sendOf(more);
      overload.enter(send);
      queue.push({ send, sentAtMs: nowMs });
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
    for (const { send, sentAtMs } of queue.splice(0, capacity)) {
      overload.leave(send, 'stored');
      result.stored++;
      result.longestMs = Math.max(result.longestMs, nowMs - sentAtMs);
    }
  }
  return result;
}

/** One client has written `count` sends at once, and its connection is read unless it is held. */
function burst(count: number, timeoutMs: number): () => number {
  const sentAtMs = nowMs;
  isHeld = () => false;
  return () => {
    let refused = 0;
    for (; count > 0 && !isHeld(); count--)
      refused += offer(1, { peer: 'client:1', waitedMs: nowMs - sentAtMs, timeoutMs });
    expect(queue.length).toBeLessThanOrEqual(SHARE);
    return refused;
  };
}

/** A send to another broker group, which responds at once with `outcome`, or else never. */
function forward(outcome?: SendOutcome): Promise<unknown> {
  const send = sendOf();
  overload.enter(send);
  const part = { brokerGroup: 'broker-b', sizeBytes: SIZE_BYTES };
  return overload.forward(
    send,
    part,
    () => new Promise<SendOutcome>((resolve) => outcome && resolve(outcome)),
    (response) => response,
  );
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

test('a burst of one client is read slowly, and stored', () => {
  expect(run(10_000, 40, burst(40_000, SEND_TIMEOUT_MS))).toMatchObject({
    refused: 0,
    stored: 40_000,
  });
});

test('one client whose sends stay late is refused in the end', () => {
  expect(run(30_000, 40, burst(200_000, SEND_TIMEOUT_MS)).refused).toBeGreaterThan(0);
});

test.each([
  ['an overload at a busy broker', 0, true],
  ['no overload after a stall of the process', 2_500, false],
])('late sends of many clients at once are %s', (_, stallMs, isRefused) => {
  offer(200);
  run(1_000, 5, () => offer(5));
  nowMs += stallMs;
  const late = { waitedMs: 2_500, sizeBytes: 100 };
  expect(offer(64, late) > 0).toBe(isRefused);
});

test('a backlog of many clients is an overload as soon as one of its sends is late', () => {
  expect(run(2_000, 5, () => offer(5, { waitedMs: 1_000 })).refused).toBe(0);
  expect(offer(1, { waitedMs: 2_500 })).toBe(1);
});

test.each([
  [63, 1],
  [0, 0],
])('a backlog includes the %i connections that still wait for their turn', (count, refused) => {
  const send = { peer: 'client:1', connection: { connectionsBehind: () => count } };
  expect(run(1_000, 5, () => offer(5, { ...send, waitedMs: 1_000 })).refused).toBe(0);
  expect(offer(1, { ...send, waitedMs: 2_500 })).toBe(refused);
});

test('clients that send little do not turn the burst of another into an overload', () => {
  const late = { peer: 'client:1', waitedMs: 5_000 };
  expect(run(10_000, 5, () => offer(1, { waitedMs: 50 }) + offer(4, late)).refused).toBe(0);
});

test('one-way sends are never refused, and wait while memory is short', () => {
  const step = burst(200_000, Infinity);
  lacksMemory = true;
  expect(run(1_000, 40, step)).toMatchObject({ refused: 0, stored: 1 });
  lacksMemory = false;
  expect(run(50_000, 40, step)).toMatchObject({ refused: 0, stored: 199_999 });
});

test('a broker group that is down takes a bounded share, and no send to this one is refused', async () => {
  for (let i = 0; i < SHARE; i++) void forward();
  expect(isHeld()).toBe(true);
  const stalled = isHeld;
  expect(run(10_000, 5, () => offer(4)).refused).toBe(0);
  expect([stalled(), isHeld()]).toEqual([false, false]);
  await expect(forward()).rejects.toMatchObject({
    code: 'HA_NOT_AVAILABLE',
    message: expect.stringContaining('broker group broker-b is not storing messages'),
  });
});

test('without a leader, sends beyond the share are refused as an outage, not as an overload', () => {
  expect(offer(SHARE)).toBe(0);
  commitStalledMs = 500;
  expect([offer(1), isHeld()]).toEqual([0, true]);
  commitStalledMs = SEND_TIMEOUT_MS;
  expect(isHeld()).toBe(false);
  expect(() => offer(1)).toThrow('broker group broker-a is not storing messages');
  expect(overload.hasRefused(1_000)).toBe(false);
});

test('an outage pauses a one-way producer only while sends wait', () => {
  offer(1, { timeoutMs: Infinity });
  commitStalledMs = SEND_TIMEOUT_MS;
  expect(isHeld()).toBe(true);
  overload.leave(queue.pop()!.send, 'failed');
  expect(isHeld()).toBe(false);
});

test('sends that wait only for a slave are neither an outage nor an overload', () => {
  run(2_000, 10, () => offer(10));
  const step = (): number => {
    while (nowMs - (queue[0]?.sentAtMs ?? nowMs) >= 3_000)
      overload.leave(queue.shift()!.send, 'slave-timeout');
    const refused = offer(9) + offer(1, { timeoutMs: Infinity });
    expect(isHeld()).toBe(false);
    return refused;
  };
  expect(run(15_000, 0, step).refused).toBe(0);
});

test('a send for another broker group leaves the count of this one only once', async () => {
  const send = sendOf({ user: 'ann' });
  overload.enter(send);
  const part = { brokerGroup: 'broker-b', sizeBytes: SIZE_BYTES };
  await overload.forward<SendOutcome>(
    send,
    part,
    () => Promise.resolve('stored'),
    (one) => one,
  );
  expect(() => overload.leave(send, 'stored')).not.toThrow();
});

test('another broker group whose master waits for its slave is not down', async () => {
  for (let i = 0; i < SHARE - 1; i++) void forward();
  await forward('slave-timeout');
  void forward();
  nowMs += 3_000;
  await expect(forward('slave-timeout')).resolves.toBe('slave-timeout');
  nowMs += 6_000;
  await expect(forward('stored')).rejects.toMatchObject({ code: 'HA_NOT_AVAILABLE' });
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
  const step = (): number => offer(10, { waitedMs: 2_100 }) + offer(1);
  run(500, 20, step);
  expect(run(1_000, 20, step).refused).toBe(1_000);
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
  overload.leave(queue.pop()!.send, 'overloaded');
  expect(offer(1)).toBe(1);
});

test('sends that time out or are refused elsewhere do not raise the expected rate', () => {
  run(5_000, 5, () => offer(15));
  const withUnserved = (): number => {
    for (let i = 0; i < 20; i++) if (offer(1) === 0) overload.leave(queue.pop()!.send, 'failed');
    return offer(15);
  };
  run(10_000, 5, withUnserved);
  expect(run(10_000, 5, withUnserved).longestMs).toBeLessThan(1_000);
});

test('an early refusal follows the wait and the memory, and ends with the overload', () => {
  lacksMemory = true;
  expect(offer(1)).toBe(1);
  let waitedMs = 0;
  let counted = 0;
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
