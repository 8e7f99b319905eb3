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
  const costsMs = [0, 0, 0, 0, 9, 9, 9, 0];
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
  // The first read detects the protocol.
  expect(sizesKib).toEqual([8, 8, 16, 32, 32, 16, 8, 8]);
  socket.destroy();
});

function fail(): never {
  throw new Error('it was refused');
}
