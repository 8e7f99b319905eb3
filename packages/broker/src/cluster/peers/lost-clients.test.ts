import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { type ClientStream, LOST_SILENCE_MS } from '../clients/grpc-clients.js';
import { ApiFixture } from '../../testing/api-fixture.js';
import { LostClients } from './lost-clients.js';
import { type PeerCalls } from './peer-calls.js';

const stream = (): ClientStream => ({
  language: 'JAVA',
  displace: () => undefined,
  send: () => true,
});
let api: ApiFixture;
beforeEach(() => {
  api = new ApiFixture();
});
afterEach(() => api.registry.close());

test('silent clients whose last connection broke are reported to the leader in one call', async () => {
  const calls: unknown[] = [];
  const peers = {
    nodeId: 0,
    ask: async (...question: unknown[]) => void calls.push(question.slice(0, 3)),
  } as unknown as PeerCalls;
  const { registry, messaging, clock } = api;
  const role = () => messaging.role;
  const lost = new LostClients({ registry: registry.grpc, messaging, role, peers, clock });
  api.follow(2);
  lost.add('a');
  lost.add('b');
  await clock.advance(1_000);
  expect(calls).toEqual([[2, 'ClientsLost', { clientIds: ['a', 'b'] }]]);
  api.lead();
  registry.grpc.attach('b', stream());
  lost.add('a');
  lost.add('b');
  await clock.advance(1_000);
  expect([messaging.lost, calls.length]).toEqual([['a'], 1]);
});

test('a client with recent activity or another local connection is not lost', async () => {
  api.lead();
  const [first, second] = [stream(), stream()];
  api.registry.grpc.attach('c', first);
  api.registry.grpc.attach('c', second);
  await api.clock.advance(LOST_SILENCE_MS);
  api.registry.grpc.detach('c', first);
  api.registry.grpc.seen('c');
  api.registry.grpc.detach('c', second);
  await api.clock.advance(1_000);
  expect(api.messaging.lost).toEqual([]);
});
