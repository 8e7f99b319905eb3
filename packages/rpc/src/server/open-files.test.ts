import { once } from 'node:events';
import fs from 'node:fs';
import { connect } from 'node:net';
import { expect, jest, test } from '@jest/globals';
import { silentLogger } from '@raftmq/base';
import { RpcServer } from './server.js';

test('one address cannot take every connection that the limit on open files allows', async () => {
  const limits = { maxConnections: 100, connectionsPerAddressMax: 75 };
  const read = jest.spyOn(fs, 'readFileSync').mockReturnValue('Max open files 8');
  const server = new RpcServer({
    host: '127.0.0.1',
    port: 0,
    tls: null,
    logger: silentLogger,
    limits,
  });
  read.mockRestore();
  expect(server.maxConnections).toBe(4);
  await server.start();
  const sockets = Array.from({ length: 5 }, () => connect(server.port, '127.0.0.1'));
  await Promise.race(sockets.map((socket) => once(socket, 'close')));
  const { connections } = server;
  for (const socket of sockets) socket.destroy();
  await server.close(0);
  expect(connections).toBe(3);
});
