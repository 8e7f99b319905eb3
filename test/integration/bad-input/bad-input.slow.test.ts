import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { connect as connectHttp2, type ClientHttp2Session } from 'node:http2';
import { connect, createServer, type AddressInfo } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { afterEach, beforeAll, expect, test } from '@jest/globals';
import { createPrng } from '@raftmq/base';
import { ClusterSecret } from '@raftmq/auth';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient, type Producer, type SimpleConsumer } from '@raftmq/client';
import { loadService, type ProtoMethod } from '@raftmq/rpc';
import { frameKind, newFrame, sealFrame } from '../../../packages/raft/src/tcp/frame.js';
import { startCluster, type Cluster } from '../../harness/index.js';
import { REQUESTS, TOPICS } from './corpus.js';
import { damaged, variants } from './mutations.js';

/* After any input, no process exits, no handler fails, replicas agree, and other clients are served. */

const random = createPrng(1);
const TOGETHER = 32;
const CLUSTER = loadService('raftmq.namesrv.v1.NameServer').get('GetCluster')!;
let cluster: Cluster;
let admin: AdminClient;
let producer: Producer;
let consumer: SimpleConsumer;
let handle: string;
let secret: ClusterSecret;

beforeAll(async () => {
  cluster = await startCluster({ dev: true, autoRestart: false });
  secret = new ClusterSecret(cluster.secretFile);
  admin = cluster.admin;
  for (const [name, type] of Object.entries(TOPICS))
    await admin.topics.createOrUpdate({ name, type, queues: 2, permission: 6 });
  producer = await cluster.producer();
  consumer = await cluster.simpleConsumer({ group: 'readers', subscriptions: { orders: '*' } });
  await producer.send({ topic: 'orders', body: 'held' });
  handle = await waitFor(
    async () => (await consumer.receive(1, 600_000))[0]?.receiptHandle,
    'a message',
  );
});

afterEach(async () => {
  const text = cluster.nodes.map(({ output }) => output).join('');
  expect(
    text.match(
      /^.*(in an unexpected way|unexpected error|internal server error|handler failed|AssertionFailure|"level":60).*$/gm,
    ),
  ).toBeNull();
  for (const { pid } of cluster.nodes) process.kill(pid, 0);
  await waitFor(
    () => producer.send({ topic: 'orders', body: 'good' }).catch(() => undefined),
    'a good send succeeds',
  );
  await waitFor(async () => {
    const { replicas } = (await admin.cluster.raftStatus()).find(
      ({ group }) => group === 'broker-a',
    )!;
    return replicas.every(({ up, digest }) => up && digest === replicas[0]!.digest);
  }, 'replicas are equal');
});

const open = (address: string): ClientHttp2Session =>
  connectHttp2(`http://${address}`).on('error', () => undefined);

/** @returns the response without its length prefix; null if the call ended without a status */
function call(
  session: ClientHttp2Session,
  { path, requestStream, responseStream }: ProtoMethod,
  request: Buffer,
): Promise<Buffer | null> {
  const timeout = responseStream ? '1S' : '60S';
  const headers = {
    ':method': 'POST',
    ':path': path,
    'content-type': 'application/grpc',
    te: 'trailers',
    'grpc-timeout': timeout,
    // As a broker, so that what is for brokers only gets its odd requests too.
    ...secret.signCall(path, { 'x-mq-client-id': 'odd' }, requestStream ? null : request),
  };
  const frame = Buffer.concat([Buffer.alloc(5), request]);
  frame.writeUInt32BE(request.length, 1);
  return new Promise((resolve) => {
    const chunks: Buffer[] = [];
    let hasStatus = false;
    const look = (fields: object): void => void (hasStatus ||= 'grpc-status' in fields);
    const stream = session.request(headers).on('response', look).on('trailers', look);
    stream.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', () => undefined);
    stream
      .on('close', () => resolve(hasStatus ? Buffer.concat(chunks).subarray(5) : null))
      .end(frame);
  });
}

function filled(value: unknown): unknown {
  if (value === 'FRESH') return randomUUID();
  if (value === 'HANDLE') return handle;
  if (Array.isArray(value)) return value.map(filled);
  if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, filled(field)]));
}

test.each(Object.keys(REQUESTS))(
  '%s responds to each request with an odd field or damaged bytes',
  async (service) => {
    const session = open(
      service.includes('namesrv') ? cluster.nameserver.grpc : (await cluster.leader()).grpc,
    );
    const requests = REQUESTS[service]!.flatMap(([name, given]) => {
      const method = loadService(service).get(name)!;
      const encode = (request: unknown): Buffer =>
        method.request.encode(filled(request ?? {}) as object);
      const fields = Object.entries(method.request.decode(encode(given)));
      const good = Object.fromEntries(
        fields.map(([field, usual]) => [field, (given as Record<string, unknown>)[field] ?? usual]),
      );
      return [
        ...variants(good).map(([change, odd]) => ({
          method,
          what: name + change,
          bytes: encode(odd),
        })),
        ...Array.from({ length: 20 }, (_, i) => ({
          method,
          what: `${name} damaged ${i}`,
          bytes: damaged(encode(good), random),
        })),
      ];
    }).values();
    const outstanding: string[] = [];
    const work = async (): Promise<void> => {
      for (const { method, what, bytes } of requests) {
        // A poll may meet its deadline in the middle of a message, and is reset then.
        if ((await call(session, method, bytes)) === null && !method.responseStream)
          outstanding.push(what);
      }
    };
    await Promise.all(Array.from({ length: TOGETHER }, work));
    session.destroy();
    expect(outstanding).toEqual([]);
  },
);

/** The first bytes that a real client sends. */
async function recorded(speak: (port: number) => unknown): Promise<Buffer> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  speak((server.address() as AddressInfo).port);
  const [socket] = await once(server, 'connection');
  const [bytes] = await once(socket, 'data');
  socket.destroy();
  server.close();
  return bytes;
}

test('every port survives damaged recordings of every protocol, partial requests, and floods of small frames', async () => {
  const session = open(cluster.nameserver.grpc);
  const registered = CLUSTER.response.decode((await call(session, CLUSTER, Buffer.alloc(0)))!);
  session.destroy();
  const ports = new Set(
    JSON.stringify([
      registered,
      cluster.nodes.map(({ grpc, remoting, metrics }) => [grpc, remoting, metrics]),
    ])
      .match(/(?<=127\.0\.0\.1:)\d{4,5}/g)!
      .map(Number),
  );
  // Two of the NameServer; of each broker those for clients, replicas and metrics.
  expect(ports.size).toBeGreaterThanOrEqual(2 + 3 * 3);

  const grpc = await recorded((port) => call(open(`127.0.0.1:${port}`), CLUSTER, Buffer.alloc(0)));
  const recordings = [
    grpc,
    await recorded((port) => connectTls(port, '127.0.0.1').on('error', () => undefined)),
    await recorded((port) => fetch(`http://127.0.0.1:${port}/readyz`).catch(() => undefined)),
    sealFrame(newFrame(frameKind.hello, 64, 0).fill(0, 16)),
    Buffer.from('\0\0\0\x1b\0\0\0\x17{"code":105,"opaque":1}'),
  ];
  // Empty frames of each type that HTTP/2 has.
  const floods = Array.from({ length: 10 }, (_, type) =>
    Buffer.concat([grpc, Buffer.alloc(9 * 2_000, Buffer.of(0, 0, 0, type, 0, 0, 0, 0, 0))]),
  );
  for (const port of ports) {
    const inputs = [
      ...floods,
      ...recordings.flatMap((bytes) => [
        bytes,
        ...Array.from({ length: 12 }, () => damaged(bytes, random)),
      ]),
    ];
    await Promise.all(
      inputs.map(
        (bytes) =>
          new Promise((resolve) =>
            connect(port, '127.0.0.1')
              .on('error', resolve)
              .on('close', resolve)
              .end(bytes)
              .resume(),
          ),
      ),
    );
  }
});
