import { expect, test } from '@jest/globals';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { silentLogger } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { ConnectionResets } from './connection-resets.js';

const CLIENTS = 50;
const HANDSHAKE_MS = 15;

test('a busy server also resets the connections that waited in its backlog', async () => {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket.on('error', () => undefined));
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, HANDSHAKE_MS);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const ends = Array.from({ length: CLIENTS }, () =>
    once(connect(port, '127.0.0.1').resume(), 'end').then(
      () => 'FIN',
      (error: NodeJS.ErrnoException) => error.code,
    ),
  );
  const resets = new ConnectionResets({
    servers: new Map([[port, server]]),
    sockets,
    listenAgain: () => Promise.resolve(),
    logger: silentLogger,
  });
  await resets.enable([port]);
  await waitFor(() => sockets.size === CLIENTS, 'all are accepted');
  for (const socket of sockets) socket.destroy();
  server.close();
  expect(new Set(await Promise.all(ends))).toEqual(new Set(['ECONNRESET']));
});
