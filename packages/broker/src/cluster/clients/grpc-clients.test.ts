import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { FakeClock } from '../../testing/api-fixture.js';
import { GrpcClients, type ClientStream } from './grpc-clients.js';

const stream: ClientStream = { language: 'JAVA', displace: () => undefined, send: () => true };
let clock: FakeClock;
let registry: GrpcClients;
let lost: string[];

beforeEach(() => {
  clock = new FakeClock();
  lost = [];
  registry = new GrpcClients({
    clock,
    capacity: { take: () => undefined, release: () => undefined },
    streamsMax: 2,
    expiryMs: 120_000,
    scanIntervalMs: 10_000,
    expired: () => undefined,
    lost: (clientId) => void lost.push(clientId),
  });
});

afterEach(() => registry.close());

test('a client that was killed is lost long before it expires, and only once', async () => {
  registry.attach('killed', stream);
  registry.detach('killed', stream);
  await clock.advance(25_000);
  expect(lost).toEqual([]);
  await clock.advance(15_000);
  expect(lost).toEqual(['killed']);
  await clock.advance(50_000);
  expect(lost).toEqual(['killed']);
});

test('a client that reconnects or sends heartbeats is not lost', async () => {
  for (const clientId of ['back', 'alive']) {
    registry.attach(clientId, stream);
    registry.detach(clientId, stream);
  }
  await clock.advance(5_000);
  registry.attach('back', stream);
  for (let i = 0; i < 8; i++) {
    registry.seen('alive');
    await clock.advance(10_000);
  }
  expect(lost).toEqual([]);
});

test('a scan pauses when its time is used up, and continues', async () => {
  for (const clientId of ['a', 'b']) {
    registry.attach(clientId, stream);
    registry.detach(clientId, stream);
  }
  const monotonicMs = clock.monotonicMs.bind(clock);
  clock.monotonicMs = () => {
    if (lost.length === 1) queueMicrotask(() => (hasPaused ||= lost.length === 1));
    return monotonicMs() + 10 * lost.length;
  };
  let hasPaused = false;
  await clock.advance(45_000);
  expect([hasPaused, lost]).toEqual([true, ['a', 'b']]);
});
