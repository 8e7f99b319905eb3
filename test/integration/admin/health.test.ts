import { Client, credentials, type ServiceError } from '@grpc/grpc-js';
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { autoClose, createCluster, startCluster, type ClusterNode } from '../../harness/index.js';

/* The gRPC health service of each kind of node agrees with its /readyz. */

const bytes = (buffer: Buffer): Buffer => buffer;
const SERVING = '0801';
const NOT_SERVING = '0802';
const EVERYTHING = Buffer.alloc(0);

function clientOf({ grpc }: ClusterNode): Client {
  return autoClose(new Client(grpc, credentials.createInsecure()));
}

function check(client: Client): Promise<string> {
  const path = '/grpc.health.v1.Health/Check';
  return new Promise((resolve, reject) => {
    const done = (error: ServiceError | null, response?: Buffer): void =>
      error === null ? resolve(response!.toString('hex')) : reject(error);
    client.makeUnaryRequest(path, bytes, bytes, EVERYTHING, done);
  });
}

test('a broker reports SERVING when it is ready, and NOT_SERVING when it stops', async () => {
  const broker = (await startCluster()).node();
  const client = clientOf(broker);
  expect(await check(client)).toBe(SERVING);

  const statuses: string[] = [];
  const path = '/grpc.health.v1.Health/Watch';
  const watch = client.makeServerStreamRequest(path, bytes, bytes, EVERYTHING);
  watch.on('data', (response: Buffer) => statuses.push(response.toString('hex')));
  const end = new Promise((resolve) => watch.on('end', resolve));
  await waitFor(() => statuses.length === 1, 'the first status');
  await broker.stop();
  await end;
  expect(statuses).toEqual([SERVING, NOT_SERVING]);
});

test('a broker without a leader reports NOT_SERVING', async () => {
  const broker = await (await createCluster({ replicas: 3 })).node().start();
  expect((await broker.get('/readyz')).status).toBe(503);
  expect(await check(clientOf(broker))).toBe(NOT_SERVING);
});

test('a NameServer reports SERVING', async () => {
  const namesrv = (await startCluster({ groups: 0, nameserver: true })).nameserver;
  expect((await namesrv.get('/readyz')).status).toBe(200);
  expect(await check(clientOf(namesrv))).toBe(SERVING);
});
