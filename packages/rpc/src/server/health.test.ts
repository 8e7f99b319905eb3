import { credentials, loadPackageDefinition, type Client, type ServiceError } from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { systemClock } from '@raftmq/base';
import { waitFor } from '@raftmq/base/testing';
import { Health, HEALTH_SERVICE } from './health.js';
import { serve, type Served } from '../testing/serve.js';
import { PROTO_DIRECTORY } from '../load.js';

/* With gRPC's own client: its bytes where they are the contract, and our description of them elsewhere. */

let ready = true;
let served: Served;
let health: Health;
let client: Client;

beforeEach(async () => {
  ready = true;
  health = new Health({ ready: () => ready, serviceName: 'a.Service', clock: systemClock });
  served = await serve((server) => server.registerProto(HEALTH_SERVICE, health.handlers));
  const { grpc } = loadPackageDefinition(
    loadSync('grpc/health/v1/health.proto', { includeDirs: [PROTO_DIRECTORY], enums: String }),
  ) as never as {
    grpc: { health: { v1: { Health: new (address: string, of: object) => Client } } };
  };
  client = new grpc.health.v1.Health(`127.0.0.1:${served.port}`, credentials.createInsecure());
});

afterEach(async () => {
  client.close();
  health.close();
  await served.server.close(0);
  expect(served.errors).toEqual([]);
});

const bytes = (buffer: Buffer): Buffer => buffer;

/** A HealthCheckRequest, by hand. */
function request(service: string): Buffer {
  return Buffer.concat([Buffer.from([0x0a, service.length]), Buffer.from(service)]);
}

async function check(service: string): Promise<string> {
  return new Promise((resolve) => {
    client.makeUnaryRequest(
      `/${HEALTH_SERVICE}/Check`,
      bytes,
      bytes,
      request(service),
      (error: ServiceError | null, response?: Buffer) =>
        resolve(error === null ? response!.toString('hex') : error.message),
    );
  });
}

/** The responses of a watch, as hex. */
function watch(service: string): { readonly updates: string[]; readonly end: Promise<void> } {
  const updates: string[] = [];
  const path = `/${HEALTH_SERVICE}/Watch`;
  const call = client.makeServerStreamRequest(path, bytes, bytes, request(service));
  call.on('data', (response: Buffer) => updates.push(response.toString('hex')));
  const end = new Promise<void>((resolve) => call.on('end', resolve));
  return { updates, end };
}

const WAIT_MS = 10_000;

const SERVING = '0801';
const NOT_SERVING = '0802';
const SERVICE_UNKNOWN = '0803';

describe('Check', () => {
  test.each([
    ['', NOT_SERVING],
    ['a.Service', NOT_SERVING],
    ['readyz', NOT_SERVING],
    ['livez', SERVING],
  ])('of "%s" matches the metrics port', async (service, whenNotReady) => {
    expect(await check(service)).toBe(SERVING);
    ready = false;
    expect(await check(service)).toBe(whenNotReady);
  });

  test('of an unknown service lists the known ones', async () => {
    expect(await check('other')).toBe(
      '5 NOT_FOUND: unknown service other; known services: a.Service, readyz, livez',
    );
  });
});

test('List returns all services', async () => {
  ready = false;
  const list = (client as never as Record<string, (request: object, done: unknown) => void>)[
    'List'
  ]!;
  const response = await new Promise((resolve, reject) =>
    list.call(client, {}, (error: ServiceError | null, found: unknown) =>
      error === null ? resolve(found) : reject(error),
    ),
  );
  expect(response).toEqual({
    statuses: {
      '': { status: 'NOT_SERVING' },
      'a.Service': { status: 'NOT_SERVING' },
      readyz: { status: 'NOT_SERVING' },
      livez: { status: 'SERVING' },
    },
  });
});

describe('Watch', () => {
  test('sends the current status and every change', async () => {
    const { updates } = watch('');
    await waitFor(() => updates.length === 1, 'the first response', WAIT_MS);
    ready = false;
    await waitFor(() => updates.length === 2, 'the change', WAIT_MS);
    ready = true;
    await waitFor(() => updates.length === 3, 'the next one', WAIT_MS);
    expect(updates).toEqual([SERVING, NOT_SERVING, SERVING]);
  });

  test('of an unknown service stays open', async () => {
    const { updates } = watch('other');
    const other = watch('');
    await waitFor(() => updates.length === 1, 'the response', WAIT_MS);
    ready = false;
    await waitFor(() => other.updates.length === 2, 'a change elsewhere', WAIT_MS);
    expect(updates).toEqual([SERVICE_UNKNOWN]);
  });

  test('sends the final status and ends when the server closes', async () => {
    const { updates, end } = watch('');
    await waitFor(() => updates.length === 1, 'the first response', WAIT_MS);
    ready = false;
    health.close();
    await end;
    expect(updates).toEqual([SERVING, NOT_SERVING]);
  });
});
