/* `raftmq client list`, `consumer stack` and `message verify` with remoting clients. */

import { beforeAll, expect, test, beforeEach } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { messagesIn, requestCode, responseCode } from '@raftmq/protocol';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3, settings: { maxClients: 4 } });
  expect(await cluster.transcript('topic create orders')).toMatch(/^0 /);
});

beforeEach(() =>
  waitFor(async () => (await list()).length === 0, 'closed connections are not listed'),
);

async function list(flags = ''): Promise<unknown[]> {
  const output = await cluster.transcript(`client list --json ${flags}`.trim());
  return (JSON.parse(output.slice(2)) as { clients: unknown[] }).clients;
}

/** Connects a push consumer of `orders`, with the heartbeat that the Java client sends. */
async function consumer(replica: ClusterNode, clientID: string, ...groups: string[]) {
  const client = cluster.remoting(replica);
  const consumerDataSet = groups.map((groupName) => ({
    groupName,
    consumeType: 'CONSUME_PASSIVELY',
    messageModel: 'CLUSTERING',
    subscriptionDataSet: [{ topic: 'orders', subString: 'a' }, { topic: `%RETRY%${groupName}` }],
  }));
  const producerDataSet = [{ groupName: 'CLIENT_INNER_PRODUCER' }];
  await client.ok('HEART_BEAT', {}, { clientID, consumerDataSet, producerDataSet });
  return client;
}

test('client list shows consumers and producers of any replica, once per group', async () => {
  for (const node of cluster.brokers()) await consumer(node, 'everywhere', 'billing', 'shipping');
  const producerDataSet = [{ groupName: 'shop' }];
  await cluster
    .remoting(await cluster.follower())
    .ok('HEART_BEAT', {}, { clientID: 'seller', producerDataSet });
  const common = { protocol: 'remoting', sdk: 'JAVA 5.3.3' };
  const topics = [{ topic: 'orders', filter: 'TAG a' }];
  const member = { ...common, clientId: 'everywhere', type: 'PUSH_CONSUMER', topics };
  expect(await list()).toMatchObject([
    { ...member, group: 'billing' },
    { ...member, group: 'shipping' },
    { ...common, clientId: 'seller', type: 'PRODUCER', group: 'shop', topics: [] },
  ]);
  expect(await list('--topic orders')).toHaveLength(2);
  expect(await list('--client seller')).toHaveLength(1);
  expect(await cluster.transcript('client list --group billing')).toMatch(
    /^0 CLIENT.*\neverywhere +PUSH_CONSUMER +remoting +JAVA 5.3.3 +127.0.0.1:\d+ +billing +orders +0 +- +TAG a\n$/,
  );
  const metrics = await cluster.node().get('/metrics');
  expect(metrics.body).toContain('raftmq_api_clients{protocol="remoting",type="2"} 2');
});

test('client list counts unacknowledged POP messages for their consumer', async () => {
  for (const [consumerGroup, replica] of [
    ['at-leader', await cluster.leader()],
    ['at-follower', await cluster.follower()],
  ] as const) {
    const client = await consumer(replica, `popper-${replica.id}`, consumerGroup);
    await client.send('orders', 'm', { TAGS: 'a' });
    const pop = { queueId: -1, maxMsgNums: 1, invisibleTime: 60_000, pollTime: 5_000, exp: 'a' };
    const response = await client.ok('POP_MESSAGE', { ...pop, consumerGroup, topic: 'orders' });
    expect(await list(`--group ${consumerGroup}`)).toMatchObject([
      { clientId: `popper-${replica.id}`, topics: [{ topic: 'orders', filter: 'TAG a', held: 1 }] },
    ]);
    const extraInfo = messagesIn(response)[0]!.properties.get('POP_CK')!;
    await client.ok('ACK_MESSAGE', { consumerGroup, topic: 'orders', extraInfo });
  }
});

test('consumer stack prints the threads of a consumer at any replica', async () => {
  for (const replica of [await cluster.leader(), await cluster.follower()]) {
    const name = `stack-${replica.id}`;
    const client = await consumer(replica, `java-${replica.id}`, name);
    // Like fastjson's output, this is not valid JSON: the keys of `mqTable` are objects.
    const info = String.raw`{"jstack":"\"main\" TID: 1\n\tat A.b()\n","mqTable":{{"queueId":0}:{}}}`;
    client.respond = () => ({ code: responseCode.SUCCESS, body: Buffer.from(info) });
    expect(await cluster.transcript(`consumer stack --group ${name}`)).toMatch(
      /^0 .*"main" TID: 1\n\s+at A\.b\(\)/s,
    );
    expect(client.asked.at(-1)).toMatchObject({
      code: requestCode.GET_CONSUMER_RUNNING_INFO,
      fields: { consumerGroup: name, clientId: `java-${replica.id}`, jstackEnable: 'true' },
    });
    client.respond = () => ({ code: responseCode.SUCCESS, body: Buffer.from('{}') });
    expect(await cluster.transcript(`consumer stack --group ${name}`)).toMatch(
      /^1 .*returned no stack trace/,
    );
  }
});

test('message verify runs the listener of a consumer', async () => {
  const client = await consumer(await cluster.follower(), 'verifier', 'verifiers');
  await client.send('orders', 'body', { UNIQ_KEY: 'AB12' });
  const verify = (code: number, result: object): Promise<string> => {
    client.respond = () => ({ code, remark: 'why', body: Buffer.from(JSON.stringify(result)) });
    return cluster.transcript('message verify AB12 --group verifiers');
  };
  expect(await verify(0, { consumeResult: 'CR_SUCCESS' })).toMatch(/^0 client verifier consumed/);
  const request = client.asked.at(-1)!;
  expect(request).toMatchObject({
    code: requestCode.CONSUME_MESSAGE_DIRECTLY,
    fields: { consumerGroup: 'verifiers', brokerName: 'broker-a' },
  });
  expect(messagesIn(request)[0]!.body.toString()).toBe('body');
  expect(await verify(0, { consumeResult: 'CR_THROW_EXCEPTION', remark: 'boom' })).toMatch(
    /^1 client verifier failed: CR_THROW_EXCEPTION: boom/,
  );
  // The Go client sends the ordinal.
  expect(await verify(0, { consumeResult: 0 })).toMatch(/^0 /);
  expect(await verify(responseCode.SYSTEM_ERROR, {})).toMatch(/^1 .*rejected.*why/);
});

test('remoting clients count toward maxClients', async () => {
  for (let i = 0; i < 4; i++) await consumer(cluster.node(), `client-${i}`, 'crowd');
  await expect(consumer(cluster.node(), 'one-more', 'crowd')).rejects.toThrow('maxClients');
});

test('doctor names a client ID that two running members use, but not a reconnection', async () => {
  const leader = await cluster.leader();
  const diagnosis = async (): Promise<unknown> =>
    (await cluster.admin.consumerGroups.inspect('twins')).summary.diagnosis;
  const first = await consumer(leader, '172.17.0.1@1', 'twins');
  const second = await consumer(leader, '172.17.0.1@1', 'twins');
  const query = { consumerGroup: 'twins', topic: 'orders', queueId: 0 };
  await second.ok('QUERY_CONSUMER_OFFSET', query);
  expect(await diagnosis()).not.toMatchObject({ code: 'shared-client-id' });
  await first.ok('QUERY_CONSUMER_OFFSET', query);
  expect(await diagnosis()).toMatchObject({ code: 'shared-client-id' });
  expect(await cluster.transcript('doctor')).toMatch(/twins, .* client ID 172\.17\.0\.1@1,/);
  const metric = 'raftmq_consumer_shared_client_ids{consumer_group="twins"} 1';
  expect((await leader.get('/metrics')).body).toContain(metric);
  second.socket.destroy();
  await waitFor(async () => !(await leader.get('/metrics')).body.includes(metric), 'one is left');
});

test('a group whose members lock their queues is shown as consuming in order', async () => {
  const member = await consumer(await cluster.leader(), 'locker', 'ledger');
  expect(await cluster.transcript('group describe ledger')).toContain('ledger: concurrent');
  const mqSet = [{ topic: 'orders', brokerName: 'broker-a', queueId: 0 }];
  await member.ok('LOCK_BATCH_MQ', {}, { consumerGroup: 'ledger', clientId: 'locker', mqSet });
  expect(await cluster.transcript('group describe ledger')).toContain('ledger: in order');
  expect(await cluster.transcript('group list')).toMatch(/ledger +in order/);
});
