import { Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { systemScheduler, type WorkClass } from '@raftmq/base';
import { readSecured, SocketReader } from './socket-reader.js';

const SLICE_MS = systemScheduler.sendsSliceMs;
const FULL = Buffer.alloc(64 * 1024);
let nowMs = 0;

beforeEach(() => void jest.spyOn(performance, 'now').mockImplementation(() => nowMs));
afterEach(async () => {
  await turns(50);
  jest.restoreAllMocks();
});

async function turns(count: number): Promise<void> {
  for (let turn = 0; turn < count; turn++) await setImmediate();
}

/** A connection whose requests are of one class, and take `costMs` for each read. */
function connect(workClass: WorkClass, costMs: number) {
  const socket = new Socket();
  const resume = jest.spyOn(socket, 'resume');
  const handled: string[] = [];
  const reader = new SocketReader(socket, (bytes) => {
    systemScheduler.enter(workClass);
    handled.push(bytes.toString('latin1', 0, 8));
    nowMs += costMs;
  });
  return { socket, resume, handled, reader };
}

test('a connection with more to read yields when its class has no time, and others go on', async () => {
  const producer = connect('sends', SLICE_MS / 2);
  expect(producer.reader.read(FULL, true)).toBe(true);
  expect(producer.reader.read(FULL, true)).toBe(false);
  expect(connect('deliveries', 0).reader.read(FULL, true)).toBe(true);
  const light = connect('sends', 0);
  expect([light.reader.read(Buffer.from('a'), false), light.handled]).toEqual([true, ['a']]);
  expect(producer.resume).not.toHaveBeenCalled();
  await turns(2);
  expect(producer.resume).toHaveBeenCalledTimes(1);
});

test('so does a TLS connection', async () => {
  const socket = new Socket();
  readSecured(socket, () => (nowMs += 10));
  socket.emit('data', FULL);
  expect(socket.isPaused()).toBe(true);
  await turns(1);
  expect(socket.isPaused()).toBe(false);
});

test('connections that yielded are resumed in order, as many per turn as fit into a slice', async () => {
  const all = Array.from({ length: 10 }, () => connect('sends', SLICE_MS / 4));
  systemScheduler.reserve('sends', SLICE_MS);
  for (const { reader } of all) expect(reader.read(FULL, true)).toBe(false);
  const resumed: number[] = [];
  // New connections have had work and have time left, so the round lasts for another turn.
  await turns(1);
  for (let turn = 0; turn < 3; turn++) {
    await turns(1);
    resumed.push(all.findLastIndex(({ resume }) => resume.mock.calls.length > 0) + 1);
  }
  expect(resumed).toEqual([4, 8, 10]);
});

test('of many small reads in one turn, the later ones wait in order, but not those of another class', async () => {
  const producer = connect('sends', 0);
  producer.reader.read(Buffer.from('first'), false);
  const all = Array.from({ length: 40 }, () => connect('clients', 1));
  const reused = Buffer.from('a');
  const goOn = all.filter(({ reader }) => reader.read(reused, false));
  reused.fill('x');
  expect(goOn).toEqual(all.slice(0, 26));
  await turns(1);
  const late = connect('clients', 1);
  expect(late.reader.read(Buffer.from('a'), false)).toBe(false);
  expect(producer.reader.read(Buffer.from('second'), false)).toBe(true);
  await turns(20);
  for (const { handled } of [...all, late]) expect(handled).toEqual(['a']);
  expect(late.resume).toHaveBeenCalledTimes(1);
});

test.each<[string, (one: ReturnType<typeof connect>) => unknown, string[]]>([
  [
    'the next read',
    ({ reader }) => reader.read(Buffer.alloc(9_000, 'b'), false),
    ['a', 'bbbbbbbb'],
  ],
  ['the FIN', ({ socket }) => socket.emit('end'), ['a']],
])('a read that waits is handled once, before %s', async (_, arrive, expected) => {
  connect('sends', 30).reader.read(FULL, false);
  const one = connect('sends', 0);
  expect(one.reader.read(Buffer.from('a'), false)).toBe(false);
  arrive(one);
  expect(one.handled).toEqual(expected);
  await turns(3);
  expect(one.handled).toEqual(expected);
});
