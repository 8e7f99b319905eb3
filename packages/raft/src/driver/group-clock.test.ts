import { beforeEach, expect, test } from '@jest/globals';
import { silentLogger, type Clock } from '@raftmq/base';
import { GroupClock, SLEW_MAX } from './group-clock.js';

const HOUR_MS = 3_600_000;
const START_MS = 1_700_000_000_000;
let passedMs: number;
let wallErrorMs: number;
let sleptMs: number;
let timer: () => void;
const machine: Clock = {
  monotonicMs: () => 500 + passedMs,
  wallMs: () => Math.floor(START_MS + passedMs + wallErrorMs),
  sleptMs: () => 70_000 + sleptMs,
  setTimer: (_, fire) => {
    timer = fire;
    return () => undefined;
  },
};
let clock: GroupClock;

beforeEach(() => {
  passedMs = 0;
  wallErrorMs = 0;
  sleptMs = 0;
  clock = new GroupClock(machine, silentLogger);
});

/** Lets time pass in steps; time never stalls or jumps. */
function pass(lengthMs: number, stepMs = 100): void {
  for (const endMs = passedMs + lengthMs; passedMs < endMs;) {
    const beforeMs = clock.wallMs();
    passedMs += stepMs;
    const stepSeenMs = clock.wallMs() - beforeMs;
    expect(stepSeenMs).toBeGreaterThanOrEqual(Math.floor(stepMs * (1 - SLEW_MAX)) - 1);
    expect(stepSeenMs).toBeLessThanOrEqual(Math.ceil(stepMs * (1 + SLEW_MAX)) + 1);
  }
}

test('is the wall clock while that is right', () => {
  pass(10_000);
  expect(clock.wallMs()).toBe(START_MS + 10_000);
  expect([clock.jumps, clock.differenceMs]).toEqual([0, 0]);
});

test.each([HOUR_MS, -HOUR_MS])('a second with a clock that is off by %d ms', (errorMs) => {
  pass(1_000);
  wallErrorMs = errorMs;
  pass(1_000);
  expect(Math.abs(clock.differenceMs - errorMs)).toBeLessThan(1_000 * SLEW_MAX + 2);
  wallErrorMs = 0;
  pass(10_000);
  expect(clock.wallMs()).toBe(START_MS + 12_000);
  expect(clock.jumps).toBe(2);
});

test('jumps ahead only for the time that the machine was suspended', () => {
  pass(1_000);
  wallErrorMs += 8 * HOUR_MS;
  sleptMs += 8 * HOUR_MS - 600;
  expect(clock.wallMs()).toBe(START_MS + 1_000 + 8 * HOUR_MS);
  expect([clock.jumps, clock.differenceMs]).toEqual([0, 0]);
  // Set ahead by an hour after a nap of a minute.
  wallErrorMs += HOUR_MS;
  sleptMs += 60_000;
  expect(clock.wallMs()).toBe(START_MS + 1_000 + 8 * HOUR_MS);
  expect(clock.jumps).toBe(1);
});

test('converges on a wall clock that keeps its offset', () => {
  wallErrorMs = 5_000;
  pass(2_500_000, 1_000);
  expect(clock.differenceMs).toBeGreaterThan(2_000);
  pass(2_600_000, 1_000);
  expect(clock.differenceMs).toBe(0);
});

test('a follower adopts the time of its leader, and continues from there', () => {
  clock.observe(START_MS - HOUR_MS);
  expect(clock.wallMs()).toBe(START_MS - HOUR_MS);
  pass(2_000);
  const aheadMs = clock.wallMs() - (START_MS - HOUR_MS + 2_000);
  expect(aheadMs).toBeLessThanOrEqual(2_000 * SLEW_MAX);
});

test('a delayed request does not set a follower back, and clock drift has no effect', () => {
  clock.observe(START_MS);
  pass(200);
  clock.observe(START_MS - 700);
  expect(clock.wallMs()).toBeGreaterThan(START_MS + 180);
  // The leader's clock is slower by a hundredth.
  for (let i = 1; i <= 100; i++) {
    passedMs += 200;
    clock.observe(START_MS + 200 + i * 198);
  }
  expect(clock.wallMs()).toBe(START_MS + 20_000);
});

test('the first report of a leader is adopted in full: group time may have restarted with it', () => {
  clock.observe(START_MS);
  clock.observe(START_MS - 700, 7);
  expect(clock.wallMs()).toBe(START_MS - 700);
  clock.observe(START_MS - 900, 7);
  expect(clock.wallMs()).toBe(START_MS - 700);
});

test('is never behind the log, and keeps advancing', () => {
  clock.advanceTo(START_MS + HOUR_MS);
  pass(1_000);
  expect(clock.wallMs()).toBeGreaterThanOrEqual(START_MS + HOUR_MS + 1_000 * (1 - SLEW_MAX) - 1);
  clock.advanceTo(START_MS);
  expect(clock.wallMs()).toBeGreaterThan(START_MS + HOUR_MS);
});

test.each([
  [430, 430],
  [10, 0],
  [-430, 0],
  [HOUR_MS, 0],
])('after a process that was %i ms behind, the next begins %i ms behind', (beforeMs, afterMs) => {
  const store = {
    lagMs: 0,
    saveLag(lagMs: number): Promise<void> {
      this.lagMs = lagMs;
      return Promise.resolve();
    },
  };
  clock.persistLag(store, () => undefined);
  clock.observe(START_MS - beforeMs, 1);
  timer();
  passedMs += 3_000;
  const next = new GroupClock(machine, silentLogger);
  next.persistLag(store, () => undefined);
  expect(next.differenceMs).toBe(afterMs);
});

test.each([4_999, 5_000, 30_500, 60_000, HOUR_MS])(
  'a restart does not take a step forward of %i ms for downtime',
  (stepMs) => {
    const store = {
      lagMs: 0,
      leadSeconds: 0,
      saveLag(lagMs: number, leadSeconds: number): Promise<void> {
        Object.assign(this, { lagMs, leadSeconds });
        return Promise.resolve();
      },
    };
    const start = (): GroupClock => {
      const started = new GroupClock(machine, silentLogger);
      started.persistLag(store, () => undefined);
      started.startCorrected(0, () => 0);
      return started;
    };
    start();
    wallErrorMs = stepMs;
    timer();
    passedMs += 3_000;
    const lateMs = START_MS + passedMs - start().wallMs();
    expect(lateMs).toBeGreaterThanOrEqual(0);
    expect(lateMs).toBeLessThan(1_000);
  },
);
