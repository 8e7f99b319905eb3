import { afterEach, expect, test } from '@jest/globals';
import { type CallContext, type RpcStream } from '../call.js';
import { type RpcServerLimits } from './server.js';
import { frameFlag, frameType, setting, STREAM_ID_MAX } from '../http2/frames/protocol.js';
import { settingsFrame } from '../http2/frames/settings.js';
import { grpcMessage, rawFrame, RawPeer, requestBlock, uint32 } from '../testing/raw-peer.js';
import { serve, type Served } from '../testing/serve.js';

const { HEADERS, DATA, SETTINGS, PING, GOAWAY, WINDOW_UPDATE, RST_STREAM } = frameType;
const { END_HEADERS, END_STREAM, ACK } = frameFlag;

let served: Served | null = null;
let peers: RawPeer[] = [];
let contexts: CallContext[] = [];
let streams: RpcStream<Buffer, Buffer>[] = [];
let events: string[] = [];

afterEach(async () => {
  for (const peer of peers) peer.socket.destroy();
  await served?.server.close(0);
  expect(served?.errors ?? []).toEqual([]);
  served = null;
  peers = [];
  contexts = [];
  streams = [];
  events = [];
});

async function start(
  limits: Partial<RpcServerLimits> = {},
  settings: readonly (readonly [number, number])[] = [],
): Promise<RawPeer> {
  served = await serve((server) => {
    server.register({
      kind: 'unary',
      path: '/t/Never',
      handler: (_request, context) => {
        contexts.push(context);
        return new Promise(() => undefined);
      },
    });
    server.register({
      kind: 'bidi',
      path: '/t/Talk',
      handler: (stream) => void streams.push(stream),
    });
  }, limits);
  return another(settings);
}

async function another(settings: readonly (readonly [number, number])[] = []): Promise<RawPeer> {
  const peer = await RawPeer.open(served!.port, settings);
  peers.push(peer);
  return peer;
}

const listener = {
  message: (message: Buffer): void => void events.push(message.toString()),
  ended: (): void => void events.push('ended'),
  closed: (failure: Error | null): void => void events.push(failure?.message ?? 'ok'),
};

/** Waits for all frames in flight: a PING is acknowledged only after the frames before it. */
async function settle(peer: RawPeer): Promise<void> {
  const opaque = Buffer.from(`settle${String(peer.frames.length % 100).padStart(2, '0')}`);
  peer.send(rawFrame(PING, 0, 0, opaque));
  await peer.frame('PING', ({ flags, payload }) => flags === ACK && payload.equals(opaque));
}

const NO_WINDOW = [[setting.INITIAL_WINDOW_SIZE, 0]] as const;
const update = (id: number, size: number): Buffer => rawFrame(WINDOW_UPDATE, 0, id, uint32(size));

test('a response is sent only up to the window of its stream', async () => {
  const peer = await start({}, NO_WINDOW);
  const message = grpcMessage(Buffer.from('0123456789'));
  peer.request(1, '/t/Echo', Buffer.from('0123456789'));
  await peer.frame('headers', ({ type, streamId }) => type === HEADERS && streamId === 1);
  for (let size = 1; size < message.length; size++) {
    peer.send(update(1, 1));
    await peer.until(`byte ${size}`, () => peer.data(1).length === size);
    expect(peer.data(1)).toEqual(message.subarray(0, size));
  }
  await settle(peer);
  expect(
    peer.frames.some(({ flags, streamId }) => streamId === 1 && (flags & END_STREAM) !== 0),
  ).toBe(false);
  peer.send(settingsFrame([[setting.INITIAL_WINDOW_SIZE, 100]]));
  await peer.ended(1);
  expect(peer.data(1)).toEqual(message);
});

test('a smaller window for new streams makes those of open ones negative', async () => {
  const peer = await start({}, [[setting.INITIAL_WINDOW_SIZE, 10]]);
  peer.request(1, '/t/Echo', Buffer.alloc(95));
  await peer.until('ten bytes', () => peer.data(1).length === 10);
  peer.send(settingsFrame(NO_WINDOW), update(1, 10));
  await settle(peer);
  expect(peer.data(1).length).toBe(10);
  peer.send(update(1, 1));
  await peer.until('one more', () => peer.data(1).length === 11);
  peer.send(update(1, 1000));
  await peer.ended(1);
});

test('an exhausted connection window blocks only DATA, and is shared when it opens', async () => {
  const peer = await start();
  // The default window of the connection is 65,535; the streams' own are large.
  peer.send(settingsFrame([[setting.INITIAL_WINDOW_SIZE, 1_000_000]]));
  peer.request(1, '/t/Echo', Buffer.alloc(100_000));
  peer.request(3, '/t/Echo', Buffer.alloc(100_000));
  await peer.until('the window', () => peer.data(1).length + peer.data(3).length === 65_535);
  peer.request(5, '/t/Nowhere', Buffer.alloc(0));
  await peer.ended(5);
  peer.request(7, '/t/Echo', Buffer.from('x'));
  await settle(peer);
  expect(peer.data(7).length).toBe(0);
  // One stream less that waits.
  peer.send(rawFrame(RST_STREAM, 0, 3, uint32(8)), update(0, 1_000_000));
  await peer.ended(1);
  await peer.ended(7);
  expect(peer.data(1)).toEqual(grpcMessage(Buffer.alloc(100_000)));
});

test('a window that opens for more than one write leaves no stream behind', async () => {
  const peer = await start({}, [[setting.INITIAL_WINDOW_SIZE, 1_000_000]]);
  const ids = Array.from({ length: 20 }, (_, i) => 2 * i + 1);
  for (const id of ids) peer.request(id, '/t/Echo', Buffer.alloc(100_000));
  const received = (): number => ids.reduce((sum, id) => sum + peer.data(id).length, 0);
  await peer.until('the window', () => received() === 65_535);
  await settle(peer);
  peer.send(update(0, 10_000_000));
  for (const id of ids) await peer.ended(id);
});

test('a frame is no larger than the peer allows', async () => {
  const large = [
    [setting.MAX_FRAME_SIZE, 100_000],
    [setting.INITIAL_WINDOW_SIZE, 10_000_000],
  ] as const;
  const peer = await start({}, large);
  peer.send(update(0, 10_000_000));
  const body = Buffer.alloc(1_000_000, 5);
  // Larger than the window that we give: in two parts, with an update in between.
  peer.send(rawFrame(HEADERS, END_HEADERS, 1, requestBlock('/t/Echo')));
  const message = grpcMessage(body);
  for (let at = 0; at < message.length; at += 250_000) {
    peer.send(rawFrame(DATA, 0, 1, message.subarray(at, at + 250_000)));
  }
  peer.send(rawFrame(DATA, END_STREAM, 1, Buffer.alloc(0)));
  await peer.ended(1);
  expect(peer.data(1).equals(message)).toBe(true);
  const sizes = peer.frames
    .filter(({ type }) => type === DATA)
    .map(({ payload }) => payload.length);
  expect(Math.max(...sizes)).toBe(100_000);
});

test('a paused stream receives at most its window, and resumes in order', async () => {
  const peer = await start({ streamWindowBytes: 1000 });
  await settle(peer);
  peer.send(rawFrame(SETTINGS, ACK, 0, Buffer.alloc(0)));
  peer.request(1, '/t/Talk');
  const messages = Array.from({ length: 50 }, (_, i) =>
    grpcMessage(`message ${i} ${'x'.repeat(6)}`),
  );
  const bytes = Buffer.concat(messages).subarray(0, 1000);
  for (let at = 0; at < bytes.length; at += 7) {
    peer.send(rawFrame(DATA, 0, 1, bytes.subarray(at, at + 7)));
  }
  await settle(peer);
  const updates = (): number =>
    peer.frames
      .filter(({ type, streamId }) => type === WINDOW_UPDATE && streamId === 1)
      .reduce((sum, { payload }) => sum + payload.readUInt32BE(0), 0);
  expect(updates()).toBe(0);
  expect(events).toEqual([]);
  const stream = streams[0]!;
  stream.listen({
    ...listener,
    message(message) {
      listener.message(message);
      if (events.length % 10 === 0) stream.pause();
    },
  });
  for (let count = 10; count <= 40; count += 10) {
    await peer.until(`${count} messages`, () => events.length === count);
    await settle(peer);
    expect(events.length).toBe(count);
    stream.resume();
  }
  await peer.until('an update', () => updates() > 0);
  peer.send(rawFrame(DATA, END_STREAM, 1, Buffer.concat(messages).subarray(1000)));
  await peer.until('the last message', () => events.length === 50);
  stream.resume();
  await peer.until('the end', () => events.length === 51);
  expect(events).toEqual([...messages.map((message) => message.subarray(5).toString()), 'ended']);
});

test('a writer is notified of backpressure and of its end', async () => {
  const peer = await start({}, NO_WINDOW);
  peer.request(1, '/t/Talk');
  await peer.until('the call', () => streams.length === 1);
  const stream = streams[0]!;
  stream.listen(listener);
  let written = 1;
  while (stream.write(Buffer.alloc(1000))) written++;
  expect(written).toBe(256);
  expect([stream.pending, stream.pendingBytes]).toEqual([256, 256_000]);
  let drained = false;
  void stream.drained().then(() => (drained = true));
  await settle(peer);
  expect(drained).toBe(false);
  peer.send(update(1, 1005));
  await peer.until('room', () => drained);
  expect([stream.pending, stream.pendingBytes]).toEqual([255, 255_000]);
  void stream.drained().then(() => undefined);
  peer.send(rawFrame(RST_STREAM, 0, 1, uint32(8)));
  await peer.until('the end', () => events.length === 1);
  expect(events).toEqual(['the caller is gone']);
  expect([stream.pending, stream.pendingBytes, stream.closed]).toEqual([0, 0, true]);
});

test('a client that does not read its responses gets no more of them', async () => {
  const peer = await start({ pendingBytesPerConnectionMax: 100_000 }, NO_WINDOW);
  for (let id = 1; id < 7; id += 2) peer.request(id, '/t/Echo', Buffer.alloc(40_000));
  await settle(peer);
  peer.request(9, '/t/Echo', Buffer.from('x'));
  await peer.ended(9);
  expect(served!.server.connectionProbe.refusedSlowReader).toBe(1);
  // It reads at last: everything comes, and new calls are served again.
  peer.send(settingsFrame([[setting.INITIAL_WINDOW_SIZE, 50_000]]), update(0, 200_000));
  for (let id = 1; id < 7; id += 2) await peer.ended(id);
  peer.request(11, '/t/Echo', Buffer.from('x'));
  await peer.ended(11);
  expect(peer.data(11)).toEqual(grpcMessage('x'));
});

test('a stream ends when its connection has too many bytes buffered', async () => {
  const peer = await start({ pendingBytesPerConnectionMax: 100_000 }, NO_WINDOW);
  for (const id of [1, 3, 5]) peer.request(id, '/t/Talk');
  await peer.until('the calls', () => streams.length === 3);
  const [first, second, third] = streams;
  for (const stream of streams) stream.listen(listener);
  first!.write(Buffer.alloc(60_000));
  second!.write(Buffer.alloc(60_000));
  // What a stream has waiting goes when it gets no more.
  expect([third!.write(Buffer.alloc(9)), third!.closed]).toEqual([false, true]);
  expect([second!.write(Buffer.alloc(9)), second!.pendingBytes]).toEqual([false, 0]);
  for (const id of [3, 5]) await peer.ended(id);
  expect([first!.write(Buffer.alloc(9)), first!.closed]).toEqual([true, false]);
  expect(served!.server.connectionProbe.refusedSlowReader).toBe(2);
});

test('clients that read are served while others together leave too much unread', async () => {
  const slow = await start({ pendingBytesMax: 2_500_000 }, NO_WINDOW);
  const reader = await another();
  const alsoSlow = await another(NO_WINDOW);
  for (const peer of [slow, alsoSlow]) peer.request(1, '/t/Talk');
  await slow.until('the calls', () => streams.length === 2);
  for (const stream of streams) stream.write(Buffer.alloc(1_300_000));
  for (const stream of streams) stream.write(Buffer.alloc(9));
  expect(streams.map(({ closed }) => closed)).toEqual([true, false]);
  reader.request(1, '/t/Echo', Buffer.alloc(10_000));
  await reader.ended(1);
  expect(reader.data(1).length).toBe(10_005);
});

test('unfinished requests use bounded memory', async () => {
  const peer = await start({ partialBytesPerConnectionMax: 100_000 });
  for (let id = 1; id <= 5; id += 2) {
    peer.request(id, '/t/Echo');
    peer.send(rawFrame(DATA, 0, id, grpcMessage(Buffer.alloc(40_000)).subarray(0, 20)));
  }
  await peer.ended(5);
  expect(await peer.reset(5)).toBe('NO_ERROR');
  expect(served!.server.connectionProbe.refusedMemory).toBe(1);
  // One of them is given up, and another fits.
  peer.send(rawFrame(RST_STREAM, 0, 1, uint32(8)));
  peer.request(7, '/t/Echo', Buffer.alloc(40_000));
  await peer.ended(7);
  expect(peer.data(7).length).toBe(40_005);
});

test('a large declared message length allocates no memory', async () => {
  const peer = await start();
  const before = process.memoryUsage().arrayBuffers;
  for (let id = 1; id < 41; id += 2) {
    peer.request(id, '/t/Echo');
    const prefix = Buffer.concat([Buffer.from([0]), uint32(100 * 1024 * 1024), Buffer.from('x')]);
    peer.send(rawFrame(DATA, 0, id, prefix));
  }
  await settle(peer);
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(64 * 1024 * 1024);
});

test('a call ends at its deadline, and its handler is notified', async () => {
  const peer = await start();
  peer.request(1, '/t/Never', Buffer.from('x'), { 'grpc-timeout': '30m' });
  peer.request(3, '/t/Never', Buffer.from('x'), { 'grpc-timeout': '99999999H' });
  peer.request(5, '/t/Echo', Buffer.from('x'), { 'grpc-timeout': 'soon' });
  await peer.ended(5);
  await peer.until('the calls', () => contexts.length === 2);
  const { signal } = contexts[0]!;
  await peer.ended(1);
  expect(signal.aborted).toBe(true);
  const last = peer.frames.findLast(({ streamId }) => streamId === 1)!;
  expect(last.payload.toString('latin1')).toContain('grpc-status\x014');
  expect(served!.server.connectionProbe.deadlinesPassed).toBe(1);
  expect(contexts[1]!.deadlineMs).toBeNull();
});

test('calls that exceed the limit of one tick still end after their deadline', async () => {
  const peer = await start();
  for (let id = 1; id < 2_200; id += 2)
    peer.request(id, '/t/Never', Buffer.from('x'), { 'grpc-timeout': '1m' });
  await peer.ended(2_199);
  expect(served!.server.connectionProbe.deadlinesPassed).toBe(1_100);
});

test('an incomplete request and an unread response both time out', async () => {
  const peer = await start({ callMsMax: 50, streamWindowBytes: 65_535 }, NO_WINDOW);
  peer.request(1, '/t/Echo');
  peer.send(rawFrame(DATA, 0, 1, grpcMessage('half').subarray(0, 7)));
  peer.request(3, '/t/Echo', Buffer.from('whole'));
  peer.request(5, '/t/Talk');
  for (const id of [1, 3]) await peer.ended(id);
  expect(served!.server.connectionProbe.deadlinesPassed).toBe(2);
  // Streams of both sides last as long as their clients like.
  expect(streams[0]!.closed).toBe(false);
});

test('a closing server sends GOAWAY, finishes in-flight calls, and disconnects', async () => {
  const peer = await start();
  peer.request(1, '/t/Talk');
  await peer.until('the call', () => streams.length === 1);
  streams[0]!.listen(listener);
  const closed = served!.server.close(10_000);
  const warning = await peer.frame('GOAWAY', ({ type }) => type === GOAWAY);
  expect(warning.payload.readUInt32BE(0)).toBe(STREAM_ID_MAX);
  // In flight before the client received GOAWAY, so it is served.
  peer.request(3, '/t/Echo', Buffer.from('x'));
  const ping = await peer.frame('PING', ({ type }) => type === PING);
  peer.send(rawFrame(PING, ACK, 0, ping.payload));
  await peer.until(
    'the last word',
    () => peer.frames.filter(({ type }) => type === GOAWAY).length === 2,
  );
  const last = peer.frames.findLast(({ type }) => type === GOAWAY)!;
  expect([last.payload.readUInt32BE(0), last.payload.readUInt32BE(4)]).toEqual([3, 0]);
  await peer.ended(3);
  // After it: not served, and the client knows that it may try elsewhere.
  peer.request(5, '/t/Echo', Buffer.from('x'));
  expect(await peer.reset(5)).toBe('REFUSED_STREAM');
  expect(peer.closed).toBe(false);
  streams[0]!.write(Buffer.from('bye'));
  streams[0]!.end();
  await peer.ended(1);
  await peer.until('the end', () => peer.closed);
  expect(peer.data(1)).toEqual(grpcMessage('bye'));
  await closed;
});

test('a keepalive timeout closes the connection and cancels its calls', async () => {
  const peer = await start({ keepaliveMs: 40, keepaliveTimeoutMs: 40 });
  peer.request(1, '/t/Talk');
  await peer.until('the call', () => streams.length === 1);
  streams[0]!.listen(listener);
  await peer.frame('a keepalive PING', ({ type, flags }) => type === PING && flags === 0);
  await peer.until('the end', () => peer.closed && events.length === 1);
  expect(served!.server.connectionProbe.keepaliveTimeouts).toBe(1);
});

test('a connection that does not finish its preface is closed', async () => {
  await start({ peekTimeoutMs: 40 });
  const peer = await RawPeer.connect(served!.port);
  peers.push(peer);
  peer.send(Buffer.from('PRI * HTTP/2.0\r\n\r\n'));
  await peer.until('the end', () => peer.closed);
});

test('padding does not permanently shrink the window of a stream', async () => {
  const peer = await start({ streamWindowBytes: 65_535 });
  peer.request(1, '/t/Talk');
  await peer.until('the call', () => streams.length === 1);
  streams[0]!.listen(listener);
  const padded = Buffer.concat([Buffer.from([255]), grpcMessage('x'), Buffer.alloc(255)]);
  for (let i = 0; i < 10; i++) {
    peer.send(...Array.from({ length: 100 }, () => rawFrame(DATA, frameFlag.PADDED, 1, padded)));
    await peer.until('the messages', () => events.length === 100 * (i + 1));
  }
});
