import { setImmediate } from 'node:timers/promises';
import { beforeEach, expect, jest, test } from '@jest/globals';
import fc from 'fast-check';
import {
  SLICE_MS,
  systemScheduler,
  WORK_CLASSES,
  type Scheduler,
  type WorkClass,
} from './scheduler.js';
import { SteppedLoop } from './testing/stepped-loop.js';

let loop: SteppedLoop;
let scheduler: Scheduler;

function reset(): void {
  loop = new SteppedLoop();
  scheduler = loop.scheduler;
}
beforeEach(reset);

/** Keeps `count` jobs waiting, each of which takes `costMs`. */
function saturate(workClass: WorkClass, costMs: number, count = 1): void {
  const job = (): void => {
    loop.nowMs += costMs;
    scheduler.queue(workClass, job);
  };
  for (let i = 0; i < count; i++) scheduler.queue(workClass, job);
}

/** Work that is handled as it arrives, without asking for time. */
function arrive(workClass: WorkClass, costMs: number): void {
  scheduler.enter(workClass);
  loop.nowMs += costMs;
}

const shareOf = (workClass: WorkClass): number =>
  scheduler.statistics(workClass).totalMs / loop.nowMs;

test('busy classes get equal time, whatever their jobs, if each send costs Raft as much again', () => {
  const load = fc.record({
    costMs: fc.integer({ min: 1, max: 128 }).map((parts) => (parts * SLICE_MS) / 32),
    count: fc.integer({ min: 1, max: 300 }),
  });
  const loads = fc.array(load, { minLength: 1, maxLength: WORK_CLASSES.length });
  const property = fc.property(loads, (all) => {
    reset();
    for (const [i, { costMs, count }] of all.entries()) saturate(WORK_CLASSES[i]!, costMs, count);
    const sends = scheduler.statistics('sends');
    let turnMs = 0;
    while (loop.nowMs < 2_000 * SLICE_MS) {
      const startMs = loop.nowMs;
      loop.endTurn();
      turnMs = Math.max(turnMs, loop.nowMs - startMs);
    }
    // Raft runs between two turns.
    const longestMs = all.reduce((sum, { costMs }) => sum + 8 * SLICE_MS + costMs, 0);
    expect(turnMs).toBeLessThanOrEqual(longestMs);
    const costsMs = all.map((_, i) => scheduler.statistics(WORK_CLASSES[i]!).totalMs);
    costsMs[0] = 2 * sends.totalMs;
    expect(Math.min(...costsMs) / Math.max(...costsMs)).toBeGreaterThan(0.9);
  });
  fc.assert(property, { seed: 1, numRuns: 30 });
});

test('a queue is served beside work that never waits, also of its own class', () => {
  saturate('background', SLICE_MS);
  let served = 0;
  for (let turn = 0; turn < 100; turn++) {
    scheduler.queue('sends', () => served++);
    arrive('sends', 9 * SLICE_MS);
    loop.endTurn();
    // The longest slice takes the background work eight turns.
    expect(turn - served).toBeLessThan(8);
  }
  expect(shareOf('background')).toBe(0.1);
});

test('work that shows only one item per turn, as new connections do, gets its whole share', () => {
  saturate('sends', SLICE_MS);
  for (let turn = 0; turn < 1_600; turn++) {
    arrive('clients', SLICE_MS / 16);
    loop.endTurn();
  }
  expect(shareOf('clients')).toBeCloseTo(2 / 3, 1);
});

test('a little work in each of many long turns does not make sends wait', () => {
  saturate('sends', SLICE_MS);
  for (let turn = 0; turn < 100; turn++) {
    arrive('deliveries', SLICE_MS / 100);
    scheduler.leave();
    loop.nowMs += 5 * SLICE_MS;
    loop.endTurn();
  }
  expect(scheduler.statistics('sends').jobsRun).toBe(100);
});

test('beside few sends, a backlog of deliveries takes one short slice in each turn', () => {
  saturate('deliveries', SLICE_MS / 2, 100);
  for (let turn = 0; turn < 100; turn++) {
    if (turn % 2 === 0) arrive('sends', SLICE_MS / 8);
    const startMs = loop.nowMs;
    loop.endTurn();
    expect(loop.nowMs - startMs).toBeLessThanOrEqual(SLICE_MS);
  }
});

test('sends get short slices for a while after a client was behind, and then long ones again', () => {
  saturate('sends', SLICE_MS / 8, 100);
  const turnMs = (): number => {
    const startMs = loop.nowMs;
    loop.endTurn();
    return loop.nowMs - startMs;
  };
  expect(turnMs()).toBe(4 * SLICE_MS);
  scheduler.shortenRounds();
  expect(turnMs()).toBe(SLICE_MS / 4);
  while (loop.nowMs < 200) loop.endTurn();
  expect(turnMs()).toBe(4 * SLICE_MS);
});

test('jobs do not add to a turn that is already long, unless the next one is long too', () => {
  saturate('background', SLICE_MS);
  const jobsRun = [1, 2, 3, 4].map(() => {
    arrive('clients', 50);
    loop.endTurn();
    return scheduler.statistics('background').jobsRun;
  });
  expect(jobsRun).toEqual([0, 1, 1, 2]);
});

test('work runs at once while its class has time, and then in order', () => {
  const ran: number[] = [];
  const run = (i: number): void =>
    scheduler.run('clients', () => {
      ran.push(i);
      loop.nowMs += SLICE_MS / 2;
    });
  for (let i = 0; i < 5; i++) run(i);
  expect([ran, scheduler.hasTime('sends')]).toEqual([[0, 1], true]);
  loop.endTurn();
  run(5);
  expect(ran).toEqual([0, 1, 2, 3]);
  while (loop.endTurn());
  expect(ran).toEqual([0, 1, 2, 3, 4, 5]);
  const { jobsRun, waitedMs, waitingJobs, totalMs } = scheduler.statistics('clients');
  expect([jobsRun, waitedMs, waitingJobs, totalMs]).toEqual([4, 2 * SLICE_MS, 0, 3 * SLICE_MS]);
});

test('a job that works for another class uses up the time of both', () => {
  let hadTime = true;
  for (let i = 0; i < 3; i++)
    scheduler.queue('clients', () => {
      arrive('deliveries', SLICE_MS);
      hadTime = scheduler.hasTime('deliveries');
    });
  loop.endTurn();
  expect([scheduler.statistics('clients').waitingJobs, hadTime]).toEqual([2, false]);
});

test('a reservation holds until the end of the turn', () => {
  scheduler.reserve('deliveries', SLICE_MS);
  expect(scheduler.hasTime('deliveries')).toBe(false);
  expect(loop.endTurn()).toBe(false);
  expect([scheduler.hasTime('deliveries'), shareOf('deliveries') > 0]).toEqual([true, false]);
});

test('replication and idle time count for no class', () => {
  arrive('sends', 2);
  scheduler.leave();
  loop.nowMs += 5;
  arrive('sends', 1);
  loop.endTurn();
  loop.nowMs += 1_000;
  arrive('sends', 1);
  loop.endTurn();
  expect(scheduler.statistics('sends').totalMs).toBe(4);
});

test('a stall of the process during a job costs its class only a few rounds', () => {
  saturate('background', SLICE_MS);
  let ranAtMs = 0;
  scheduler.queue('deliveries', () => (loop.nowMs += 60_000));
  scheduler.queue('deliveries', () => (ranAtMs = loop.nowMs));
  while (ranAtMs === 0) loop.endTurn();
  expect(ranAtMs - 60_000).toBeLessThanOrEqual(10 * SLICE_MS);
});

test('a class is behind for as long as each round begins with its jobs waiting', () => {
  for (let i = 0; i < 10; i++) scheduler.queue('deliveries', () => (loop.nowMs += SLICE_MS));
  // The first slice belongs to the round in which the jobs came.
  for (let turn = 0; turn < 5; turn++) loop.endTurn();
  expect([scheduler.behindMs('deliveries'), scheduler.behindMs('clients')]).toEqual([
    4 * SLICE_MS,
    0,
  ]);
  while (loop.endTurn());
  expect(scheduler.behindMs('deliveries')).toBe(0);
});

test('a job that throws does not stop the others', () => {
  const next = jest.fn();
  scheduler.queue('sends', () => {
    throw new Error('a bug');
  });
  scheduler.queue('sends', next);
  expect(() => loop.endTurn()).toThrow('a bug');
  expect(next).toHaveBeenCalledTimes(1);
});

test('in Node.js, the callbacks that a job causes count for it, and a turn ends between slices', async () => {
  let nowMs = performance.now();
  const now = jest.spyOn(performance, 'now').mockImplementation(() => nowMs);
  let done = 0;
  const jobs = [1, 2, 3].map(async () => {
    await systemScheduler.wait('background');
    for (let i = 0; i < 5; i++) await Promise.resolve();
    process.nextTick(() => {
      nowMs += SLICE_MS;
      done++;
    });
  });
  const doneByTurn: number[] = [];
  while (done < jobs.length) doneByTurn.push(await setImmediate().then(() => done));
  now.mockRestore();
  expect(doneByTurn).toEqual([1, 2, 3]);
});
