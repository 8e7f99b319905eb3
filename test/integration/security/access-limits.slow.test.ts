/* What a party without credentials can do to a secured broker and its NameServer. */

import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { encodeFrame, HEALTH_SERVICE } from '@raftmq/rpc';
import { ADMIN, GrpcCaller, MESSAGING, sendRequest } from '../../harness/grpc-caller.js';
import {
  autoClose,
  createCluster,
  credentialsOf,
  onCleanup,
  reservePorts,
  startCluster,
  type Cluster,
  type Settings,
} from '../../harness/index.js';

const MIB = 1024 * 1024;

const startSecured = (settings: Settings = {}): Promise<Cluster> =>
  startCluster({ secure: true, settings: { autoCreateTopic: true, ...settings } });

async function rawSocket(address: string): Promise<Socket> {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1');
  onCleanup(() => socket.destroy());
  await once(socket.on('error', () => undefined).resume(), 'connect');
  return socket;
}

test('a broker or NameServer without a secret does not start beyond loopback', async () => {
  const cluster = await createCluster({ nameserver: true });
  await expect(cluster.node().start({ host: '0.0.0.0' })).rejects.toThrow(
    /--cluster-secret-file.*--access-control enforce.*--allow-anonymous/s,
  );
  await expect(cluster.nameserver.start({ host: undefined })).rejects.toThrow(
    '--cluster-secret-file',
  );
});

test('an unauthenticated connection times out, and an idle authenticated one stays open', async () => {
  const cluster = await startSecured({ unauthenticatedTimeoutMs: '1000' });
  const known = cluster.remoting();
  await known.ok('GET_BROKER_CONFIG');
  const stream = cluster.grpc().open('Telemetry');
  const unknown = cluster.remoting(cluster.node(), null);
  const checker = cluster.grpc(cluster.node(), null);
  expect((await unknown.call('GET_BROKER_CONFIG')).code).toBe(16);
  const watch = checker.open('Watch', {}, HEALTH_SERVICE);
  const silent = await rawSocket(cluster.endpoints);
  await waitFor(() => silent.closed && unknown.socket.closed, 'the connections are closed');
  await watch.closed;
  expect(await checker.outcome('Check', {}, HEALTH_SERVICE)).toBe('responded');
  await known.ok('GET_BROKER_CONFIG');
  expect(stream.failure).toBeUndefined();
});

test('a large gRPC request without credentials is refused before its body has arrived', async () => {
  const cluster = await startSecured();
  const session = connectHttp2(`http://${cluster.endpoints}`).on('error', () => undefined);
  onCleanup(() => session.destroy());
  const request = session.request({
    ':method': 'POST',
    ':path': `/${MESSAGING}/SendMessage`,
    'content-type': 'application/grpc',
  });
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(100 * MIB, 1);
  request.on('error', () => undefined).write(prefix);
  expect(String(await once(request, 'data'))).toContain('username cannot be null.');
  // The first request of a user may be large.
  const large = sendRequest('large', Buffer.alloc(3 * MIB, 1));
  expect(await cluster.grpc().outcome('SendMessage', large)).toMatch(/^20000/);
  expect(
    await cluster.grpc(cluster.node(), credentialsOf('ghost')).outcome('SendMessage', large),
  ).toMatch(/^40100: check sig/);
});

test('unfinished remoting frames share a small budget, and give way to a client', async () => {
  const cluster = await startSecured({ unauthenticatedTimeoutMs: '1h' });
  const start = encodeFrame({ code: 310, body: Buffer.alloc(15 * MIB) }).subarray(0, 14 * MIB);
  const sockets = await Promise.all(Array.from({ length: 6 }, () => rawSocket(cluster.endpoints)));
  for (const socket of sockets) socket.write(start);
  await waitFor(() => sockets.filter(({ closed }) => closed).length >= 4, 'only two are buffered');
  await cluster.remoting().send('large', Buffer.alloc(3 * MIB, 1));
});

test('connections without a user give way when the broker is full', async () => {
  const cluster = await startSecured({ maxConnections: '16' });
  const known = cluster.remoting();
  await known.ok('GET_BROKER_CONFIG');
  for (let i = 0; i < 20; i++) await rawSocket(cluster.endpoints);
  await cluster.remoting().ok('GET_BROKER_CONFIG');
  await known.ok('GET_BROKER_CONFIG');
});

test('with adminPort, the client port has no admin API, and tools find the other port', async () => {
  const { grpc: adminPort } = autoClose(await reservePorts());
  const cluster = await startSecured({ adminPort });
  for (const method of ['ListTopics', 'CopyState'])
    expect(await cluster.grpc().outcome(method, {}, ADMIN)).toContain(`only on port ${adminPort}`);
  expect(
    await autoClose(new GrpcCaller(`127.0.0.1:${adminPort}`, null)).outcome(
      'ListTopics',
      {},
      ADMIN,
    ),
  ).toMatch(/^UNAUTHENTICATED/);
  expect(await cluster.admin.topics.list()).toEqual([]);
});

test('a NameServer serves tools as a broker decides, and stays closed without brokers', async () => {
  const cluster = await startCluster({ secure: true, nameserver: true });
  const admin = cluster.remoting(cluster.nameserver);
  const unknown = cluster.remoting(cluster.nameserver, null);
  const entry = { namespace: 'n', key: 'k' };

  await admin.ok('PUT_KV_CONFIG', { ...entry, value: 'v' });
  expect((await unknown.call('DELETE_KV_CONFIG', entry)).code).toBe(16);
  expect((await admin.ok('GET_KV_CONFIG', entry)).fields).toEqual({ value: 'v' });
  expect(String((await admin.ok('GET_NAMESRV_CONFIG')).body)).not.toContain('cluster-secret');
  await cluster.node().stop();
  await waitFor(
    async () => (await unknown.call('GET_KV_CONFIG', entry)).code === 14,
    'no broker decides',
  );
  await unknown.ok('GET_BROKER_CLUSTER_INFO');
});
