/* No client gets another's bytes: a page is reused only after the socket has written it. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { Page, silentLogger } from '@raftmq/base';
import { OverwrittenPages, waitFor } from '@raftmq/base/testing';
import { RemotingClient } from '../remoting/client.js';
import { Opened } from '../testing/raw-channel.js';
import { RpcServer } from './server.js';

const PATH = '/t.T/Read';
const TIMEOUT_MS = 600_000;
/** Bodies that are written from their page, and bodies that are copied. */
const SIZES_BYTES = [500_000, 5_000, 70_000, 900_000];
/** Together, they exceed what the socket buffers of the kernel can take. */
const RESPONSES = 100;

const opened = new Opened();
let pages: OverwrittenPages;
let server: RpcServer;
let servedCount = 0;

const sizeOf = (n: number): number => SIZES_BYTES[n % SIZES_BYTES.length]!;

beforeEach(async () => {
  pages = new OverwrittenPages();
  opened.add(() => pages.close());
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-rpc-'));
  opened.add(() => rmSync(directory, { recursive: true }));
  servedCount = 0;
  server = new RpcServer({
    host: '127.0.0.1',
    port: 0,
    tls: { selfSignedDirectory: directory },
    logger: silentLogger,
    remoting: ({ body: [n] }) => {
      const page = new Page(sizeOf(n!));
      const body = [1_000, sizeOf(n!) - 1_000].map((size) => page.allocate(size).fill(n!));
      servedCount++;
      return Promise.resolve({ code: 0, body, page });
    },
  });
  server.register({
    kind: 'server-stream',
    path: PATH,
    handler([n], writer) {
      const page = new Page();
      const framed = page.allocate(5 + sizeOf(n!)).fill(n!);
      framed.writeUIntBE(sizeOf(n!), 0, 5);
      writer.writeFramed!(framed, page);
      servedCount++;
      return Promise.resolve();
    },
  });
  await server.start();
  opened.add(() => server.close(0));
});

afterEach(() => opened.close());

/** A proxy to the server. Pausing `upstream()` makes its client a slow reader. */
async function startProxy(): Promise<{ port: number; upstream: () => Socket }> {
  let upstream: Socket;
  const proxy = createServer((client) => {
    upstream = connect(server.port, '127.0.0.1');
    for (const socket of [client, upstream]) socket.on('error', () => undefined);
    upstream.on('data', (bytes) => client.write(bytes)).on('close', () => client.destroy());
    client.pipe(upstream);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  opened.add(() => void proxy.close());
  return { port: (proxy.address() as AddressInfo).port, upstream: () => upstream };
}

describe.each([
  ['remoting', false],
  ['remoting', true],
  ['gRPC', false],
  ['gRPC', true],
])('%s (TLS: %s)', (protocol, usesTls) => {
  /** Opens a client. Its function requests these responses, and returns those with wrong bytes. */
  function readerAt(port: number): (from: number, count: number) => Promise<number[]> {
    const address = `127.0.0.1:${port}`;
    const tls = usesTls ? { verify: false } : null;
    const remoting = new RemotingClient({ tls });
    opened.add(() => remoting.close());
    const channel = opened.channelTo(address, { tls });
    const read = async (body: Buffer): Promise<Buffer> =>
      protocol === 'gRPC'
        ? Buffer.concat(await channel.allResponses(PATH, body, { deadlineMs: null }))
        : (await remoting.invoke(address, { code: 11, body }, TIMEOUT_MS)).body;
    return async (from, count) => {
      const numbers = Array.from({ length: count }, (_, i) => from + i);
      const bodies = await Promise.all(numbers.map((n) => read(Buffer.of(n))));
      return numbers.filter((n, i) => !bodies[i]!.equals(Buffer.alloc(sizeOf(n), n)));
    };
  }

  /** Returns once a client has unread responses, and another client was served meanwhile. */
  async function stall(): Promise<{ unread: Promise<number[]>; upstream: Socket }> {
    const { port, upstream } = await startProxy();
    const slow = readerAt(port);
    expect(await slow(0, 1)).toEqual([]);
    upstream().pause();
    const unread = slow(1, RESPONSES);
    await waitFor(() => servedCount === 1 + RESPONSES, 'all requests are served');
    const fast = readerAt(server.port);
    for (let n = 200; n < 240; n += 2) expect(await fast(n, 2)).toEqual([]);
    expect(pages.inUseCount).toBeGreaterThan(0);
    return { unread, upstream: upstream() };
  }

  test('a slow reader gets its own bytes, and then its pages are reused', async () => {
    const { unread, upstream } = await stall();
    upstream.resume();
    expect(await unread).toEqual([]);
    await waitFor(() => pages.inUseCount === 0, 'all pages are released');
  });

  test('the unwritten pages of a closed connection are not reused', async () => {
    const { unread, upstream } = await stall();
    upstream.resetAndDestroy();
    await expect(unread).rejects.toThrow();
    await waitFor(() => server.connections === 1, 'the server has closed the connection');
    expect(await readerAt(server.port)(100, 20)).toEqual([]);
    expect(pages.inUseCount).toBeGreaterThan(0);
  });
});
