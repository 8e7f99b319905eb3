/*
 * What brokers do with the stored progress of a migration. The steps themselves run against Apache
 * RocketMQ, in test/conformance/live-migration.
 */
import { join } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';
import { type ClusterMigration, type TopicMigration } from '@raftmq/client';
import { messagesIn, responseCode } from '@raftmq/protocol';
import { type Cluster, createCluster, startCluster } from '../../harness/index.js';
import { heartbeatOf, pullFields } from '../../harness/remoting-client.js';

let cluster: Cluster;
let joined: ClusterMigration;

const stateOf = (name: string, fields: Partial<TopicMigration> = {}) =>
  ({
    name,
    revision: 1,
    phase: 'switching',
    order: 'keep',
    heldGroups: [],
    oldPermissions: [],
    pauseMs: 0,
    ...fields,
  }) as const;

beforeAll(async () => {
  cluster = await startCluster({ groups: 2 });
  const lists = { oldBrokers: ['old-a'], drainedBrokers: [], except: [] };
  joined = { revision: 1, nameservers: [cluster.nameserver.grpc], isFinishing: false, ...lists };
  await cluster.admin.migration.put({ cluster: joined });
});

test('a change reaches every broker group, and must follow the stored revision', async () => {
  const { migration } = cluster.admin;
  await cluster.createTopic('revised');
  await migration.put({ topics: [stateOf('revised')] });
  await migration.put({ topics: [stateOf('revised')] });
  await expect(
    migration.put({ topics: [stateOf('revised', { phase: 'switched' })] }),
  ).rejects.toThrow('another command has changed the migration of topic revised');
  expect(await migration.get()).toMatchObject({
    cluster: joined,
    topics: [stateOf('revised')],
    behind: [],
  });
  await cluster.admin.topics.delete('revised');
  await cluster.createTopic('revised');
  expect((await migration.get()).topics).toEqual([]);
});

test.each([
  [{ topics: [stateOf('a/b')] }, 'a/b'],
  [{ topics: [stateOf('revised', { phase: 'other' as never })] }, 'the phase must be'],
  [{ cluster: { revision: 2, nameservers: ['no port'] } as never }, 'host:port'],
])('an invalid change is refused: %j', async (change, error) => {
  await expect(cluster.admin.migration.put(change)).rejects.toThrow(error);
});

test.each(['PULL_MESSAGE', 'POP_MESSAGE'] as const)(
  'a held group gets nothing from %s until it is released',
  async (request) => {
    const topic = request.toLowerCase();
    await cluster.createTopic(topic);
    await cluster.admin.migration.put({ topics: [stateOf(topic, { heldGroups: [topic] })] });
    const client = cluster.remoting(cluster.node(0, 'broker-b'));
    await client.send(topic, 'a');
    const read = async (consumerGroup: string, waitMs: number): Promise<number> => {
      const waits = { sysFlag: 6, suspendTimeoutMillis: waitMs, pollTime: waitMs };
      const fields = { ...pullFields(topic), consumerGroup, invisibleTime: 60_000, ...waits };
      return messagesIn(await client.call(request, fields)).length;
    };
    expect([await read(topic, 50), await read('other', 20_000)]).toEqual([0, 1]);
    const waiting = read(topic, 20_000);
    await cluster.admin.migration.put({ topics: [stateOf(topic, { revision: 2 })] });
    expect(await waiting).toBe(1);
  },
);

test('the diagnosis of a held group names the migration', async () => {
  await cluster.createTopic('held');
  await cluster.admin.migration.put({ topics: [stateOf('held', { heldGroups: ['held'] })] });
  const client = cluster.remoting(cluster.node(0, 'broker-b'));
  await client.send('held', 'a');
  await client.ok('HEART_BEAT', {}, heartbeatOf('member', 'held'));
  await client.ok('UPDATE_CONSUMER_OFFSET', pullFields('held'));
  const diagnosis = async () =>
    (await cluster.admin.consumerGroups.inspect('held', { stalledAfterMs: 1 })).summary.diagnosis;
  await cluster.eventually('it is held back', async () => (await diagnosis()).code === 'held-back');
  expect((await diagnosis()).params).toEqual({ topic: 'held', reason: 'migration', lag: 1 });
  await cluster.admin.migration.put({ topics: [stateOf('held', { revision: 2 })] });
  expect((await diagnosis()).code).toBe('idle-members');
});

test('a lease follows its revision, and a pause runs out by itself', async () => {
  const { migration } = cluster.admin;
  const lease = { revision: 1, firstRevision: 1, holder: 'first' };
  await migration.put({ lease });
  await expect(migration.put({ lease: { ...lease, holder: 'second' } })).rejects.toThrow(
    'another command has changed the lease',
  );
  await migration.put({ lease: { ...lease, revision: 2, holder: '' } });
  expect(await migration.get()).toMatchObject({ lease: { revision: 2 }, isLeased: false });

  const paused = { phase: 'switch-paused', order: 'strict' } as const;
  for (const name of ['long', 'short']) await cluster.createTopic(name);
  await migration.put({
    topics: [
      stateOf('long', { ...paused, pauseMs: 3_600_000 }),
      stateOf('short', { ...paused, pauseMs: 1 }),
    ],
  });
  await cluster.eventually('only the short pause has ended', async () => {
    const phases = (await migration.get()).topics
      .filter(({ order }) => order === 'strict')
      .map(({ phase }) => phase);
    return String(phases) === 'switch-paused,switching';
  });
});

test('a topic lists the queues that each consumer has pulled', async () => {
  await cluster.createTopic('pulled');
  const client = cluster.remoting(cluster.node(0, 'broker-b'));
  await client.ok('HEART_BEAT', {}, heartbeatOf('puller', 'pulled'));
  await client.call('PULL_MESSAGE', { ...pullFields('pulled'), sysFlag: 4 });
  const groups = await cluster.admin.copies.describe({ topic: 'pulled', withPullers: true });
  expect(groups.map(({ topics }) => topics[0]!.pullers)).toEqual([
    [],
    [{ group: 'pulled', clientId: 'puller', queueIds: [0] }],
  ]);
});

test('server-side rebalancing is left to the old brokers until they are drained', async () => {
  await cluster.createTopic('assigned');
  const body = {
    topic: 'assigned',
    consumerGroup: 'assigned',
    clientId: 'a',
    messageModel: 'BROADCASTING',
  };
  const assignment = (): Promise<unknown> => cluster.remoting().json('QUERY_ASSIGNMENT', {}, body);
  expect(await assignment()).toEqual({});
  await cluster.admin.migration.put({
    cluster: { ...joined, revision: 2, drainedBrokers: ['old-a'] },
  });
  expect(await assignment()).toHaveProperty('messageQueueAssignments');
});

test('brokers register at a RaftMQ NameServer that takes over an address, until the end', async () => {
  const added = await cluster.createNameserver();
  await added.start();
  const nameserver = cluster.remoting(added);
  const route = (): Promise<{ code: number }> =>
    nameserver.call('GET_ROUTEINFO_BY_TOPIC', { topic: 'assigned' });
  // Apache's proxy would drop its route after TOPIC_NOT_EXIST.
  expect((await route()).code).toBe(responseCode.SERVICE_NOT_AVAILABLE);
  await cluster.admin.migration.put({
    cluster: { ...joined, revision: 3, nameservers: [added.grpc] },
  });
  const brokerCount = async (): Promise<number> => {
    const info = (await nameserver.json('GET_BROKER_CLUSTER_INFO')) as { brokerAddrTable: object };
    return Object.keys(info.brokerAddrTable).length;
  };
  await cluster.eventually('both are registered', async () => (await brokerCount()) === 2);
  await cluster.admin.migration.end();
  await cluster.eventually('both have left', async () => (await brokerCount()) === 0);
  expect(await cluster.admin.migration.get()).toMatchObject({ cluster: null, topics: [] });
});

test('a restored backup registers at the old NameServers only after a new join', async () => {
  const original = await startCluster();
  const old = await original.createNameserver();
  await old.start();
  const record = { ...joined, nameservers: [old.grpc] };
  await original.admin.migration.put({ cluster: record });
  const backup = join(original.directory, 'backup');
  await original.run('backup', '--to', backup);
  await original.node(0).stop();

  const restored = await createCluster({ processes: true });
  await restored.run('restore', '--from', backup, '--data-dir', restored.node(0).dataDir);
  const { admin } = await restored.start();
  const isRegistered = async (): Promise<boolean> =>
    (await admin.cluster.diagnose()).nodes[0]!.facts!.unregisteredNameservers.length === 0;
  await restored.eventually('it says why it waits', () =>
    restored.node(0).output.includes('raftmq migrate join'),
  );
  expect(await isRegistered()).toBe(false);
  await admin.migration.put({ cluster: { ...record, revision: 2 } });
  await restored.eventually('it has registered', isRegistered);
});
