import { expect, test } from '@jest/globals';
import { loadConfig, parseHostPort } from '@raftmq/base';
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

const internalOf = ({ internal }: GroupAddresses): string => `${internal.host}:${internal.port}`;

test.each<[Record<string, string>, string]>([
  [{ advertisedHost: '203.0.113.1', internalHost: '10.0.0.2' }, '10.0.0.2:8081'],
  [{ advertisedHost: '203.0.113.1', advertisedPort: '443', host: '10.0.0.2' }, '10.0.0.2:8081'],
  [{ advertisedHost: 'mq1.example.org' }, 'mq1.example.org:8081'],
  [{ internalHost: 'a', advertisedPort: '10911', remotingPort: '10911' }, 'a:10911'],
  [{ peers, advertisedHost: 'mq.example.org', advertisedPort: '443' }, 'a:10'],
])('with %j the internal address is %s', (flags, address) => {
  expect(internalOf(addressesOf(flags))).toBe(address);
});

test('a pair logs its internal addresses, and advertises the others', () => {
  const addresses = addressesOf({ host: '10.0.0.1', internalHost: '192.168.0.1' });
  expect(addresses.ownPeer(1)).toMatchObject({ raftHost: '192.168.0.1', grpcHost: '192.168.0.1' });
  addresses.follow([
    { id: 0, address: '192.168.0.1:1@192.168.0.1:8081', voter: true },
    { id: 1, address: '192.168.0.2:1@192.168.0.2:8081', voter: false, slave: 'sync' },
  ]);
  expect([addresses.advertised, shown(addresses)[0]]).toEqual(['10.0.0.1:8081', '10.0.0.1:8081']);
});

test('a replica whose log is outdated calls its peers at the addresses that they name', () => {
  const { introduction } = addressesOf({ peers, nodeId: '1', advertisedHost: 'nat' });
  const added = addressesOf({ nodeId: '3' });
  expect(added.ofPeer(1)).toBeNull();
  added.learn(1, introduction);
  expect(added.ofPeer(1)).toEqual({ nodeId: 1, host: 'b', port: 20 });
  const before = { id: 1, address: 'old:1@old:20', voter: true };
  added.follow([before]);
  expect(added.ofPeer(1)!.host).toBe('b');
  added.follow([before, { id: 3, address: 'd:1@d:40', voter: false }]);
  expect(added.ofPeer(1)!.host).toBe('old');
});

test.each([
  { peers },
  { peers, advertisedHost: 'nat' },
  { peers: '0@a:1@auto;1@b:1@auto;2@c:1@auto' },
  {},
])(
  'a release that reads only two parts of the introduction learns what it did before: %j',
  (flags) => {
    const { introduction, advertised } = addressesOf(flags);
    const learned = (text: string): unknown => {
      const other = addressesOf({ peers: '0@a:1@auto;1@b:1@auto;2@c:1@auto', nodeId: '1' });
      other.learn(0, text);
      return [other.forClients(), other.forPeers()];
    };
    expect(learned(introduction.split('@', 2).join('@'))).toEqual(learned(advertised));
  },
);

test('with auto in peers, a mapped port does not reach the other replicas', () => {
  const auto = '0@a:1@auto;1@b:1@auto;2@c:1@auto';
  const other = addressesOf({ peers: auto, nodeId: '1' });
  other.learn(
    0,
    addressesOf({ peers: auto, advertisedHost: 'nat', advertisedPort: '443' }).advertised,
  );
  expect([shown(other)[0], other.forPeers()[0]]).toMatchObject([
    'nat:443',
    { host: 'a', port: 8081 },
  ]);
});

test.each([
  ['', 'advertised'],
  ['127.0.0.1:30', 'advertised'],
  ['localhost:30', 'advertised'],
  ['b:20', 'advertised'],
  ['a:10', 'internal'],
  ['a:8081', 'internal'],
  ['alias.example.org:8081', 'advertised'],
  ['alias.example.org:28081', 'unknown'],
  ['127.0.0.1:28081', 'unknown'],
  ['203.0.113.1:8081', 'unknown'],
])('a client with the endpoint "%s" is in the %s network', (endpoint, network) => {
  const addresses = addressesOf({ peers, advertisedHost: '127.0.0.1', advertisedPort: '30' });
  expect(addresses.networkOf(endpoint === '' ? [] : [parseHostPort(endpoint)])).toBe(network);
});
