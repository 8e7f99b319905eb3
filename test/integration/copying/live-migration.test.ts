/*
 * What brokers do with the stored progress of a migration. The steps themselves run against Apache
 * RocketMQ, in test/conformance/live-migration.
 */
import { beforeAll, expect, test } from '@jest/globals';
import { type ClusterMigration, type TopicMigration } from '@raftmq/client';
import { messagesIn, responseCode } from '@raftmq/protocol';
import { type Cluster, startCluster } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';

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
