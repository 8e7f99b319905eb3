import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { type ServerResponse } from 'node:http';
import { connect, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect as connectSecurely } from 'node:tls';
import { afterEach, describe, expect, test } from '@jest/globals';
import { TestCa, waitFor } from '../testing/index.js';
import { createHttpServer, inPieces, type HttpServerOptions } from './http-limits.js';
import { PortLimits } from './port-limits.js';

const GET = 'GET / HTTP/1.1\r\nHost: a\r\n\r\n';
const post = (sizeBytes: number): string =>
  `POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: ${sizeBytes}\r\n\r\n`;

const closers: (() => unknown)[] = [];
afterEach(() => closers.splice(0).forEach((close) => close()));

function certificate(): { cert: Buffer; key: Buffer; ca: Buffer } {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-http-'));
  closers.push(() => rmSync(directory, { recursive: true }));
  const ca = new TestCa(directory);
  const { certificateFile, keyFile } = ca.issue('server');
  return {
    cert: readFileSync(certificateFile),
    key: readFileSync(keyFile),
    ca: readFileSync(ca.file),
  };
}

describe.each(['HTTP', 'HTTPS'])('%s', (protocol) => {
  async function start(
    handle: HttpServerOptions['handle'],
    { timeoutMs = 600_000, requestBytesMax = Infinity } = {},
  ) {
    const https = protocol === 'HTTPS' ? certificate() : undefined;
    const limits = new PortLimits({ connectionsMax: 8, timeoutMs });
    const server = createHttpServer({
      limits,
      handle,
      https,
      requestTimeoutMs: 60_000,
      requestBytesMax,
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const address = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
    const socket: Socket = https ? connectSecurely({ ...address, ca: https.ca }) : connect(address);
    closers.push(() => [socket.destroy(), limits.closeAll(), server.close()]);
    const closedFor = (reason: string): boolean =>
      limits.closed().some(({ labels, value }) => labels.reason === reason && value === 1);
    return { server, socket: socket.on('error', () => undefined), closedFor };
  }

  test('a 17th request in flight closes its connection, and the rest is not parsed', async () => {
    let handled = 0;
    let parsed = 0;
    const { server, socket, closedFor } = await start(() => handled++);
    server.on('request', () => parsed++);
    socket.write(GET.repeat(2_000));
    await waitFor(() => closedFor('requests'));
    expect(handled).toBe(16);
    expect(parsed).toBeLessThan(64);
  });

  test('a connection that pipelines gets all its responses, and is then closed', async () => {
    const body = Buffer.alloc(100_000, 'x');
    const { socket } = await start((_, response) => response.end(body));
    // The responses pause the parser, while the rest of the read is waiting for it.
    socket.write(`GET / HTTP/1.1\r\nHost: a\r\nX: ${'x'.repeat(200)}\r\n\r\n`.repeat(16));
    expect((await text(socket)).match(/200 OK/g)).toHaveLength(16);
  });

  test('a client that waits for each response keeps its connection', async () => {
    const { socket } = await start((_, response) => response.end('ok'), { requestBytesMax: 100 });
    for (let count = 0; count < 100; count++) {
      socket.write(GET);
      expect(String(await once(socket, 'data'))).toContain('200 OK');
    }
  });

  test('a large body arrives unchanged at a slow handler', async () => {
    const body = Array.from({ length: 100_000 }, (_, index) => index).join();
    const { socket } = await start((request, response) => {
      setTimeout(() => void text(request).then((got) => response.end(`${got === body}`)), 20);
    });
    socket.write(post(body.length) + body);
    expect(await text(socket)).toMatch(/true$/);
  });

  test('a request above the size limit closes its connection', async () => {
    const { socket, closedFor } = await start(() => undefined, { requestBytesMax: 4_096 });
    socket.write(post(8_192) + 'x'.repeat(8_192));
    await waitFor(() => closedFor('too_large'));
  });

  test('a client that does not read holds little of a shared body', async () => {
    let unread: ServerResponse | undefined;
    const { socket } = await start((_, response) => {
      unread = inPieces(Buffer.alloc(64 << 20)).pipe(response);
    });
    socket.write(GET);
    await waitFor(() => unread?.writableNeedDrain === true);
    expect(unread!.writableLength).toBeLessThan(256 * 1024);
  });

  test('a client that does not read times out', async () => {
    const { socket, closedFor } = await start(
      (_, response) => inPieces(Buffer.alloc(64 << 20)).pipe(response),
      { timeoutMs: 200 },
    );
    socket.write(GET);
    await waitFor(() => closedFor('timeout'));
  });
});
