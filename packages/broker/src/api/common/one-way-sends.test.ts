import { beforeEach, expect, test } from '@jest/globals';
import { ManualClock } from '../../testing/single-node.js';
import { OneWaySends, type AttemptOutcome, type OneWaySend } from './one-way-sends.js';

const KIB = 1024;

class Connection {
  holds = 0;

  hold(): () => void {
    this.holds++;
    return () => void this.holds--;
  }
}

let clock: ManualClock;
let sends: OneWaySends;
let connection: Connection;
let outcomeOf: (n: number) => AttemptOutcome;
let stored: number[];
let attempts: number;
let isDraining: boolean;
let lacksMemory: boolean;

beforeEach(() => {
  clock = new ManualClock();
  connection = new Connection();
  stored = [];
  attempts = 0;
  isDraining = lacksMemory = false;
  const memory = { sendBytesMax: 4_096 * KIB, lacks: () => lacksMemory };
  sends = new OneWaySends({ memory, draining: () => isDraining, clock });
});

const numbers = (count: number): number[] => Array.from({ length: count }, (_, n) => n);
const metric = (part: string): unknown =>
  sends
    .metrics()
    .find(({ name }) => name.includes(part))!
    .read();

/** Each send takes 4 KiB while it waits. Those with a negative number have a topic of their own. */
async function offer(ids: readonly number[], more: Partial<OneWaySend> = {}): Promise<void> {
  for (const n of ids) {
    const attempt = async (): Promise<AttemptOutcome> => {
      const outcome = outcomeOf(n);
      attempts++;
      if (outcome === 'stored') stored.push(n);
      return outcome;
    };
    const topic = n < 0 ? 'orders' : 'logs';
    void sends.store({ connection, topic, sizeBytes: 2 * KIB, user: null, attempt, ...more });
  }
  await clock.advance(0);
}

test('a long refusal pauses the connection, costs little while it lasts, and keeps the order', async () => {
  outcomeOf = () => 'retry';
  await offer([0]);
  await offer(numbers(1_000).slice(1));
  await clock.advance(60_000);
  expect([connection.holds, metric('waiting')]).toEqual([1, 1_000]);
  expect(attempts).toBeLessThan(1_000);

  outcomeOf = () => 'stored';
  await clock.advance(200);
  expect(stored).toEqual(numbers(1_000));
  expect([connection.holds, metric('waiting'), metric('dropped')]).toEqual([0, 0, 0]);
});

test('a send that fails for good delays nothing', async () => {
  outcomeOf = (n) => (n === 0 ? 'failed' : 'stored');
  await offer([0, 1]);
  expect([stored, connection.holds, metric('dropped')]).toEqual([[1], 0, 1]);
});

test('refused sends delay another topic only when they take the share of their connection', async () => {
  outcomeOf = (n) => (n < 0 ? 'stored' : 'retry');
  await offer(numbers(50));
  await clock.advance(1_000);
  await offer([-1]);
  expect([stored, connection.holds]).toEqual([[-1], 0]);
  await offer(numbers(350));
  await clock.advance(1_000);
  expect(connection.holds).toBe(1);

  outcomeOf = () => 'stored';
  await clock.advance(200);
  expect([stored.length, connection.holds, metric('dropped')]).toEqual([401, 0, 0]);
});

test('many sends for a dead broker group cost little, and pause no other connection', async () => {
  outcomeOf = (n) => (n < 0 ? 'stored' : 'retry');
  await offer(numbers(500));
  const other = new Connection();
  await offer([500], { connection: other });
  attempts = 0;
  await clock.advance(1_000);
  expect([connection.holds, other.holds]).toEqual([1, 0]);
  expect(attempts).toBeLessThanOrEqual(20);
  await offer([-1], { connection: other });
  expect(stored).toEqual([-1]);
});

test('ever new connections fill a bounded memory, and leave some to other users', async () => {
  outcomeOf = () => 'retry';
  for (const n of numbers(1_100)) await offer([n], { connection: new Connection(), user: 'a' });
  expect(metric('waiting')).toBeLessThan(1_024);
  await offer([-1], { user: 'b' });
  await offer(numbers(200), { connection: new Connection() });
  expect(metric('waiting')).toBe(1_024);

  outcomeOf = () => 'stored';
  await clock.advance(200);
  expect(stored).toContain(-1);
  expect(stored.length + Number(metric('dropped'))).toBe(1_301);
});

test('a send beyond the memory for sends pauses its connection until it ends', async () => {
  lacksMemory = true;
  let end!: (outcome: AttemptOutcome) => void;
  await offer([0], { attempt: () => new Promise((resolve) => (end = resolve)) });
  expect(connection.holds).toBe(1);
  end('stored');
  await clock.advance(0);
  expect(connection.holds).toBe(0);
});

test('at shutdown, each waiting send gets a last attempt', async () => {
  outcomeOf = () => 'retry';
  await offer(numbers(10));
  isDraining = true;
  outcomeOf = (n) => (n < 4 ? 'retry' : 'stored');
  await clock.advance(200);
  expect([stored.length, metric('dropped'), connection.holds]).toEqual([6, 4, 0]);
});

test('a send that fails late keeps its place before later ones', async () => {
  let fail!: () => void;
  const attempt = async (hasWaited: boolean): Promise<AttemptOutcome> => {
    if (!hasWaited) return new Promise((resolve) => (fail = () => resolve('retry')));
    stored.push(1);
    return 'stored';
  };
  await offer([1], { attempt });
  outcomeOf = () => 'retry';
  await offer([2]);
  outcomeOf = () => 'stored';
  await offer([3]);
  fail();
  await clock.advance(0);
  await clock.advance(200);
  expect(stored).toEqual([1, 2, 3]);
});

test('a small send does not overtake a large one that a quota refuses', async () => {
  let tokens = 0;
  for (const n of numbers(20)) {
    const cost = n % 4 === 0 ? 5 : 1;
    const attempt = (): Promise<AttemptOutcome> | 'retry' => {
      if (tokens < cost) return 'retry';
      tokens -= cost;
      stored.push(n);
      return Promise.resolve('stored');
    };
    void sends.store({ connection, topic: 'logs', sizeBytes: 1, user: null, attempt });
    tokens = 3;
  }
  for (; stored.length < 20; tokens += 7) await clock.advance(100);
  expect(stored).toEqual(numbers(20));
});

test('refusals for many topics cost a bounded number of attempts, and pause the connection', async () => {
  outcomeOf = () => 'retry';
  for (const n of numbers(50)) await offer([n], { topic: `logs-${n}` });
  attempts = 0;
  await clock.advance(1_000);
  expect([attempts, connection.holds]).toEqual([170, 1]);
  outcomeOf = () => 'stored';
  await clock.advance(200);
  expect([stored.length, connection.holds]).toEqual([50, 0]);
});

test('many connections are paused before their sends fill the memory', async () => {
  outcomeOf = () => 'retry';
  for (const n of numbers(100)) {
    const one = new Connection();
    while (one.holds === 0) await offer([n], { connection: one });
  }
  expect(metric('dropped')).toBe(0);
});

test('a backlog ends although its producer is faster than a batch', async () => {
  const memory = { sendBytesMax: 1_024 * 4_096 * KIB, lacks: () => false };
  sends = new OneWaySends({ memory, draining: () => false, clock });
  outcomeOf = () => 'retry';
  await offer(numbers(1_000));
  let holds = 0;
  outcomeOf = () => ((holds = connection.holds), 'stored');
  await clock.advance(200);
  expect([stored.length, holds, connection.holds]).toEqual([1_000, 1, 0]);
});
