/* What a party without credentials can do to a secured broker and its NameServer. */

import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { afterEach, expect, test } from '@jest/globals';
import { loadConfig, silentLogger } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { loopbackPortIsFree, PortAllocator } from '@raftmq/cli';
import { Namesrv, namesrvSettings } from '@raftmq/namesrv';
import { encodeFrame, HEALTH_SERVICE } from '@raftmq/rpc';
import { ADMIN, GrpcCaller, MESSAGING, sendRequest } from '../../harness/grpc-caller.js';
import { startBroker } from '../local-group.js';
import { TestRemotingClient } from '../../harness/remoting-client.js';
import { credentialsOf, SecuredCluster } from '../secured.js';

const MIB = 1024 * 1024;
const closers: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

async function startCluster(flags: Record<string, string> = {}): Promise<SecuredCluster> {
  const cluster = await SecuredCluster.start({ flags: { autoCreateTopic: 'true', ...flags } });
  closers.push(() => cluster.close());
  return cluster;
}

function remoting(address: string, user?: string): TestRemotingClient {
  const client = new TestRemotingClient(address, user === undefined ? user : credentialsOf(user));
  closers.push(() => client.socket.destroy());
  return client;
}

function grpc(address: string, user?: string): GrpcCaller {
  const caller = new GrpcCaller(address, user === undefined ? null : credentialsOf(user));
  closers.push(() => caller.close());
  return caller;
}

async function rawSocket(address: string): Promise<Socket> {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1');
  closers.push(() => socket.destroy());
  await once(socket.on('error', () => undefined).resume(), 'connect');
  return socket;
}

test('a broker or NameServer without a secret does not start beyond loopback', async () => {
  await expect(startBroker({ host: '0.0.0.0' })).rejects.toThrow(
    /--cluster-secret-file.*--access-control enforce.*--allow-anonymous/s,
  );
  expect(() => new Namesrv(loadConfig(namesrvSettings, {}), silentLogger)).toThrow(
    '--cluster-secret-file',
  );
});

test('a connection without a user has a short life, and an idle one with a user stays', async () => {
  const { endpoints } = await startCluster({ unauthenticatedTimeoutMs: '1000' });
  const known = remoting(endpoints, 'admin');
  await known.ok('GET_BROKER_CONFIG');
  const stream = grpc(endpoints, 'admin').open('Telemetry');
  const [unknown, checker] = [remoting(endpoints), grpc(endpoints)];
  expect((await unknown.call('GET_BROKER_CONFIG')).code).toBe(16);
  const watch = checker.open('Watch', {}, HEALTH_SERVICE);
  const silent = await rawSocket(endpoints);
  await waitFor(() => silent.closed && unknown.socket.closed, 'the connections are closed');
  await watch.closed;
  expect(await checker.outcome('Check', {}, HEALTH_SERVICE)).toBe('responded');
  await known.ok('GET_BROKER_CONFIG');
  expect(stream.failure).toBeUndefined();
});

test('a large gRPC request without credentials is refused before its body has arrived', async () => {
  const { endpoints } = await startCluster();
  const session = connectHttp2(`http://${endpoints}`).on('error', () => undefined);
  closers.push(() => session.destroy());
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
  expect(await grpc(endpoints, 'admin').outcome('SendMessage', large)).toMatch(/^20000/);
  expect(await grpc(endpoints, 'ghost').outcome('SendMessage', large)).toMatch(/^40100: check sig/);
});

test('unfinished remoting frames share a small budget, and give way to a client', async () => {
  const { endpoints } = await startCluster();
  const start = encodeFrame({ code: 310, body: Buffer.alloc(15 * MIB) }).subarray(0, 4 * MIB);
  const sockets = await Promise.all(Array.from({ length: 6 }, () => rawSocket(endpoints)));
  for (const socket of sockets) socket.write(start);
  await waitFor(() => sockets.filter(({ closed }) => closed).length >= 4, 'only two are buffered');
  await remoting(endpoints, 'admin').send('large', Buffer.alloc(3 * MIB, 1));
});

test('connections without a user give way when the broker is full', async () => {
  const { endpoints } = await startCluster({ maxConnections: '16' });
  const known = remoting(endpoints, 'admin');
  await known.ok('GET_BROKER_CONFIG');
  for (let i = 0; i < 20; i++) await rawSocket(endpoints);
  await remoting(endpoints, 'admin').ok('GET_BROKER_CONFIG');
  await known.ok('GET_BROKER_CONFIG');
});

test('with adminPort, the client port has no admin API, and tools find the other port', async () => {
  const { grpc: adminPort } = await new PortAllocator(loopbackPortIsFree, Math.random).brokerPorts(
    0,
  );
  const cluster = await startCluster({ adminPort: String(adminPort) });
  for (const method of ['ListTopics', 'CopyState'])
    expect(await grpc(cluster.endpoints, 'admin').outcome(method, {}, ADMIN)).toContain(
      `only on port ${adminPort}`,
    );
  expect(await grpc(`127.0.0.1:${adminPort}`).outcome('ListTopics', {}, ADMIN)).toMatch(
    /^UNAUTHENTICATED/,
  );
  expect(await cluster.admin.topics.list()).toEqual([]);
});

test('a NameServer serves tools as a broker decides, and stays closed without brokers', async () => {
  const secrets = new SecuredCluster();
  const flags = {
    host: '127.0.0.1',
    port: '0',
    metricsPort: '0',
    clusterSecretFile: secrets.flags['clusterSecretFile']!,
  };
  const namesrv = new Namesrv(loadConfig(namesrvSettings, { flags }), silentLogger);
  await namesrv.start();
  closers.push(
    () => namesrv.stop(),
    () => rmSync(secrets.directory, { recursive: true }),
  );
  const address = `127.0.0.1:${namesrv.port}`;
  const cluster = await SecuredCluster.start({ flags: { namesrvAddr: address } });
  const [admin, unknown] = [remoting(address, 'admin'), remoting(address)];
  const entry = { namespace: 'n', key: 'k' };
  try {
    await waitFor(() => namesrv.probe.registrations > 0, 'the broker has registered');
    await admin.ok('PUT_KV_CONFIG', { ...entry, value: 'v' });
    expect((await unknown.call('DELETE_KV_CONFIG', entry)).code).toBe(16);
    expect((await admin.ok('GET_KV_CONFIG', entry)).fields).toEqual({ value: 'v' });
    expect(String((await admin.ok('GET_NAMESRV_CONFIG')).body)).not.toContain('cluster-secret');
  } finally {
    await cluster.close();
  }
  await waitFor(
    async () => (await unknown.call('GET_KV_CONFIG', entry)).code === 14,
    'no broker decides',
  );
  await unknown.ok('GET_BROKER_CLUSTER_INFO');
});
