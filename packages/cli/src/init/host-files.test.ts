import { expect, test } from '@jest/globals';
import { parse } from 'yaml';
import {
  configurationOf,
  inheritedWitness,
  withAddedService,
  withAddresses,
  withFloatingFiles,
} from './host-files.js';
import {
  keepingFloatingAddresses,
  planHosts,
  planReplacement,
  withFloatingAddress,
  withMembers,
} from './layout.js';

const hosts = planHosts([], ['a', 'b', 'c'], 'broker-a');
const before = { context: 'prod', image: null, altNames: ['lb'], hosts };
const layout = planReplacement(before, hosts[2]!, 'd');
const namesrvAddr = ['a:9876', 'b:9876', 'd:9876'];

/** The files of a host, with edits of the operator. */
const edited = (index: number) => (name: string) =>
  configurationOf(before, hosts[index]!)[name] +
  (name === 'broker.yaml' ? '# a week\nretentionMs: 7d\n' : '');

test('a new host inherits the settings of the lost one, with its own address', () => {
  const files = withAddresses(layout, layout.hosts[2]!, edited(2), 'c');
  const fresh = configurationOf(layout, layout.hosts[2]!);
  expect(parse(files['broker.yaml']!)).toEqual({
    ...parse(fresh['broker.yaml']!),
    retentionMs: '7d',
  });
  expect(parse(files['broker.yaml']!)).toMatchObject({
    nodeId: 2,
    join: true,
    internalHost: 'd',
    namesrvAddr,
  });
  expect(files['console.env']).toBe(fresh['console.env']);
});

test('the other hosts join, use the new NameServer, and keep their comments', () => {
  const files = withAddresses(layout, layout.hosts[0]!, edited(0));
  expect(parse(files['broker.yaml']!)).toMatchObject({
    join: true,
    namesrvAddr,
    retentionMs: '7d',
  });
  expect(files['broker.yaml']).toContain('# a week');
  expect(files['broker.yaml']).not.toContain('peers');
  expect(withAddresses(layout, layout.hosts[0]!, (name) => files[name] ?? '')).toEqual(files);
});

test('the new address must be unused', () => {
  expect(() => planReplacement(before, hosts[2]!, 'a')).toThrow('the host a twice');
});

test('each keepalived lists the other hosts, also after a replacement', () => {
  const floating = planReplacement(
    withFloatingAddress(before, 'broker-a', '192.0.2.9/24'),
    hosts[2]!,
    'd',
  );
  const files = withFloatingFiles(floating, floating.hosts[0]!, edited(0));
  expect(files['keepalived.conf']).toMatch(/unicast_peer \{\s+b\s+d\s+\}[^]* 192\.0\.2\.9\/24\n/);
  expect(files['keepalived.conf']).toMatch(/ runs b d"[^]* ready b d"/);
  expect(parse(files['broker.yaml']!)).toMatchObject({
    floatingAddress: '192.0.2.9',
    retentionMs: '7d',
  });
});

test.each([
  ['192.0.2.9', 'with its prefix length'],
  ['192.0.2.9/32', 'with its prefix length'],
  ['192.0.2.2/24', 'uses that address already'],
  ['198.51.100.9/24', '192.0.2.1 is not in that subnet'],
  ['2001:db8::9/64', 'a free IPv4 address'],
  ['127.0.0.9/8', 'a free IPv4 address'],
  ['192.0.2.0/24', 'the first or the last'],
  ['192.0.2.255/24', 'the first or the last'],
])('the floating address %s is refused', (address, reason) => {
  const numeric = planHosts([], ['192.0.2.1', '192.0.2.2', '192.0.2.3'], 'broker-a');
  expect(() => withFloatingAddress({ ...before, hosts: numeric }, 'broker-a', address)).toThrow(
    reason,
  );
});

test('a removed host is no peer, and may be in another subnet', () => {
  const first = planHosts([], ['192.0.2.1', '192.0.2.2', '192.0.2.3'], 'broker-a');
  const all = [...first, ...planHosts(first, ['198.51.100.1'], 'broker-a')];
  const marked = all.map((host) => ({ ...host, isRemoved: host.nodeId === 3 }));
  const floating = withFloatingAddress({ ...before, hosts: marked }, 'broker-a', '192.0.2.9/24');
  expect(configurationOf(floating, marked[0]!)['keepalived.conf']).not.toContain('198.51.100.1');
});

test('a new host cannot have the floating address of another broker group', () => {
  const floating = withFloatingAddress(before, 'broker-a', '192.0.2.9/24');
  const added = [...hosts, ...planHosts(hosts, ['192.0.2.9'], 'broker-b')];
  expect(() => keepingFloatingAddresses({ ...floating, hosts: added })).toThrow(
    'uses that address',
  );
});

const oneGroup = withMembers({ ...before, hosts: [] }, 'broker-a', ['a', 'b'], 'c');
const twoGroups = withMembers(oneGroup, 'broker-b', ['c', 'd'], 'a');

test('a new host takes the broker of a lost one, and its witness with a new node ID', () => {
  const replaced = planReplacement(twoGroups, { address: 'a' }, 'e');
  const files = configurationOf(replaced, { address: 'e' });
  expect(parse(files['broker.yaml']!)).toMatchObject({ brokerGroup: 'broker-a', nodeId: 0 });
  expect(replaced.hosts.filter(({ joins }) => !joins)).toEqual([]);
  const lost = `${configurationOf(twoGroups, { address: 'a' })['witness.yaml']}logLevel: warn\n`;
  expect(parse(inheritedWitness(replaced.witnesses![1]!, lost)['witness.yaml']!)).toEqual({
    ...parse(files['witness.yaml']!),
    brokerGroup: 'broker-b',
    nodeId: 3,
    logLevel: 'warn',
  });
  expect(() => planReplacement(oneGroup, { address: 'a' }, 'c')).toThrow('the host c twice');
});

test('keepalived runs on the two replicas, and does not know the witness', () => {
  const floating = withFloatingAddress(twoGroups, 'broker-a', '192.0.2.9/24');
  const fileAt = (address: string) => configurationOf(floating, { address })['keepalived.conf'];
  expect(fileAt('a')).toMatch(/unicast_peer \{\s+b\s+\}/);
  expect(fileAt('c')).toBeUndefined();
});

test('a Compose file gains the witness, and keeps its edits', () => {
  const [old, next] = [oneGroup, twoGroups].map((one) => ({ ...one, image: 'mq' }));
  const read = (name: string): string =>
    configurationOf(old!, { address: 'a' })[name]!.replace('60s', '90s');
  const files = withAddedService(old!, next!, { address: 'a' }, read);
  expect(Object.keys(files).sort()).toEqual(['compose.yaml', 'install.sh', 'witness.yaml']);
  const { dataDir } = parse(files['witness.yaml']!) as { dataDir: string };
  expect(parse(files['compose.yaml']!).services).toMatchObject({
    broker: { stop_grace_period: '90s' },
    witness: {
      environment: { RAFTMQ_DATA_DIR: dataDir },
      volumes: expect.arrayContaining([`${dataDir}:${dataDir}`]),
    },
  });
});
