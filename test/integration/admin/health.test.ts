import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Client, credentials, type ServiceError } from '@grpc/grpc-js';
import { afterEach, expect, test } from '@jest/globals';
import { loadConfig, silentLogger } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { Broker, brokerSettings } from '@raftmq/broker';
import { Namesrv, namesrvSettings } from '@raftmq/namesrv';

/* What gRPC's health checks say on the port of each process, beside what its metrics port says. */

const closers: (() => Promise<unknown> | void)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

const bytes = (buffer: Buffer): Buffer => buffer;
const SERVING = '0801';
const NOT_SERVING = '0802';
const EVERYTHING = Buffer.alloc(0);

function clientOf(port: number): Client {
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  closers.push(() => client.close());
  return client;
}

function check(client: Client): Promise<string> {
  const path = '/grpc.health.v1.Health/Check';
  return new Promise((resolve, reject) => {
    const done = (error: ServiceError | null, response?: Buffer): void =>
      error === null ? resolve(response!.toString('hex')) : reject(error);
    client.makeUnaryRequest(path, bytes, bytes, EVERYTHING, done);
  });
}

async function readyz(port: number): Promise<number> {
  return (await fetch(`http://127.0.0.1:${port}/readyz`)).status;
}

async function startBroker(peers: string): Promise<Broker> {
  const dataDir = await mkdtemp(join(tmpdir(), 'raftmq-health-'));
  closers.push(() => rm(dataDir, { recursive: true, force: true }));
  const flags = {
    dataDir,
    peers,
    host: '127.0.0.1',
    grpcPort: '0',
    metricsPort: '0',
    raftPort: '0',
  };
  const broker = await Broker.start({
    settings: loadConfig(brokerSettings, { flags }),
    logger: silentLogger,
    onFatal: (error) => {
      throw error;
    },
  });
  closers.push(() => broker.stop());
  return broker;
}

test('a broker serves when it is ready, and says so when it stops', async () => {
  const broker = await startBroker('');
  const client = clientOf(broker.grpcPort);
  await waitFor(async () => (await readyz(broker.metricsPort)) === 200, 'that it is ready', 20_000);
  expect(await check(client)).toBe(SERVING);

  const told: string[] = [];
  const path = '/grpc.health.v1.Health/Watch';
  const watch = client.makeServerStreamRequest(path, bytes, bytes, EVERYTHING);
  watch.on('data', (response: Buffer) => told.push(response.toString('hex')));
  const end = new Promise((resolve) => watch.on('end', resolve));
  await waitFor(() => Promise.resolve(told.length === 1), 'the first word', 20_000);
  await broker.stop();
  await end;
  expect(told).toEqual([SERVING, NOT_SERVING]);
});

test('a broker without a leader does not serve, and lives', async () => {
  const broker = await startBroker(
    [0, 1, 2]
      .map((nodeId) => `${nodeId}@127.0.0.1:${nodeId + 1}@127.0.0.1:${nodeId + 4}`)
      .join(';'),
  );
  expect(await readyz(broker.metricsPort)).toBe(503);
  expect(await check(clientOf(broker.grpcPort))).toBe(NOT_SERVING);
});

test('a NameServer serves', async () => {
  const flags = { host: '127.0.0.1', port: '0', metricsPort: '0' };
  const namesrv = new Namesrv(loadConfig(namesrvSettings, { flags }), silentLogger);
  await namesrv.start();
  closers.push(() => namesrv.stop());
  expect(await readyz(namesrv.metricsPort)).toBe(200);
  expect(await check(clientOf(namesrv.port))).toBe(SERVING);
});
