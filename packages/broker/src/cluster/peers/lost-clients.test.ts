import { beforeEach, expect, test } from '@jest/globals';
import { type ClientStream } from '../clients/grpc-clients.js';
import { ApiFixture } from '../../testing/api-fixture.js';
import { LostClients } from './lost-clients.js';
import { type PeerCalls } from './peer-calls.js';

const stream = (): ClientStream => ({
  language: 'JAVA',
  displace: () => undefined,
  send: () => true,
});
let api: ApiFixture;
beforeEach(async () => {
  api = await ApiFixture.start();
  for (const clientId of 'abc') api.messaging.consumerTable.seen(clientId, 'g');
});

const disconnected = (): string[] =>
  [...'abc'].filter((clientId) => api.messaging.consumerTable.member(clientId, 'g')!.closed);
const member = (clientId: string) => ({ clientId, group: 'g', reconnectMs: 15_000 });

function lostClients(draining = false) {
  const calls: unknown[] = [];
  const peers = {
    nodeId: 0,
    ask: async (...question: unknown[]) => void calls.push(question.slice(0, 3)),
  } as unknown as PeerCalls;
  const options = { ...api.services, peers, draining: () => draining };
  return { lost: new LostClients(options), calls };
}

test('a follower reports a member at once, and those that follow it in one call', async () => {
  const { lost, calls } = lostClients();
  api.follow(2);
  for (const clientId of 'abc') lost.add(member(clientId));
  await api.clock.advance(1);
  expect(calls).toEqual([
    [2, 'ClientsLost', { members: [member('a')] }],
    [2, 'ClientsLost', { members: [member('b'), member('c')] }],
  ]);
  expect(disconnected()).toEqual(['a', 'b', 'c']);
});

test('the leader ignores a report of a member that is connected to it', async () => {
  const { lost, calls } = lostClients();
  api.lead();
  api.services.registry.grpc.attach('b', stream());
  await lost.take([member('a'), member('b')]);
  lost.add(member('c'));
  expect([disconnected(), calls]).toEqual([['a', 'c'], []]);
});

test('a replica that stops reports none of the connections that it closes', () => {
  const { lost, calls } = lostClients(true);
  api.follow(2);
  lost.add(member('a'));
  expect([disconnected(), calls]).toEqual([[], []]);
});
