/* A deployment adds the tag `b`. In each test, the topic and the consumer group have one name. */

import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { type SimpleConsumer } from '@raftmq/client';
import { messagesIn, responseCode } from '@raftmq/protocol';
import { type Frame } from '@raftmq/rpc';
import { startCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { heartbeatOf, pullFields } from '../../harness/remoting-client.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3 });
});

/** The first letter of a body is its tag. */
async function send(node: ClusterNode, topic: string, ...bodies: string[]): Promise<void> {
  const sender = cluster.remoting(node);
  for (const body of bodies) await sender.send(topic, body, { TAGS: body[0]!, UNIQ_KEY: body });
}

async function grpcMember(name: string, filter: string, node: ClusterNode, of = cluster) {
  const options = { endpoints: node.grpc, group: name, awaitMs: 50 };
  const consumer = await of.simpleConsumer({ ...options, subscriptions: { [name]: filter } });
  await consumer.receive(8, 60_000);
  return consumer;
}

async function consume(consumer: SimpleConsumer, count: number): Promise<string[]> {
  const bodies: string[] = [];
  await waitFor(async () => {
    for (const message of await consumer.receive(8, 60_000)) {
      expect(Object.keys(message.properties)).toEqual([]);
      bodies.push(message.body.toString());
      await consumer.ack(message);
    }
    return bodies.length >= count;
  }, `${count} messages arrive`);
  return bodies.sort();
}

const bodiesOf = (response: Frame): string[] =>
  response.code === responseCode.SUCCESS
    ? messagesIn(response).map(({ body }) => body.toString())
    : [];

/** Sends its heartbeat to one follower only, as behind a load balancer. */
async function remotingMember(name: string, heartbeat: object) {
  const client = cluster.remoting(await cluster.follower());
  await client.ok('HEART_BEAT', {}, heartbeat);
  const members = () => client.json('GET_CONSUMER_LIST_BY_GROUP', { consumerGroup: name });
  await members();
  const start = async (topic = name) =>
    (await client.ok('QUERY_CONSUMER_OFFSET', { ...pullFields(name), topic })).fields['offset']!;
  const pull = async (topic = name): Promise<string[]> => {
    const fields = { ...pullFields(name), topic, sysFlag: 0, queueOffset: await start(topic) };
    const response = await client.call('PULL_MESSAGE', fields);
    const commitOffset = response.fields['nextBeginOffset']!;
    await client.ok('UPDATE_CONSUMER_OFFSET', { ...fields, commitOffset });
    return bodiesOf(response);
  };
  return { client, members, start, pull };
}

function pushHeartbeat(clientID: string, groupName: string, subString: string, topic = groupName) {
  const subscriptionDataSet = [
    { topic, subString, subVersion: 1 },
    { topic: `%RETRY%${groupName}`, subVersion: 1 },
  ];
  const consumer = {
    groupName,
    messageModel: 'CLUSTERING',
    consumeFromWhere: 'CONSUME_FROM_LAST_OFFSET',
  };
  return { clientID, consumerDataSet: [{ ...consumer, subscriptionDataSet }] };
}

test('a new tag waits for the remoting member that selects it, and counts as lag', async () => {
  await cluster.createTopic('pull');
  const old = await remotingMember('pull', pushHeartbeat('old', 'pull', 'a'));
  const next = await remotingMember('pull', pushHeartbeat('new', 'pull', 'a || b'));
  await send(cluster.node(), 'pull', 'b1', 'a1', 'c1', 'b2');
  expect([await old.pull(), await old.pull('%RETRY%pull')]).toEqual([['a1'], []]);
  expect((await cluster.admin.consumerGroups.inspect('pull')).summary.diagnosis).toMatchObject({
    code: 'inconsistent-subscriptions',
    params: { topic: 'pull', lag: 2 },
  });
  expect(await next.pull('%RETRY%pull')).toEqual(['b1', 'b2']);
});

test('an orderly member leaves its queue to the member that selects the next message', async () => {
  await cluster.createTopic('orderly');
  const old = await remotingMember('orderly', heartbeatOf('old', 'orderly', 'a'));
  const next = await remotingMember('orderly', heartbeatOf('new', 'orderly', 'a || b'));
  const mqSet = [{ topic: 'orderly', brokerName: 'broker-a', queueId: 0 }];
  await old.client.ok('LOCK_BATCH_MQ', {}, { consumerGroup: 'orderly', clientId: 'old', mqSet });
  await send(cluster.node(), 'orderly', 'a1', 'b1', 'a2');
  expect([await old.pull(), await old.pull()]).toEqual([['a1'], []]);
  expect(await old.members()).toEqual({ consumerIdList: ['new'] });
  expect(await next.pull()).toEqual(['b1', 'a2']);
});

test('a queue of an added topic starts where the first member subscribed to it', async () => {
  await cluster.createTopic('added');
  await send(cluster.node(), 'added', 'a1');
  await cluster.admin.topics.purge('added');
  await remotingMember('added', pushHeartbeat('old', 'added', '*', 'other'));
  const next = await remotingMember('added', pushHeartbeat('new', 'added', '*'));
  await send(cluster.node(), 'added', 'a2');
  expect(await next.pull()).toEqual(['a2']);
});

test('a POP member leaves a new tag to a gRPC member', async () => {
  await cluster.createTopic('pop');
  const next = await grpcMember('pop', 'b', await cluster.leader());
  const { client } = await remotingMember('pop', heartbeatOf('old', 'pop', 'a'));
  await send(cluster.node(), 'pop', 'b1', 'a1');
  const fields = { ...pullFields('pop'), invisibleTime: 60_000, pollTime: 0, exp: 'a' };
  expect(bodiesOf(await client.call('POP_MESSAGE', fields))).toEqual(['a1']);
  expect(await consume(next, 1)).toEqual(['b1']);
});

test('a filter counts when a follower has responded to the Settings, before the first poll', async () => {
  await cluster.createTopic('settings');
  const old = await grpcMember('settings', 'a', await cluster.leader());
  const subscriptions = [{ topic: { name: 'settings' }, expression: { type: 1, expression: 'b' } }];
  const settings = { clientType: 3, subscription: { group: { name: 'settings' }, subscriptions } };
  const follower = await cluster.follower();
  await cluster.grpc(follower).open('Telemetry', { settings }).first;
  await send(cluster.node(), 'settings', 'b1', 'a1');
  expect(await consume(old, 1)).toEqual(['a1']);
  const options = { group: 'settings', awaitMs: 50, subscriptions: { settings: 'b' } };
  expect(await consume(await cluster.simpleConsumer(options), 1)).toEqual(['b1']);
});

test('a new tag reaches its gRPC member across a failover', async () => {
  await cluster.createTopic('failover');
  const old = await grpcMember('failover', 'a', await cluster.follower());
  const next = await grpcMember('failover', 'a || b', await cluster.leader());
  await (await cluster.converged()).restart();
  await send(await cluster.leader(), 'failover', 'b1', 'a1');
  expect(await consume(old, 1)).toEqual(['a1']);
  expect(await consume(next, 1)).toEqual(['b1']);
});

test('a new tag reaches its member from two broker groups', async () => {
  const two = await startCluster({ groups: 2 });
  await two.createTopic('two');
  const [first, second] = two.brokers();
  const old = await grpcMember('two', 'a', first!, two);
  const next = await grpcMember('two', 'a || b', second!, two);
  await send(first!, 'two', 'b1', 'a1');
  await send(second!, 'two', 'b2', 'a2');
  expect(await consume(old, 2)).toEqual(['a1', 'a2']);
  expect(await consume(next, 2)).toEqual(['b1', 'b2']);
});

test('a Java member that pulls before its heartbeat is served only with the filter of its group', async () => {
  const name = 'unannounced';
  await cluster.createTopic(name);
  await (await remotingMember(name, pushHeartbeat('old', name, 'a || b'))).pull();
  await send(await cluster.leader(), name, 'a1', 'b1');
  const pull = async (subString: string): Promise<Frame> => {
    const client = cluster.remoting(await cluster.follower());
    const set = JSON.stringify([{ topic: name, subString, subVersion: 1 }]);
    const body = Buffer.from(`{"mqTable":{{"queueId":0}:{}},"subscriptionSet":${set}}`);
    client.respond = () => ({ code: responseCode.SUCCESS, body });
    return client.call('PULL_MESSAGE', { ...pullFields(name), sysFlag: 0 });
  };
  expect(bodiesOf(await pull('a || b'))).toEqual(['a1', 'b1']);
  const unknown = cluster.remoting(await cluster.follower());
  unknown.respond = () => ({ code: responseCode.SYSTEM_ERROR });
  const response = await unknown.call('PULL_MESSAGE', { ...pullFields(name), sysFlag: 0 });
  expect(response.remark).toContain('retry after the next heartbeat');
  // This client would discard a1, and commit past it.
  expect((await pull('b')).remark).toContain('retry after the next heartbeat');
});
