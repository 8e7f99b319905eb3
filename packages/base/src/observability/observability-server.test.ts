import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { silentLogger } from '../logger.js';
import { waitFor } from '../testing/index.js';
import { Histogram } from './histogram.js';
import { createMetricsRegistry, exposeMetrics, type Sample } from './metrics.js';
import { ObservabilityServer } from './observability-server.js';

const registry = createMetricsRegistry();
let things = 0;
const durations = Histogram.ofLatency();
let levels = new Map<string, number>();
exposeMetrics(registry, [
  { name: 'raftmq_test_total', help: 'Something.', kind: 'counter', read: () => things },
  {
    name: 'raftmq_test_level',
    help: 'Something else.',
    kind: 'gauge',
    labels: ['tank'],
    read: () => Promise.resolve([...levels].map(([tank, value]) => ({ labels: { tank }, value }))),
  },
  {
    name: 'raftmq_test_seconds',
    help: 'How long.',
    kind: 'histogram',
    labels: ['method'],
    read: () => [{ labels: { method: 'Send' }, values: durations }],
  },
]);
let reasons: string[] = [];
let server: ObservabilityServer;

const make = (port: number, orNext = false): ObservabilityServer =>
  new ObservabilityServer({
    host: '127.0.0.1',
    port,
    orNext,
    registry,
    notReady: () => reasons,
    logger: silentLogger,
  });

beforeEach(async () => {
  reasons = [];
  server = make(0);
  await server.start();
});

afterEach(() => server.close());

async function ask(path: string, method = 'GET', port = server.port): Promise<[number, string]> {
  const call = request({ host: '127.0.0.1', port, path, method, agent: false }).end();
  const [response] = (await once(call, 'response')) as [IncomingMessage];
  return [response.statusCode!, await text(response)];
}

function closedFor(reason: string, of = server): number {
  const samples = of.metrics()[0]!.read() as Sample[];
  return samples.find(({ labels }) => labels['reason'] === reason)!.value;
}

test('exposes a histogram in the Prometheus format', async () => {
  for (const durationMs of [0.5, 1, 3, 100_000]) durations.add(durationMs);
  const [, text] = await ask('/metrics');
  for (const line of [
    '# TYPE raftmq_test_seconds histogram',
    'raftmq_test_seconds_bucket{method="Send",le="0.001"} 2',
    'raftmq_test_seconds_bucket{method="Send",le="0.005"} 3',
    'raftmq_test_seconds_bucket{method="Send",le="60"} 3',
    'raftmq_test_seconds_bucket{method="Send",le="+Inf"} 4',
    'raftmq_test_seconds_sum{method="Send"} 100.0045',
    'raftmq_test_seconds_count{method="Send"} 4',
  ])
    expect(text.split('\n')).toContain(line);
});

test('serves metrics, liveness and readiness', async () => {
  things = 3;
  levels = new Map([
    ['a', 1.5],
    ['b', 2],
  ]);
  const [status, text] = await ask('/metrics');
  expect(status).toBe(200);
  expect(text).toContain('raftmq_test_total 3\n');
  expect(text).toContain('raftmq_test_level{tank="a"} 1.5\nraftmq_test_level{tank="b"} 2\n');
  expect(text).toContain('nodejs_eventloop_lag_seconds');
  expect(await ask('/livez')).toEqual([200, '{"live":true}']);
  expect(await ask('/readyz?verbose')).toEqual([200, '{"ready":true,"reasons":[]}']);
});

test('reads at each scrape, and forgets labels that are gone', async () => {
  things = 3;
  levels = new Map([['a', 1]]);
  await ask('/metrics');
  things = 5;
  levels = new Map([['b', 0]]);
  const [, text] = await ask('/metrics');
  expect(text).toContain('raftmq_test_total 5\n');
  expect(text).toContain('raftmq_test_level{tank="b"} 0\n');
  expect(text).not.toContain('tank="a"');
});

test('says why a node is not ready', async () => {
  reasons = ['no leader is known'];
  expect(await ask('/readyz')).toEqual([503, '{"ready":false,"reasons":["no leader is known"]}']);
  expect((await ask('/livez'))[0]).toBe(200);
});

test('omits the excluded reasons, and no others', async () => {
  reasons = ['disk-full: sends are refused', 'draining: it stops'];
  expect(await ask('/readyz?exclude=disk-full')).toEqual([
    503,
    '{"ready":false,"reasons":["draining: it stops"]}',
  ]);
  expect((await ask('/readyz?exclude=disk-full&exclude=draining'))[0]).toBe(200);
});

test('refuses other paths and methods', async () => {
  expect((await ask('/'))[0]).toBe(404);
  expect((await ask('/metrics', 'POST'))[0]).toBe(405);
});

test('uses the next free port when the default port is taken', async () => {
  const next = make(server.port, true);
  await next.start();
  expect(next.port).toBeGreaterThan(server.port);
  await next.close();
});

test('says clearly that its port is taken', async () => {
  await expect(make(server.port).start()).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
    message: expect.stringContaining(`127.0.0.1:${server.port}`),
  });
});

test('forwards connections that are not HTTP/1 without consuming their bytes', async () => {
  const seen: string[] = [];
  const shared = new ObservabilityServer({
    host: '127.0.0.1',
    port: 0,
    registry,
    notReady: () => [],
    unknownPeer(socket) {
      socket.on('data', (bytes) => seen.push(bytes.toString())).resume();
      socket.end('another way');
    },
    logger: silentLogger,
  });
  await shared.start();
  for (const hello of ['PRI * HTTP/2.0\r\n', '\x16\x03\x01']) {
    const socket = connect(shared.port, '127.0.0.1');
    socket.write(hello);
    const [response] = (await once(socket, 'data')) as [Buffer];
    expect([seen.pop(), response.toString()]).toEqual([hello, 'another way']);
    socket.destroy();
  }
  expect((await ask('/livez', 'GET', shared.port))[0]).toBe(200);
  await shared.close();
});

test('idle connections are closed, oldest first, so that health checks get through', async () => {
  const sockets: Socket[] = [];
  for (let i = 0; i < 260; i++) {
    const socket = connect(server.port, '127.0.0.1').on('error', () => undefined);
    await once(socket, 'connect');
    // An unfinished request is idle too.
    if (i % 2 === 1) socket.write('GET /livez HTTP/1.1\r\n');
    sockets.push(socket.resume());
  }
  for (const path of ['livez', 'readyz']) expect((await ask(`/${path}`))[0]).toBe(200);
  await waitFor(() => sockets[0]!.closed && sockets[1]!.closed, 'the oldest are closed');
  expect(sockets.at(-1)!.closed).toBe(false);
  expect(closedFor('connections')).toBeGreaterThanOrEqual(5);
  for (const socket of sockets) socket.destroy();
});

test('concurrent scrapes share their collections', async () => {
  let reads = 0;
  exposeMetrics(registry, [{ name: 'reads', help: 'Reads.', kind: 'gauge', read: () => ++reads }]);
  const socket = connect(server.port, '127.0.0.1');
  let text = '';
  socket.on('data', (bytes) => (text += bytes.toString()));
  socket.write('GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n'.repeat(10));
  await waitFor(() => text.match(/^reads /gm)?.length === 10);
  socket.destroy();
  expect(reads).toBeLessThan(3);
});

const SCRAPE = 'GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n';

/** A server whose collections the test controls. Its clients send a request, and read nothing. */
async function withCollections(
  collect: () => Promise<Buffer>,
  use: (port: ObservabilityServer, unread: (request: string) => void) => Promise<void>,
): Promise<void> {
  const own = Object.assign(createMetricsRegistry(), { metrics: collect });
  const options = { host: '127.0.0.1', port: 0, notReady: () => [], logger: silentLogger };
  const port = new ObservabilityServer({ ...options, registry: own });
  await port.start();
  const sockets: Socket[] = [];
  try {
    await use(port, (request) => {
      sockets.push(connect(port.port, '127.0.0.1').on('error', () => undefined));
      sockets.at(-1)!.write(request);
    });
  } finally {
    for (const socket of sockets) socket.destroy();
    await port.close();
  }
}

test('clients that do not read hold 32 MiB of collections, and a reader still gets a larger one', async () => {
  let collections = 0;
  const collect = () => Promise.resolve(Buffer.alloc(++collections > 4 ? 40 << 20 : 15 << 20));
  await withCollections(collect, async (port, unread) => {
    for (let count = 1; count <= 4; count++) {
      unread(SCRAPE);
      await waitFor(() => collections === count);
    }
    const [status, body] = await ask('/metrics', 'GET', port.port);
    expect([status, body.length, closedFor('unread', port)]).toEqual([200, 40 << 20, 2]);
  });
});

test('a scrape behind a flood of others gets the last collection, and does not wait', async () => {
  let collections = 0;
  const collect = () =>
    ++collections === 1 ? Promise.resolve(Buffer.from('first')) : new Promise<Buffer>(() => null);
  await withCollections(collect, async (port, unread) => {
    await ask('/metrics', 'GET', port.port);
    unread(SCRAPE.repeat(16));
    await waitFor(() => collections === 2);
    expect(await ask('/metrics', 'GET', port.port)).toEqual([200, 'first']);
  });
});
