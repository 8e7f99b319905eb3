import { mkdtempSync, rmSync } from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, jest, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { RpcChannel } from '../client/channel.js';

test('where sockets cannot be adopted, they are read as they are', async () => {
  const adoptSocket = jest.fn(() => null);
  jest.resetModules();
  jest.doMock('@raftmq/base', () => ({
    ...jest.requireActual<object>('@raftmq/base'),
    adoptSocket,
  }));
  const { RpcServer } = await import('./server.js');
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-rpc-'));
  const server = new RpcServer({
    host: '127.0.0.1',
    port: 0,
    tls: { selfSignedDirectory: directory },
    logger: silentLogger,
  });
  server.register({ kind: 'unary', path: '/t.T/Echo', handler: (request) => request });
  await server.start();
  const body = Buffer.alloc(300_000, 'x');
  for (const tls of [null, { verify: false }]) {
    const channel = new RpcChannel({ address: `127.0.0.1:${server.port}`, tls });
    const deadlineMs = Date.now() + 60_000;
    expect((await channel.unary('/t.T/Echo', body, { deadlineMs })).equals(body)).toBe(true);
    channel.close();
  }
  expect(adoptSocket).toHaveBeenCalledTimes(2);
  await server.close(0);
  rmSync(directory, { recursive: true });
});

test('a connection with more to read yields when the event loop iteration is long', async () => {
  jest.resetModules();
  const buffer = Buffer.from('PRI * HTTP/2.0\r\n');
  const socket = new Socket();
  const resume = jest.spyOn(socket, 'resume');
  let read: (sizeBytes: number) => boolean = () => true;
  jest.doMock('@raftmq/base', () => ({
    ...jest.requireActual<object>('@raftmq/base'),
    adoptSocket: (_accepted: Socket, _buffer: Buffer, received: typeof read) => {
      read = received;
      return socket;
    },
  }));
  const { ProtocolSniffer } = await import('./protocol-sniffer.js');
  const received: number[] = [];
  const plain = () => (bytes: Buffer) => received.push(bytes.length);
  const now = jest.spyOn(performance, 'now').mockReturnValue(1_000);
  new ProtocolSniffer(new Socket(), buffer, {
    timeoutMs: 1_000,
    plain,
    tls: null,
    remoting: null,
    respond: fail,
    refuse: fail,
  });
  expect(read(buffer.length - 1)).toBe(true);
  expect(read(buffer.length)).toBe(true);
  now.mockReturnValue(1_011);
  expect(read(buffer.length - 1)).toBe(true);
  expect(read(buffer.length)).toBe(false);
  expect(resume).not.toHaveBeenCalled();
  await new Promise((resolve) => setImmediate(resolve));
  expect(resume).toHaveBeenCalledTimes(1);
  expect(received).toHaveLength(4);
  expect(read(buffer.length)).toBe(true);
  now.mockRestore();
  socket.destroy();
});

test('so does a TLS connection', async () => {
  jest.resetModules();
  const { readSecured } = await import('./protocol-sniffer.js');
  const socket = new Socket();
  let nowMs = 1_000;
  const now = jest.spyOn(performance, 'now').mockImplementation(() => nowMs);
  readSecured(socket, () => (nowMs += 10));
  for (let read = 0; read < 2; read++) socket.emit('data', Buffer.alloc(64 * 1024));
  now.mockRestore();
  expect(socket.isPaused()).toBe(true);
  await new Promise((resolve) => setImmediate(resolve));
  expect(socket.isPaused()).toBe(false);
  socket.destroy();
});

test('connections that yielded are resumed in order, 16 per iteration', async () => {
  jest.resetModules();
  const { readSecured } = await import('./protocol-sniffer.js');
  const sockets = Array.from({ length: 40 }, () => new Socket());
  let nowMs = 1_000;
  const now = jest.spyOn(performance, 'now').mockImplementation(() => nowMs);
  for (const socket of sockets) readSecured(socket, () => (nowMs += 10));
  const resumed: number[][] = [];
  for (let iteration = 0; iteration < 3; iteration++) {
    for (const socket of sockets)
      while (!socket.isPaused()) socket.emit('data', Buffer.alloc(64 * 1024));
    await new Promise((resolve) => setImmediate(resolve));
    resumed.push([...sockets.keys()].filter((i) => !sockets[i]!.isPaused()));
  }
  now.mockRestore();
  const range = (from: number, to: number): number[] => [...sockets.keys()].slice(from, to);
  expect(resumed).toEqual([range(0, 16), range(16, 32), [...range(0, 8), ...range(32, 40)]]);
  for (const socket of sockets) socket.destroy();
});

test('reads grow while they are handled quickly, and shrink when they are not', async () => {
  jest.resetModules();
  const socket = new Socket();
  let read = (): unknown => undefined;
  jest.doMock('@raftmq/base', () => ({
    ...jest.requireActual<object>('@raftmq/base'),
    adoptSocket: (_accepted: Socket, next: () => Buffer, received: (size: number) => boolean) => {
      read = () => received(next().length);
      return socket;
    },
  }));
  const { ProtocolSniffer } = await import('./protocol-sniffer.js');
  const costsMs = [0, 0, 0, 9, 9, 9, 0];
  const sizesKib: number[] = [];
  let nowMs = 1_000;
  const now = jest.spyOn(performance, 'now').mockImplementation(() => nowMs);
  const plain = () => (bytes: Buffer) => {
    sizesKib.push(bytes.length / 1024);
    nowMs += costsMs.shift()!;
  };
  const options = {
    timeoutMs: 1_000,
    plain,
    tls: null,
    remoting: null,
    respond: fail,
    refuse: fail,
  };
  new ProtocolSniffer(new Socket(), Buffer.alloc(32 * 1024, 'PRI'), options);
  while (costsMs.length > 0) read();
  now.mockRestore();
  expect(sizesKib).toEqual([8, 16, 32, 32, 16, 8, 8]);
  socket.destroy();
});

function fail(): never {
  throw new Error('it was refused');
}
