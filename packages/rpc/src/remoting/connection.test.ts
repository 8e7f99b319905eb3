import { Writable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { type Socket } from 'node:net';
import { expect, jest, test } from '@jest/globals';
import { ByteBudget } from '../http2/message-memory.js';
import {
  RemotingConnection,
  type CloseReason,
  type RemotingHandler,
  type RemotingHost,
} from './connection.js';
import { decodeFrame, encodeFrame, frameFlag, type Frame } from './frame.js';

const content = { code: 34, fields: { topic: 'T' }, body: Buffer.from('hi') };
const request = (opaque: number, flag = 0): Buffer =>
  encodeFrame(content, { opaque, flag, compact: true });

/** A connection, the frames that it wrote, and why it ended. */
function open(handler: RemotingHandler, peerReads = true, pendingBytesMax = 1_000) {
  const written: Frame[] = [];
  const ends: CloseReason[] = [];
  const socket = new Writable({
    write(bytes: Buffer, _, done) {
      written.push(decodeFrame(bytes)!);
      if (peerReads) done();
    },
  });
  const reads = { isPaused: false };
  Object.assign(socket, {
    pause: () => (reads.isPaused = true),
    resume: () => (reads.isPaused = false),
  });
  const limits = {
    callsPerConnectionMax: 2,
    pendingBytesMax,
    pendingBytesPerConnectionMax: pendingBytesMax,
    idleMs: 60_000,
  };
  const host: RemotingHost = {
    handler,
    limits,
    partialMemory: new ByteBudget(10_000),
    pendingBytes: 0,
    refused: 0,
    left: (_, reason) => ends.push(reason),
  };
  return {
    connection: new RemotingConnection(socket as Socket, 'peer:1', host),
    written,
    reads,
    ends,
    host,
  };
}

test("both headers are written as RocketMQ's codec writes them", () => {
  expect(request(7).toString('hex')).toBe(
    '00000027 01000021 0022 00 01df 00000007 00000000 00000000 0000000c 0005 746f706963 00000001 54 6869'.replaceAll(
      ' ',
      '',
    ),
  );
  expect(encodeFrame(content, { opaque: 7, flag: 0, compact: false }).toString('latin1')).toBe(
    '\0\0\0\x80\0\0\0\x7a{"code":34,"extFields":{"topic":"T"},"flag":0,"language":"JAVA","opaque":7,"serializeTypeCurrentRPC":"JSON","version":479}hi',
  );
});

test('a name that does not fit into a compact header is refused, not cut', () => {
  const named = (length: number) => ({ code: 11, fields: { ['n'.repeat(length)]: 'value' } });
  const envelope = { opaque: 1, flag: 0, compact: true };
  expect(decodeFrame(encodeFrame(named(65_535), envelope))!.fields).toEqual(named(65_535).fields);
  expect(() => encodeFrame(named(65_536), envelope)).toThrow('the limit is 65535');
});

test('a compact header is not mistaken for the one before it', () => {
  const all: Record<string, string>[] = [
    { topic: 'T1', a: 'x'.repeat(200) },
    { topic: 'T2', a: '' },
    { topic: 'T22', b: 'Ã©' },
    // Its bytes are the characters of the one before.
    { topic: 'T2', b: 'é' },
    { b: 'é', topic: 'T2' },
    Object.fromEntries(Array.from({ length: 40 }, (_, i) => [`n${i}`, `v${i}`])),
    {},
  ];
  for (const fields of [...all, ...all]) {
    const frame = encodeFrame({ code: 11, fields }, { opaque: 1, flag: 0, compact: true });
    expect(decodeFrame(frame)!.fields).toEqual(fields);
  }
});

test('responses that wait for their socket are not overwritten by later ones', async () => {
  const { connection, written, host } = open(
    ({ opaque }) => Promise.resolve({ code: 0, body: Buffer.alloc(5_000, opaque) }),
    false,
    100_000,
  );
  for (let opaque = 1; opaque < 10; opaque++) {
    connection.received(request(opaque));
    await setImmediate();
  }
  expect(host.pendingBytes).toBeGreaterThan(45_000);
  expect(written[0]!.body).toEqual(Buffer.alloc(5_000, 1));
});

test('frames come a byte at a time; a one-way request has no response', async () => {
  const { connection, written } = open((frame) => Promise.resolve(frame));
  for (const byte of Buffer.concat([request(1, frameFlag.ONE_WAY), request(-2)]))
    connection.received(Buffer.of(byte));
  await setImmediate();
  expect(written).toMatchObject([{ ...content, opaque: -2, flag: frameFlag.RESPONSE }]);
});

test('a request beyond the limit gets an error response', async () => {
  const { connection, written } = open(() => new Promise(() => undefined));
  for (const opaque of [1, 2, 3]) connection.received(request(opaque));
  await setImmediate();
  expect(written).toMatchObject([{ code: 2, opaque: 3 }]);
});

test('a one-way request beyond the limit is handled, and pauses its connection', async () => {
  const ends: (() => void)[] = [];
  const { connection, reads } = open(
    (frame) => new Promise((resolve) => ends.push(() => resolve(frame))),
  );
  for (const opaque of [1, 2, 3]) connection.received(request(opaque, frameFlag.ONE_WAY));
  expect([ends.length, reads.isPaused]).toEqual([3, true]);
  for (const isPaused of [true, false]) {
    ends.shift()!();
    await setImmediate();
    expect(reads.isPaused).toBe(isPaused);
  }
});

test('a held connection is not resumed by the end of another pause, and is not idle', () => {
  jest.useFakeTimers();
  try {
    const { connection, reads, ends } = open((frame) => Promise.resolve(frame));
    const release = connection.hold();
    connection.pauseReads(false);
    jest.advanceTimersByTime(200_000);
    expect([reads.isPaused, ends]).toEqual([true, []]);
    release();
    jest.advanceTimersByTime(60_000);
    expect([reads.isPaused, ends]).toEqual([false, ['idle']]);
  } finally {
    jest.useRealTimers();
  }
});

test.each([
  ['too_large', '0100000000000000'],
  ['malformed', '0000000402000000'],
  ['malformed', '00000005000000017b'],
  ['no_memory', '0001000000000002'],
])('a connection ends as %s after %s', (reason, hex) => {
  const { connection, ends, host } = open((frame) => Promise.resolve(frame));
  connection.received(Buffer.from(hex, 'hex'));
  expect([ends, host.partialMemory.usedBytes]).toEqual([[reason], 0]);
});

test('a client that reads nothing is disconnected', () => {
  const { connection, ends, host } = open(() => new Promise(() => undefined), false);
  for (let i = 0; i < 20_000; i++) connection.received(request(i));
  expect([ends, host.pendingBytes]).toEqual([['unread'], 0]);
});
