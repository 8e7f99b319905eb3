import { afterEach, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { silentLogger } from '@raftmq/base';
import {
  type CallContext,
  type ProtoHandlers,
  RpcError,
  RpcServer,
  type RpcServerOptions,
} from '@raftmq/rpc';
import { CallHeaders } from '../headers.js';
import { type ClientOptions, compileClientOptions } from '../options.js';
import { GrpcTransport } from './grpc-transport.js';

const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function serve(
  handlers: ProtoHandlers,
  port = 0,
  tls: RpcServerOptions['tls'] = null,
): Promise<{ server: RpcServer; address: string }> {
  const server = new RpcServer({ host: '127.0.0.1', port, tls, logger: silentLogger });
  server.registerProto('raftmq.admin.v1.Admin', handlers);
  await server.start();
  cleanups.push(() => server.close(0));
  return { server, address: `127.0.0.1:${server.port}` };
}

function transportOf(given: Omit<ClientOptions, 'endpoints'> = {}): GrpcTransport {
  const options = compileClientOptions({ endpoints: '', ...given });
  const transport = new GrpcTransport(options.tls, new CallHeaders(options, 'client-1'));
  cleanups.push(() => transport.close());
  return transport;
}

const HEALTHY: ProtoHandlers = { GetHealth: { unary: () => ({ nowMs: 7 }) } };
const health = (transport: GrpcTransport, address: string, timeoutMs = 5_000): Promise<object> =>
  transport.unary(address, 'GetHealth', {}, timeoutMs);

test('importing the package and creating a client do not load grpc-js', () => {
  jest.isolateModules(() => {
    jest.doMock('@grpc/grpc-js', () => {
      throw new Error('grpc-js was loaded');
    });
    const { AdminClient } = jest.requireActual<{
      AdminClient: new (options: object) => { close(): void };
    }>('../index.js');
    expect(() => new AdminClient({ endpoints: '127.0.0.1:1' }).close()).not.toThrow();
  });
  jest.dontMock('@grpc/grpc-js');
});

test('sends the client ID and the signature, and ignores proxy variables', async () => {
  let seen: ReturnType<CallContext['headers']> | undefined;
  const { address } = await serve({
    GetHealth: {
      unary(_, context) {
        seen = context.headers();
        return {};
      },
    },
  });
  const env = jest.replaceProperty(process, 'env', { grpc_proxy: 'http://127.0.0.1:1' });
  cleanups.push(() => env.restore());
  await health(transportOf({ credentials: { accessKey: 'ak', secretKey: 'sk' } }), address);
  expect(seen!['x-mq-client-id']).toBe('client-1');
  expect(seen!['authorization']).toMatch(/^MQv2-HMAC-SHA1 Credential=ak, /);
});

test('receives a response larger than 4 MiB', async () => {
  const entries = Buffer.alloc(9 * 1024 * 1024, 1);
  const { address } = await serve({ CopyLog: { unary: () => ({ entries }) } });
  const response = await transportOf().unary(address, 'CopyLog', {}, 20_000);
  expect((response as { entries: Buffer }).entries.equals(entries)).toBe(true);
}, 30_000);

test('reports the status of the server, and a deadline', async () => {
  const { address } = await serve({
    GetHealth: { unary: () => new Promise<object>(() => undefined) },
    ListSettings: { unary: () => Promise.reject(new RpcError('PERMISSION_DENIED', 'denied')) },
  });
  const transport = transportOf();
  await expect(transport.unary(address, 'ListSettings', {}, 5_000)).rejects.toMatchObject({
    status: 'PERMISSION_DENIED',
    message: 'denied',
  });
  await expect(health(transport, address, 50)).rejects.toMatchObject({
    status: 'DEADLINE_EXCEEDED',
    message: `${address} did not respond in time`,
  });
});

test('names the address that refuses a connection, and reconnects without a backoff', async () => {
  const { server, address } = await serve(HEALTHY);
  const { port } = server;
  await server.close(0);
  const transport = transportOf();
  await expect(health(transport, address)).rejects.toMatchObject({
    status: 'UNAVAILABLE',
    message: `cannot connect to ${address}: connect ECONNREFUSED ${address}`,
  });
  await serve(HEALTHY, port);
  expect(await health(transport, address)).toMatchObject({ nowMs: 7 });
});

test.each([
  ['closes the connection', (socket: Socket) => socket.end()],
  ['speaks HTTP/1', (socket: Socket) => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n')],
])('suggests checking the port and TLS when the server %s', async (_, onConnection) => {
  const server = createServer((socket) =>
    onConnection(socket.on('error', () => undefined).resume()),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(() => server.close());
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  await expect(health(transportOf(), address)).rejects.toMatchObject({
    message: `cannot connect to ${address}: the HTTP/2 handshake failed; check the port, and whether TLS is used there`,
  });
});

test('leaving a stream early cancels the call', async () => {
  let ended!: () => void;
  const cancelled = new Promise<void>((resolve) => (ended = resolve));
  const { address } = await serve({
    CopyState: {
      async serverStream(_, writer) {
        while (!writer.closed)
          if (!writer.write({ block: Buffer.alloc(65_536) })) await writer.drained();
        ended();
      },
    },
  });
  for await (const response of transportOf().stream(address, 'CopyState', {}, 60_000)) {
    expect(response).toHaveProperty('block.length', 65_536);
    break;
  }
  await cancelled;
});

test.each([null, { verify: false }])(
  'close disconnects from a stalled server (TLS: %j)',
  async (tls) => {
    const server = createServer().listen(0, '127.0.0.1');
    cleanups.push(() => server.close());
    await once(server, 'listening');
    const transport = transportOf({ tls });
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const failed = expect(health(transport, address, 60_000)).rejects.toMatchObject({
      name: 'RpcError',
    });
    const [socket] = (await once(server, 'connection')) as [Socket];
    await once(socket, 'data');
    transport.close();
    await new Promise((resolve) => socket.on('error', resolve).on('close', resolve));
    await failed;
    await expect(health(transport, address)).rejects.toThrow('the client is closed');
  },
);

test('TLS verifies the certificate, and reads the CA file for each new connection', async () => {
  const { server, address } = await serve(HEALTHY, 0, { selfSignedDirectory: null });
  expect(await health(transportOf({ tls: { verify: false } }), address)).toMatchObject({
    nowMs: 7,
  });
  await expect(health(transportOf({ tls: { verify: true } }), address)).rejects.toThrow(
    /^cannot connect to 127.0.0.1:\d+: self.signed certificate/,
  );

  const directory = await mkdtemp(join(tmpdir(), 'raftmq-ca-'));
  cleanups.push(() => rm(directory, { recursive: true }));
  const rootCertificatesFile = join(directory, 'ca.pem');
  const transport = transportOf({ tls: { verify: true, rootCertificatesFile } });
  const name = `localhost:${server.port}`;
  await expect(health(transport, name)).rejects.toThrow('cannot connect to localhost');
  const socket = connectTls({
    host: '127.0.0.1',
    port: server.port,
    ALPNProtocols: ['h2'],
    rejectUnauthorized: false,
  });
  await once(socket, 'secureConnect');
  await writeFile(rootCertificatesFile, socket.getPeerX509Certificate()!.toString());
  socket.destroy();
  expect(await health(transport, name)).toMatchObject({ nowMs: 7 });
});
