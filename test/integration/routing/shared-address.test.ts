/* Broker groups behind one address each, and leaders that spread over machines. */

import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { AdminClient } from '@raftmq/client';
import { requestCode } from '@raftmq/protocol';
import { type Machine, Machines } from '../machines.js';
import { TestRemotingClient } from '../../harness/remoting-client.js';

const GROUPS = ['broker-a', 'broker-b'];
const machines = new Machines(
  '--remoting-route-address={group}.mq.example.com:10911',
  '--leader-balance-interval-ms=300',
  '--segment-size-bytes=16MiB',
);
const replicas = new Map<string, Machine[]>();
const clients: TestRemotingClient[] = [];
let nameserver: Machine;
let admin: AdminClient;

function connect({ endpoint }: Machine): TestRemotingClient {
  clients.push(new TestRemotingClient(endpoint));
  return clients.at(-1)!;
}

async function leaders(): Promise<(number | null)[]> {
  return (await admin.cluster.raftStatus().catch(() => [])).map(({ leader }) => leader);
}

beforeAll(async () => {
  nameserver = await machines.startNameserver();
  for (const name of GROUPS) {
    const group = [await machines.broker(0), await machines.broker(1), await machines.broker(2)];
    const flags = [`--broker-group=${name}`, `--peers=${group.map(({ line }) => line).join(';')}`];
    await Promise.all(group.map((one) => one.start(...flags, `--machine-name=node-${one.id}`)));
    replicas.set(name, group);
  }
  admin = new AdminClient({ namesrv: nameserver.endpoint });
  await waitFor(async () => {
    const { verdict, nodes } = await admin.cluster.diagnose().catch(() => ({}) as never);
    return verdict !== 'failing' && nodes?.length === 6;
  }, 'both broker groups serve');
  await admin.topics.create({ name: 'orders', type: 'MIXED', queues: 4, permission: 6 });
});

afterAll(async () => {
  for (const { socket } of clients) socket.destroy();
  admin?.close();
  await machines.close();
});

test('remoting routes name only the address of each broker group', async () => {
  const client = connect(nameserver);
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

test('a consumer rebalances when a member at another replica joins, leaves or is lost', async () => {
  const [first, second] = replicas.get('broker-a')!;
  const join = async (replica: Machine, clientID: string): Promise<TestRemotingClient> => {
    const client = connect(replica);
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
  await rebalancesAfter(() => join(second!, 'c'), ['a', 'b', 'c']);
  await rebalancesAfter(() => clients.at(-1)!.socket.destroy(), ['a', 'b']);
  await rebalancesAfter(() => second!.end('SIGKILL'), ['a']);
});
