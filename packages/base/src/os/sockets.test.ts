import { once } from 'node:events';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { listen, requireUnusedPort } from './sockets.js';

const servers: Server[] = [];
afterEach(() => {
  jest.restoreAllMocks();
  for (const server of servers.splice(0)) server.close();
});

function newServer(): Server {
  servers.push(createServer((socket) => socket.destroy()));
  return servers.at(-1)!;
}

async function applicationAt(host: string): Promise<{ server: Server; port: number }> {
  const server = newServer();
  await once(server.listen(0, host), 'listening');
  return { server, port: (server.address() as AddressInfo).port };
}

describe.each(['win32', 'darwin'] as const)('on %s, which would allow the bind,', (platform) => {
  test.each([
    ['0.0.0.0', '127.0.0.1'],
    ['127.0.0.1', '0.0.0.0'],
    ['127.0.0.1', '::'],
  ])('the port of an application at %s is not bound at %s', async (applicationHost, host) => {
    const { port } = await applicationAt(applicationHost);
    jest.replaceProperty(process, 'platform', platform);
    const server = newServer();
    const bind = jest.spyOn(server, 'listen');
    await expect(listen(server, { host, port })).rejects.toMatchObject({ code: 'EADDRINUSE' });
    expect(bind).not.toHaveBeenCalled();
  });

  test('a port is unused as soon as its application has stopped', async () => {
    const { server, port } = await applicationAt('127.0.0.1');
    await once(server.close(), 'close');
    jest.replaceProperty(process, 'platform', platform);
    await expect(requireUnusedPort({ host: '127.0.0.1', port })).resolves.toBeUndefined();
  });
});

test('a used port is refused on this system, and a free one is taken', async () => {
  const { port } = await applicationAt('0.0.0.0');
  const host = '127.0.0.1';
  await expect(listen(newServer(), { host, port })).rejects.toMatchObject({ code: 'EADDRINUSE' });
  const server = newServer();
  await listen(server, { host, port: 0 });
  expect(server.listening).toBe(true);
});
