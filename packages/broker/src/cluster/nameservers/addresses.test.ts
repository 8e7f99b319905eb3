import { expect, test } from '@jest/globals';
import { loadConfig } from '@raftmq/base';
import { parsePeers } from '../../config/node-settings.js';
import { brokerSettings } from '../../config/settings.js';
import { GroupAddresses } from './addresses.js';

const peers = '0@a:1@a:10;1@b:1@b:20;2@c:1@c:30';

function addressesOf(flags: Record<string, string>): GroupAddresses {
  const settings = loadConfig(brokerSettings, { flags });
  return new GroupAddresses(settings, parsePeers(settings.peers, settings.nodeId), () => 8081);
}
const shown = (addresses: GroupAddresses): string[] =>
  addresses.forClients().map(({ host, port }) => `${host}:${port}`);

test('clients get the advertised addresses, and replicas those in peers', () => {
  const addresses = addressesOf({ peers, advertisedHost: 'mq.example.org', advertisedPort: '443' });
  expect(shown(addresses)).toEqual(['mq.example.org:443', 'b:20', 'c:30']);
  addresses.learn(1, '[2001:db8::1]:8081');
  addresses.learn(2, 'eu.example.org:443');
  expect(shown(addresses)).toEqual([
    'mq.example.org:443',
    '2001:db8::1:8081',
    'eu.example.org:443',
  ]);
  // It was started again by a version that does not say.
  addresses.learn(2, '');
  expect(shown(addresses)[2]).toBe('c:30');
  expect(addresses.forPeers().map(({ host, port }) => `${host}:${port}`)).toEqual([
    'a:10',
    'b:20',
    'c:30',
  ]);
});

test('with auto in peers, replicas reach each other at the listed host and the advertised port', () => {
  const addresses = addressesOf({ peers: '0@a:1@auto;1@b:1@auto;2@c:1@c:30' });
  expect(addresses.advertised).toBe('a:8081');
  addresses.learn(1, 'public.example.org:20');
  addresses.learn(2, 'public.example.org:443');
  expect(addresses.forPeers().map(({ host, port }) => `${host}:${port}`)).toEqual([
    'a:8081',
    'b:20',
    'c:30',
  ]);
  // The log keeps the entries after a membership change.
  addresses.follow(['a:1@a:1', 'b:1@b:1'].map((address, id) => ({ id, address, voter: true })));
  expect([addresses.advertised, addresses.forPeers()[1]!.port]).toEqual(['a:8081', 20]);
});

test('a single replica lists only its own address', () => {
  expect(shown(addressesOf({ host: '127.0.0.1' }))).toEqual(['127.0.0.1:8081']);
  const mapped = addressesOf({ host: '127.0.0.1', advertisedPort: '30081' });
  expect(shown(mapped)).toEqual(['127.0.0.1:30081']);
});

test.each<[Record<string, string>, number | null]>([
  [{}, 10_909],
  [{ remotingPort: '7000' }, 6_998],
  [{ remotingPort: '8083' }, null],
  [{ advertisedPort: '443' }, null],
  [{ vipChannel: 'false' }, null],
])('with %j the VIP port is %s', (flags, port) => {
  expect(addressesOf(flags).vipPort).toBe(port);
});
