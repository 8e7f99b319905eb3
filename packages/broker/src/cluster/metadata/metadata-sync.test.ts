import { afterEach, expect, test } from '@jest/globals';
import {
  FORMAT_VERSION_MAX as NEXT,
  FORMAT_VERSION_MIN as OLDEST,
  FORMAT_VERSION_UNSET,
  silentLogger,
} from '@raftmq/base';
import { statusCode, type GroupRoute } from '@raftmq/protocol';
import { RpcError, type RpcChannel } from '@raftmq/rpc';
import { settle } from '../../testing/single-node.js';
import { codeOf, ServiceFixture, testMessage } from '../../testing/service-fixture.js';
import { limitsOf } from '../../leader/metadata/retention-limits.js';
import { type SyncMetadataRequest } from './metadata-exchange.js';
import { MetadataSync, type MetadataSyncOptions } from './metadata-sync.js';

const orders = { name: 'orders', type: 'NORMAL', queues: 2, permission: 6 } as const;

/** A broker group of a cluster in memory. */
interface Member {
  readonly fixture: ServiceFixture;
  readonly sync: MetadataSync;
  responses: boolean;
  /** Simulates a partition that begins in the middle of a deletion. */
  dropsTombstones?: boolean;
}

/** By address, which is `<name>:1`. */
const members = new Map<string, Member>();
let registered: string[] = [];
let nameserverResponses = true;

const nameservers = {
  cluster: async (): Promise<GroupRoute[]> => {
    if (!nameserverResponses) throw new Error('connection refused');
    return registered.map((group) => ({
      cluster: 'c',
      brokerGroup: group,
      term: 1,
      leaderId: 0,
      replicas: [
        {
          nodeId: 0,
          grpcAddress: `${group}:1`,
          remotingAddress: '',
          metricsAddress: '',
          raftAddress: '',
          ageMs: 0,
        },
      ],
      topic: null,
    }));
  },
};

const channel = (address: string): RpcChannel => {
  const unary = async (_method: string, request: SyncMetadataRequest): Promise<object> => {
    const member = members.get(address);
    if (member?.responses !== true) throw new RpcError('UNAVAILABLE', 'connection refused');
    if (member.dropsTombstones && request.records.some(({ deleted }) => deleted))
      throw new RpcError('UNAVAILABLE', 'connection reset');
    return { result: { code: statusCode.OK }, ...(await member.sync.exchange.respond(request)) };
  };
  return { service: () => ({ unary }) } as unknown as RpcChannel;
};

async function start(name: string, options: Partial<MetadataSyncOptions> = {}): Promise<Member> {
  const fixture = await ServiceFixture.start({ initialFormatVersion: FORMAT_VERSION_UNSET });
  const { service, state, clock } = fixture;
  const { topics, groups } = state.tables;
  const sync = new MetadataSync({
    cluster: 'c',
    brokerGroup: name,
    role: () => service.role,
    metadata: service.cluster,
    afterSync: () => Promise.resolve(),
    sweep: () => undefined,
    isEmpty: () => topics.size + groups.size === 0,
    nameservers,
    peers: { askOthers: async () => [] },
    format: service.format,
    initialFormatVersion: NEXT,
    replicas: () => [{ nodeId: 0, host: name, port: 1 }],
    channel,
    joinAlone: false,
    clock,
    logger: silentLogger,
    ...options,
  });
  fixture.metadataRefusal = () => sync.refusal();
  fixture.clusterDeletions = sync.deletions;
  const member = { fixture, sync, responses: true };
  members.set(`${name}:1`, member);
  if (!registered.includes(name)) registered.push(name);
  sync.start();
  return member;
}

/** Lets time go by everywhere until something is true. */
async function until(test: () => boolean): Promise<void> {
  for (let i = 0; !test(); i++) {
    if (i > 200) throw new Error('it never came true');
    for (const { fixture } of members.values()) await fixture.clock.advance(50);
    await settle();
  }
}

const joined = ({ fixture }: Member): boolean => fixture.service.cluster.table.joined;
const topicAt = ({ fixture }: Member): unknown => fixture.service.metadata.topic('orders');

afterEach(() => {
  for (const { sync } of members.values()) sync.stop();
  members.clear();
  registered = [];
  nameserverResponses = true;
});

test('a new broker group creates nothing until it has the metadata of the others', async () => {
  const a = await start('a');
  await until(() => joined(a));
  await a.fixture.service.metadata.putTopic(orders);
  await a.fixture.service.metadata.putGroup({ name: 'billing', fifo: true, maxAttempts: 5 });
  a.responses = false;
  const b = await start('b');
  await until(() => b.sync.waitsFor === 'no response from a');
  expect(await codeOf(b.fixture.service.metadata.putTopic(orders))).toBe('HA_NOT_AVAILABLE');
  expect(joined(b)).toBe(false);
  a.responses = true;
  await until(() => joined(b));
  expect(b.sync.waitsFor).toBeNull();
  expect(topicAt(b)).toEqual(orders);
  expect(b.fixture.service.metadata.group('billing')?.fifo).toBe(true);
});

test('the leader of a new broker group is not ready while it refuses to create topics', async () => {
  const a = await start('a');
  expect(await codeOf(a.fixture.service.metadata.putTopic(orders))).toBe('HA_NOT_AVAILABLE');
  expect(a.sync.waitsFor).not.toBeNull();
});

test('a new broker group can be forced to serve when the others are permanently gone', async () => {
  registered = ['gone'];
  const waits = await start('a');
  const serves = await start('b', { joinAlone: true });
  await until(() => joined(serves));
  // The other broker group can sync with this one now.
  await until(() => joined(waits));
});

test('the first broker groups of a cluster do not wait for each other', async () => {
  const a = await start('a');
  const b = await start('b');
  await until(() => joined(a) && joined(b));
});

test('without a NameServer response, a new broker group cannot tell whether it is alone', async () => {
  nameserverResponses = false;
  const a = await start('a');
  await until(() => a.sync.waitsFor?.startsWith('no NameServer responds') === true);
  nameserverResponses = true;
  await until(() => joined(a));
});

test('a broker group catches up on changes made while it was down, even without NameServers', async () => {
  const a = await start('a');
  const b = await start('b');
  await until(() => joined(a) && joined(b));
  await a.fixture.service.metadata.putTopic(orders);
  await until(() => topicAt(b) !== null);
  b.responses = false;
  await a.fixture.service.metadata.putTopic({ ...orders, name: 'news' });
  [nameserverResponses, registered] = [false, []];
  b.responses = true;
  await until(() => b.fixture.service.metadata.topic('news') !== null);
  const { metadata } = a.fixture.service;
  const names = (): string[] => metadata.brokerGroups().map(({ name }) => name);
  expect(names()).toEqual(['a', 'b']);
  expect(await codeOf(metadata.forgetBrokerGroup('c'))).toBe('BAD_REQUEST');
  b.sync.stop();
  b.responses = false;
  await metadata.forgetBrokerGroup('b');
  expect(names()).toEqual(['a']);
});

const formatOf = ({ fixture }: Member): number => fixture.service.format.version;

/** A replica of a build without the next format version. */
const oldPeer = {
  askOthers: async () => [{ nodeId: 1, response: { formatVersionMax: OLDEST } as never }],
};

test.each([
  ['with NameServers', {}, NEXT],
  ['without NameServers', { nameservers: null }, NEXT],
  ['with a lower initial version', { initialFormatVersion: OLDEST }, OLDEST],
  ['with an older replica', { peers: oldPeer }, OLDEST],
  ['with an older replica and no NameServers', { peers: oldPeer, nameservers: null }, OLDEST],
])('the format version of a new cluster %s', async (_name, options, version) => {
  const a = await start('a', options);
  await until(() => joined(a));
  expect(formatOf(a)).toBe(version);
});

test.each([
  [OLDEST, NEXT],
  [NEXT, OLDEST],
])('a new broker group takes format version %d from its cluster', async (version, other) => {
  const a = await start('a', { initialFormatVersion: version });
  await until(() => joined(a));
  const b = await start('b', { initialFormatVersion: other });
  await until(() => joined(b));
  expect([formatOf(a), formatOf(b)]).toEqual([version, version]);
});

test('a broker group with an older replica does not join a finalized cluster', async () => {
  const a = await start('a');
  await until(() => joined(a));
  const b = await start('b', { peers: oldPeer });
  await until(() => b.sync.waitsFor?.includes(`has format version ${NEXT}`) === true);
  expect([joined(b), formatOf(b)]).toEqual([false, FORMAT_VERSION_UNSET]);
});

test.each([8, 10])(
  'a new broker group does not join a cluster with format version %d',
  async (version) => {
    const a = await start('a', { nameservers: null });
    await until(() => joined(a));
    a.fixture.state.tables.shared.formatVersion = version;
    const b = await start('b');
    await until(() => b.sync.waitsFor?.includes(`needs at least ${OLDEST}`) === true);
    expect(joined(b)).toBe(false);
  },
);

test.each([false, true])(
  'a deletion that the cluster has forgotten does not hit a new topic (recreated then: %s)',
  async (isRecreated) => {
    const a = await start('a');
    const b = await start('b');
    await until(() => joined(a) && joined(b));
    for (const { sync } of [a, b]) sync.stop();
    const exchange = (): Promise<unknown> =>
      a.sync.exchange.run((request) => b.sync.exchange.respond(request));
    const { metadata, cluster } = a.fixture.service;
    await metadata.putTopic(orders);
    await metadata.deleteTopic('orders');
    if (isRecreated) await metadata.putTopic(orders);
    await exchange();
    // Broker group b is offline from here.
    b.dropsTombstones = true;
    if (isRecreated) await codeOf(metadata.deleteTopic('orders'));
    await cluster.merge([], cluster.table.clock);
    await metadata.putTopic(orders, { onDemand: true });
    await a.fixture.publish(testMessage('new'), 'orders');
    const { record } = b.fixture.service.cluster.table.row('topic/orders')!;
    await a.sync.exchange.respond(b.sync.exchange.pushOf([record]));
    await exchange();
    expect(b.fixture.service.cluster.table.checksums).toEqual(cluster.table.checksums);
    expect(await a.fixture.receive({ topic: 'orders' })).toMatchObject([{ body: 'new' }]);
  },
);

test('the deletion of a topic at one broker group does not delete its successor at another', async () => {
  const a = await start('a');
  const b = await start('b');
  const atA = a.fixture.service.metadata;
  const atB = b.fixture.service.metadata;
  await until(() => joined(a) && joined(b));
  await atA.putTopic(orders);
  await until(() => topicAt(b) !== null);
  // No round runs from here on, so the versions of a get ahead of those of b.
  for (const name of ['x', 'y', 'z']) await atA.putTopic({ ...orders, name });
  await Promise.all([atA.deleteTopic('orders'), atB.deleteTopic('orders')]);
  await atB.putTopic(orders);
  await b.fixture.publish(testMessage('new'), 'orders');
  const created = b.fixture.state.tables.topics.get('orders')!.epoch;
  await atA.putTopic(orders);
  const { exchanges } = b.sync.probe;
  await until(() => atB.topic('z') !== null && b.sync.probe.exchanges > exchanges);
  expect(b.fixture.state.tables.topics.get('orders')?.epoch).toBe(created);
});

/** Two broker groups with the topic `orders` and the consumer group `g`. They sync only on request. */
async function startTwo() {
  const a = await start('a');
  const b = await start('b');
  await until(() => joined(a) && joined(b));
  for (const { sync } of [a, b]) sync.stop();
  const atA = a.fixture.service.metadata;
  const atB = b.fixture.service.metadata;
  const exchange = () => a.sync.exchange.run((request) => b.sync.exchange.respond(request));
  await atA.putTopic(orders);
  await atA.putGroup({ name: 'g', fifo: false, maxAttempts: 5 });
  await exchange();
  return { a, b, atA, atB, exchange };
}

test.each([
  ['deleteTopic', 'orders'],
  ['deleteGroup', 'g'],
  ['deleteGroupConfig', 'g'],
] as const)('%s is refused until an unreachable broker group is forgotten', async (call, name) => {
  const { b, atA, atB, exchange } = await startTwo();
  b.responses = false;
  await expect(atA[call](name)).rejects.toThrow(/was not deleted.*broker group b/);
  await b.fixture.publish(testMessage('kept'), 'orders');
  await exchange();
  expect(atB.group('g')).not.toBeNull();
  expect(await b.fixture.receive({ topic: 'orders' })).toMatchObject([{ body: 'kept' }]);
  registered = ['a'];
  await atA.forgetBrokerGroup('b');
  await atA[call](name);
  expect(atA.topic(name) ?? atA.group(name)).toBeNull();
});

test.each([false, true])(
  'a partition during a deletion does not cost a successor its messages (on both sides: %s)',
  async (isOnBothSides) => {
    const { a, b, atA, atB, exchange } = await startTwo();
    for (const name of 'uvwxyz') await atA.putTopic({ ...orders, name });
    a.dropsTombstones = b.dropsTombstones = true;
    await Promise.allSettled([atA.deleteTopic('orders'), atB.deleteTopic('orders')]);
    if (isOnBothSides) await atA.putTopic(orders, { onDemand: true });
    await atB.putTopic(orders, { onDemand: true });
    await b.fixture.publish(testMessage('new'), 'orders');
    await exchange();
    expect(await b.fixture.receive({ topic: 'orders' })).toMatchObject([{ body: 'new' }]);
  },
);

test('an unconfirmed deletion fails, and so does the creation of a successor', async () => {
  const { b, atA } = await startTwo();
  b.dropsTombstones = true;
  await expect(atA.deleteTopic('orders')).rejects.toThrow(/incomplete.*broker group b/);
  await expect(atA.putTopic(orders)).rejects.toThrow(/was not created.*broker group b/);
  b.dropsTombstones = false;
  await atA.putTopic(orders);
  expect(topicAt(b)).toBeNull();
});

test('a deletion fails if the topic changes while the other broker groups confirm', async () => {
  const { a, b, atA } = await startTwo();
  b.fixture.node.hold = true;
  const deleted = atA.deleteTopic('orders').catch(String);
  await settle();
  await atA.putTopic({ ...orders, queues: 3 });
  b.fixture.node.hold = false;
  b.fixture.node.commit();
  expect(await deleted).toContain('concurrent request');
  expect([topicAt(a), topicAt(b)]).toMatchObject([{ queues: 3 }, orders]);
});

test.each(['limit', 'topic'])(
  'a retention limit does not return when the deletion of the %s is forgotten',
  async (deleted) => {
    const { a, b, atA, exchange } = await startTwo();
    const { retention, cluster } = a.fixture.service;
    const none = { retentionMs: 0, retentionBytes: 0 };
    await retention.limit('orders', { ...none, retentionBytes: 1 });
    await exchange();
    b.dropsTombstones = true;
    if (deleted === 'limit') await retention.limit('orders', none);
    else await codeOf(atA.deleteTopic('orders'));
    await cluster.merge([], cluster.table.clock);
    await atA.putTopic(orders, { onDemand: true });
    await exchange();
    expect(limitsOf(cluster.table, 'orders')).toEqual(none);
  },
);

test('many records reach an empty broker group in several calls and entries', async () => {
  const a = await start('a');
  const b = await start('b');
  await until(() => joined(a) && joined(b));
  const version = { counter: 1, brokerGroup: 'a' };
  const recordsOf = (kind: string) =>
    Array.from({ length: 2_500 }, (_, i) => {
      return { key: `${kind}/${i}`, version, deletion: null, value: Buffer.of(1) };
    });
  await a.fixture.service.cluster.merge(recordsOf('compared'), 0);
  let largest = 0;
  await a.sync.exchange.run((request) => {
    largest = Math.max(largest, request.records.length);
    return b.sync.exchange.respond(request);
  });
  const { node, service } = b.fixture;
  const { lastIndex } = node.log;
  await b.sync.exchange.respond(a.sync.exchange.pushOf(recordsOf('pushed')));
  expect([largest < 1_100, node.log.lastIndex - lastIndex]).toEqual([true, 3]);
  const keys = Array.from(service.cluster.table.rows(), ({ key }) => key);
  for (const kind of ['compared', 'pushed'])
    expect(keys.filter((key) => key.startsWith(`metadata/${kind}/`))).toHaveLength(2_500);
});

test('the addresses of the other broker groups do not wait for NameServers that hang', async () => {
  let hangs = false;
  const cluster = (): Promise<GroupRoute[]> =>
    hangs ? new Promise(() => undefined) : nameservers.cluster();
  const a = await start('a', { nameservers: { cluster } });
  const b = await start('b');
  await until(() => joined(a) && joined(b));
  hangs = true;
  let addresses: readonly string[] | null = null;
  void a.sync.otherAddresses().then((found) => (addresses = found));
  await until(() => addresses !== null);
  expect(addresses).toEqual(['b:1']);
});
