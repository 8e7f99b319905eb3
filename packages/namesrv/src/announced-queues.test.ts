import { expect, test } from '@jest/globals';
import { READ_WRITE, WRITABLE } from '@raftmq/protocol';
import { AnnouncedQueues } from './announced-queues.js';

/** The queues by broker group. A negative number stands for read-only queues. */
type Route = Readonly<Record<string, number>>;

/** @returns a function that gives the writable queues which a connection gets at a time in seconds */
function nameServer(
  failsOver = ['a', 'b', 'c'],
): (seconds: number, route: Route, connectionId?: string) => Route {
  const announced = new AnnouncedQueues();
  return (seconds, route, connectionId = 'producer') => {
    const queues = Object.entries(route).map(([brokerName, count]) => ({
      brokerName,
      perm: count < 0 ? READ_WRITE & ~WRITABLE : READ_WRITE,
      readQueueNums: Math.abs(count),
      writeQueueNums: Math.abs(count),
    }));
    const shown = announced.announce(connectionId, 'orders', queues, failsOver, seconds * 1_000);
    expect(shown.map((one) => one.readQueueNums)).toEqual(queues.map((one) => one.readQueueNums));
    const writable = shown.filter(({ perm }) => (perm & WRITABLE) !== 0);
    return Object.fromEntries(writable.map((one) => [one.brokerName, one.writeQueueNums]));
  };
}

test.each([
  ['more queues', { a: 8 }],
  ['a new broker group', { a: 4, b: 4 }],
])('a running producer gets %s after consumers have had time to find them', (_, grown) => {
  const writable = nameServer();
  expect(writable(0, { a: 4 })).toEqual({ a: 4 });
  expect(writable(30, grown)).toEqual({ a: 4 });
  expect(writable(31, grown, 'tool')).toEqual(grown);
  expect(writable(60, grown)).toEqual({ a: 4 });
  expect(writable(90, grown)).toEqual(grown);
});

test('each further growth waits, and fewer queues apply at once', () => {
  const writable = nameServer();
  writable(0, { a: 2 });
  writable(30, { a: 4 });
  expect(writable(90, { a: 8 })).toEqual({ a: 4 });
  expect(writable(91, { a: 3 })).toEqual({ a: 3 });
  expect(writable(150, { a: 4 })).toEqual({ a: 3 });
});

test('a broker group that returns waits, and one that was only read-only does not', () => {
  const writable = nameServer();
  writable(0, { a: 1, b: 1, c: 1 });
  expect(writable(30, { a: 1, c: -1 })).toEqual({ a: 1 });
  expect(writable(31, { a: 1, b: 1, c: 1 })).toEqual({ a: 1, c: 1 });
});

test('a single master that returns is used at once, because the other may be restarted next', () => {
  const writable = nameServer([]);
  writable(0, { a: 1 });
  expect(writable(30, { a: 2, b: 1 })).toEqual({ a: 1, b: 1 });
});

test.each([
  ['are gone', { b: 4 }],
  ['are read-only', { a: -4, b: 4 }],
])('a producer gets new queues at once, and keeps them, if the old ones %s', (_, route) => {
  const writable = nameServer();
  writable(0, { a: 4 });
  expect(writable(1, route)).toEqual({ b: 4 });
  expect(writable(2, { a: 4, b: 4 })).toMatchObject({ b: 4 });
});

test('the routes of closed connections are forgotten', () => {
  const announced = new AnnouncedQueues();
  for (const id of ['a', 'b', 'c']) announced.announce(id, 'orders', [], [], 0);
  for (const nowMs of [60_000, 301_000, 330_000]) announced.announce('d', 'orders', [], [], nowMs);
  expect(announced.size).toBe(1);
});

test('a client that asks the NameServers in turn gets no new queue in its first route from one of them', () => {
  const announced = new AnnouncedQueues();
  const growths = { a: { fromQueues: 4, atMs: 100_000 }, b: { fromQueues: 0, atMs: 100_000 } };
  const queues = ['a', 'b'].map((brokerName) => ({
    brokerName,
    perm: READ_WRITE,
    readQueueNums: 8,
    writeQueueNums: 8,
  }));
  const writable = (host: string, seconds: number): number[] =>
    announced
      .announce(host, 'orders', queues, ['a', 'b'], seconds * 1_000, [growths.a, growths.b])
      .map(({ perm, writeQueueNums }) => ((perm & WRITABLE) === 0 ? 0 : writeQueueNums));
  expect([writable('early', 110), writable('early', 149), writable('early', 150)]).toEqual([
    [4, 0],
    [4, 0],
    [8, 8],
  ]);
  expect(writable('late', 150)).toEqual([8, 8]);
  // A new topic has no older queues to wait in.
  growths.a.fromQueues = 0;
  expect(writable('new', 110)).toEqual([8, 8]);
});
