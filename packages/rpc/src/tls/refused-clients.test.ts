import { expect, test } from '@jest/globals';
import { RefusedClients, type TlsRefusal } from './refused-clients.js';

function refuse(clients: RefusedClients<TlsRefusal>, host: string, times: number, nowMs = 0): void {
  for (let i = 0; i < times; i++)
    clients.add({ host, reason: 'plaintext', explanation: '' }, nowMs);
}
const hostsAt = (clients: RefusedClients<TlsRefusal>, nowMs: number): string[] =>
  clients.repeated(nowMs).map(({ host }) => host);

test('a client is reported from its fifth refusal, until a minute after its last', () => {
  const clients = new RefusedClients<TlsRefusal>();
  refuse(clients, 'a', 4);
  expect(hostsAt(clients, 0)).toEqual([]);
  refuse(clients, 'a', 1, 90_000);
  expect(hostsAt(clients, 150_000)).toEqual(['a']);
  expect(hostsAt(clients, 150_001)).toEqual([]);
  refuse(clients, 'a', 1, 700_000);
  expect(hostsAt(clients, 700_000)).toEqual([]);
});

test('the five clients with most refusals are reported, and old ones are dropped', () => {
  const clients = new RefusedClients<TlsRefusal>();
  for (let times = 5; times < 12; times++) refuse(clients, String(times), times);
  expect(hostsAt(clients, 0)).toEqual(['11', '10', '9', '8', '7']);
  for (let host = 0; host < 256; host++) refuse(clients, `other-${host}`, 1);
  expect(hostsAt(clients, 0)).toEqual([]);
});
