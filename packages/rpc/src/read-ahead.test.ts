import { type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { systemScheduler } from '@raftmq/base';
import { pauseReads } from './paused-reads.js';
import {
  connectionsBehind,
  decideEarly,
  ReadAhead,
  readQueueOf,
  waitedMs,
  waitWhile,
} from './read-ahead.js';

const KIB = 1024;
let nowMs = 0;

beforeEach(() => void jest.spyOn(performance, 'now').mockImplementation(() => nowMs));
afterEach(async () => {
  for (let i = 0; i < 3; i++) await setImmediate();
  jest.restoreAllMocks();
});

/** A connection whose handler asks for the wait, and takes `costMs` for each piece. */
function connect(all: ReadAhead, costMs = 0, isMeasured = true) {
  const socket = new Duplex({
    allowHalfOpen: false,
    read() {},
    write: (_, __, done) => done(),
  }) as Socket;
  const pieces: Buffer[] = [];
  const waitsMs: number[] = [];
  const received = all.open(socket, (bytes) => {
    pieces.push(Buffer.from(bytes));
    if (isMeasured) waitsMs.push(waitedMs(socket));
    nowMs += costMs;
  });
  const receive = (bytes: Buffer, hasYielded = true): void => {
    readQueueOf(socket)!.hasYielded = hasYielded;
    received(bytes);
  };
  if (isMeasured) waitedMs(socket);
  socket.resume();
  return { socket, pieces, waitsMs, receive };
}

function fallBehind(): void {
  jest.spyOn(systemScheduler, 'behindMs').mockReturnValue(300);
  nowMs += 300;
}

async function drained(all: ReadAhead): Promise<void> {
  while (all.usedBytes > 0) await setImmediate();
}

test('bytes are queued only for a measured connection of a server that is behind', async () => {
  const all = new ReadAhead(1024 * KIB);
  const producer = connect(all);
  const other = connect(all, 0, false);
  producer.receive(Buffer.from('a'));
  fallBehind();
  for (const { receive } of [producer, other]) receive(Buffer.from('b'));
  expect([producer.pieces.join(), other.pieces.join()]).toEqual(['a', 'b']);
  // A stall with so little waiting is no backlog.
  nowMs += 60_000;
  await drained(all);
  expect([producer.pieces.join(), producer.waitsMs]).toEqual(['a,b', [0, 0]]);
});

test('a connection that has not had to yield is served at once beside a backlog', async () => {
  const all = new ReadAhead(1024 * KIB);
  const heavy = connect(all);
  const light = connect(all);
  fallBehind();
  heavy.receive(Buffer.from('a'));
  light.receive(Buffer.from('b'), false);
  expect([heavy.pieces.join(), light.pieces.join()]).toEqual(['', 'b']);
  await drained(all);
});

test('a backlog keeps its order and its age, lets others go first, and outlasts the FIN', async () => {
  const all = new ReadAhead(4096 * KIB);
  const heavy = connect(all, 10);
  const light = connect(all);
  const sent = Buffer.from(Array.from({ length: 1000 * KIB }, (_, i) => i % 251));
  const reused = Buffer.alloc(50 * KIB);
  fallBehind();
  for (let at = 0; at < sent.length; at += reused.length) {
    sent.copy(reused, 0, at);
    heavy.receive(reused);
  }
  heavy.socket.push(null);
  light.receive(Buffer.from('x'));
  while (heavy.pieces.length < 40) await setImmediate();
  expect([heavy.waitsMs[39], light.waitsMs, heavy.socket.writableEnded]).toEqual([
    390,
    [10],
    false,
  ]);
  await drained(all);
  expect(Buffer.concat(heavy.pieces).equals(sent)).toBe(true);
  expect(heavy.socket.writableEnded).toBe(true);
});

test('a long backlog reports how long its end will wait, but one stall does not inflate that', async () => {
  const all = new ReadAhead(8192 * KIB);
  const { receive, waitsMs } = connect(all, 10);
  fallBehind();
  receive(Buffer.alloc(400 * 16 * KIB));
  nowMs += 1_000;
  await drained(all);
  expect(waitsMs[10]).toBe(1_100);
  expect(waitsMs[100]).toBeGreaterThan(3_000);
});

test('at the memory limit, the socket is paused, and its later bytes count as that old', async () => {
  const all = new ReadAhead(1024 * KIB);
  const { socket, receive, waitsMs } = connect(all, 5);
  fallBehind();
  receive(Buffer.alloc(1024 * KIB));
  expect(socket.isPaused()).toBe(true);
  while (waitsMs.length < 20) await setImmediate();
  expect(socket.isPaused()).toBe(false);
  receive(Buffer.alloc(300 * KIB));
  await drained(all);
  expect(waitsMs[64]).toBe(64 * 5);
});

test('the bytes of a socket that was empty when it was paused count from the pause', async () => {
  const all = new ReadAhead(1024 * KIB);
  const { socket, receive, waitsMs } = connect(all, 5);
  fallBehind();
  receive(Buffer.alloc(1024 * KIB));
  readQueueOf(socket)!.socketEmptied();
  while (waitsMs.length < 20) await setImmediate();
  receive(Buffer.alloc(300 * KIB));
  await drained(all);
  expect(waitsMs[64]).toBe(64 * 5);
});

test('a socket that stayed empty during its pause does not pass that age to later bytes', async () => {
  const all = new ReadAhead(1024 * KIB);
  const { socket, receive, waitsMs } = connect(all);
  fallBehind();
  receive(Buffer.alloc(1024 * KIB));
  readQueueOf(socket)!.socketEmptied();
  decideEarly(socket, { decide: () => 'refuse', refused: () => undefined });
  await drained(all);
  await setImmediate();
  nowMs += 60_000;
  receive(Buffer.alloc(KIB));
  expect(waitsMs.at(-1)).toBe(0);
});

test.each([
  [4096, 4096],
  [0, 2048],
  [Infinity, 8192],
])('if %d KiB can be served in time, %d KiB are read ahead', async (timelyKib, queuedKib) => {
  const all = new ReadAhead(8192 * KIB, () => timelyKib * KIB);
  const { socket, receive } = connect(all);
  fallBehind();
  while (!socket.isPaused()) receive(Buffer.alloc(64 * KIB));
  expect(all.usedBytes).toBe(queuedKib * KIB);
  await drained(all);
});

test('while requests may be refused, nothing is queued, and the wait is since the socket was empty', () => {
  const all = new ReadAhead(1024 * KIB);
  const { socket, receive, waitsMs } = connect(all, 400);
  const queue = readQueueOf(socket)!;
  queue.socketEmptied();
  decideEarly(socket, { decide: () => 'serve', refused: () => undefined });
  fallBehind();
  for (let i = 0; i < 3; i++) receive(Buffer.alloc(KIB));
  queue.socketEmptied();
  receive(Buffer.alloc(KIB));
  // The wait of a client at its quota says nothing about the server.
  pauseReads(socket, true);
  receive(Buffer.alloc(KIB));
  expect([all.usedBytes, waitsMs]).toEqual([0, [0, 400, 800, 0, 0]]);
});

test('a connection waits while its condition holds, loses nothing, and does not hold up others', async () => {
  const all = new ReadAhead(64 * KIB);
  const held = connect(all);
  const other = connect(all);
  let mustWait = true;
  waitWhile(held.socket, () => mustWait);
  held.receive(Buffer.alloc(64 * KIB, 1));
  other.receive(Buffer.from('x'));
  for (let i = 0; i < 5; i++) await setImmediate();
  expect([held.pieces.length, held.socket.isPaused(), other.pieces.join()]).toEqual([0, true, 'x']);
  mustWait = false;
  await drained(all);
  expect(Buffer.concat(held.pieces).equals(Buffer.alloc(64 * KIB, 1))).toBe(true);
  expect(held.socket.isPaused()).toBe(false);
});

test('a waiting connection that breaks frees its memory', async () => {
  const all = new ReadAhead(64 * KIB);
  const { socket, receive, pieces } = connect(all);
  waitWhile(socket, () => true);
  receive(Buffer.alloc(KIB));
  socket.destroy();
  await drained(all);
  expect(pieces).toEqual([]);
});

test('connections count as behind by the age of their oldest bytes', async () => {
  const all = new ReadAhead(1024 * KIB);
  const early = connect(all);
  const late = connect(all);
  const idle = connect(all);
  fallBehind();
  early.receive(Buffer.from('a'));
  nowMs += 400;
  late.receive(Buffer.from('b'));
  nowMs += 200;
  expect([100, 500, 700].map((ms) => connectionsBehind(idle.socket, ms))).toEqual([2, 1, 0]);
  await drained(all);
  expect(connectionsBehind(idle.socket, 100)).toBe(0);
});
