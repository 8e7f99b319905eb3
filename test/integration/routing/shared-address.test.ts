/* Broker groups behind one address each, and leaders that spread over machines. */

import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type AdminClient } from '@raftmq/client';
import { requestCode } from '@raftmq/protocol';
import { createCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { type TestRemotingClient } from '../../harness/remoting-client.js';

const GROUPS = ['broker-a', 'broker-b'];
let cluster: Cluster;
let admin: AdminClient;

async function leaders(): Promise<(number | null)[]> {
  return (await admin.cluster.raftStatus().catch(() => [])).map(({ leader }) => leader);
}

beforeAll(async () => {
  const settings = {
    routeAddress: 'remoting://{group}.mq.example.com:10911',
    leaderBalanceIntervalMs: 300,
  };
  cluster = await createCluster({ groups: 2, replicas: 3, settings });
  for (const node of cluster.brokers())
    node.settings = { ...node.settings, machineName: `node-${node.id}` };
  // The last test kills this replica.
  cluster.node(1).isInProcess = false;
  await cluster.start();
  admin = cluster.adminAt(cluster.nameserver);
  await cluster.createTopic('orders', 'MIXED', 4);
});

test('remoting routes name only the address of each broker group', async () => {
  const client = cluster.remoting(cluster.nameserver);
  const expected = GROUPS.map((name) => `"brokerAddrs":{"0":"${name}.mq.example.com:10911"}`);
  for (const code of ['GET_ROUTEINFO_BY_TOPIC', 'GET_BROKER_CLUSTER_INFO'] as const) {
    const addresses = async (): Promise<string[]> =>
      (await client.call(code, { topic: 'orders' })).body
        .toString()
        .match(/"brokerAddrs":\{.*?\}/g) ?? [];
    await waitFor(async () => (await addresses()).length === 2, 'both have a route');
    expect(await addresses()).toEqual(expected);
  }
});

test('leaders on one machine move apart', async () => {
  await admin.settings.set('leaderBalanceIntervalMs', '0');
  await waitFor(async () => {
    for (const name of GROUPS)
      await admin.brokerGroups.transferLeadership(name, { to: 0 }).catch(() => undefined);
    return (await leaders()).join() === '0,0';
  }, 'both leaders are on one machine');
  await admin.settings.set('leaderBalanceIntervalMs', '300');
  await waitFor(async () => {
    const [a, b] = await leaders();
    return typeof a === 'number' && typeof b === 'number' && a !== b;
  }, 'the leaders are on different machines');
});

test('a consumer rebalances when a member at another replica joins, unlocks its queue, leaves or is lost', async () => {
  const [first, second] = cluster.brokers('broker-a');
  const clients: TestRemotingClient[] = [];
  const join = async (replica: ClusterNode, clientID: string): Promise<TestRemotingClient> => {
    const client = cluster.remoting(replica);
    clients.push(client);
    const consumer = {
      groupName: 'billing',
      consumeType: 'CONSUME_PASSIVELY',
      messageModel: 'CLUSTERING',
      subscriptionDataSet: [{ topic: 'orders', subVersion: 1 }],
    };
    await client.ok('HEART_BEAT', {}, { clientID, consumerDataSet: [consumer] });
    return client;
  };
  const member = await join(first!, 'a');
  const rebalancesAfter = async (change: () => unknown, expected: string[]): Promise<void> => {
    member.asked.length = 0;
    await change();
    await waitFor(
      () => member.asked.some(({ code }) => code === requestCode.NOTIFY_CONSUMER_IDS_CHANGED),
      'the member is notified',
    );
    const { body } = await member.ok('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup: 'billing' });
    const { consumerIdList } = JSON.parse(body.toString()) as { consumerIdList: string[] };
    expect(consumerIdList.sort()).toEqual(expected);
  };
  await rebalancesAfter(() => join(second!, 'b'), ['a', 'b']);
  const mqSet = [{ topic: 'orders', brokerName: 'broker-a', queueId: 0 }];
  const claim = (clientId: string): object => ({ consumerGroup: 'billing', clientId, mqSet });
  await clients[1]!.ok('LOCK_BATCH_MQ', {}, claim('b'));
  expect(await member.json('LOCK_BATCH_MQ', {}, claim('a'))).toEqual({ lockOKMQSet: [] });
  await rebalancesAfter(() => clients[1]!.ok('UNLOCK_BATCH_MQ', {}, claim('b')), ['a', 'b']);
  await rebalancesAfter(() => join(second!, 'c'), ['a', 'b', 'c']);
  await rebalancesAfter(() => clients.at(-1)!.socket.destroy(), ['a', 'b']);
  await rebalancesAfter(() => second!.kill(), ['a']);
});
