/*
 * The start of a Java consumer: its position in a queue without an offset, and its first pulls. In
 * each test, the topic and the consumer group have one name.
 */

import { beforeAll, expect, test } from '@jest/globals';
import { messagesIn, requestCode, responseCode, SUCCESS } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { heartbeatOf, pullFields, type TestRemotingClient } from '../../harness/remoting-client.js';

const FROM_TIMESTAMP = 'CONSUME_FROM_TIMESTAMP';
const FROM_LAST = 'CONSUME_FROM_LAST_OFFSET';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster();
});

/** Like fastjson's output, this is not valid JSON: the keys of `mqTable` are objects. */
function respondWith(client: TestRemotingClient, runningInfo: object): void {
  const queues = '{"mqTable":{{"brokerName":"broker-a","queueId":0,"topic":"t"}:{}},';
  const body = Buffer.from(queues + JSON.stringify(runningInfo).slice(1));
  client.respond = () => ({ ...SUCCESS, body });
}

/** @param heartbeat null if it has not arrived yet */
async function consumer(
  name: string,
  consumeFromWhere: string,
  heartbeat: object | null = {},
  client = cluster.remoting(),
) {
  respondWith(client, { properties: { consumeFromWhere } });
  const own = { groupName: name, consumeType: 'CONSUME_PASSIVELY', consumeFromWhere, ...heartbeat };
  if (heartbeat !== null)
    await client.ok('HEART_BEAT', {}, { clientID: name, consumerDataSet: [own] });
  return async (queueId = 0): Promise<number | 'client chooses'> => {
    const response = await client.call('QUERY_CONSUMER_OFFSET', { ...pullFields(name), queueId });
    if (response.code === responseCode.QUERY_NOT_FOUND) return 'client chooses';
    return Number(response.fields['offset']);
  };
}

async function createWithMessage(name: string): Promise<void> {
  await cluster.createTopic(name);
  await cluster.remoting().send(name, 'earlier');
}

test.each([
  ['push', FROM_TIMESTAMP, {}, 'client chooses'],
  ['default', FROM_LAST, {}, 0],
])('a new group of a %s consumer with %s', async (name, from, heartbeat, expected) => {
  await createWithMessage(name);
  const start = await consumer(name, from, heartbeat);
  expect([await start(), await start()]).toEqual([expected, expected]);
});

test('a consumer that starts at a time reads its retry topic from the first message', async () => {
  const client = cluster.remoting();
  await consumer('late', FROM_TIMESTAMP, {}, client);
  const queue = { ...pullFields('late'), topic: '%RETRY%late' };
  expect((await client.ok('QUERY_CONSUMER_OFFSET', queue)).fields['offset']).toBe('0');
});

test('a query that overtakes the first heartbeat waits for it', async () => {
  await createWithMessage('unannounced');
  const client = cluster.remoting();
  const start = (await consumer('unannounced', FROM_TIMESTAMP, null, client))();
  await consumer('unannounced', FROM_TIMESTAMP, {}, client);
  expect(await start).toBe('client chooses');
});

// From 5.1.1, it would respond with another offset query, and so on until all its threads wait.
test.each([
  ['subscribed', { consumeType: 'CONSUME_ACTIVELY' }],
  ['assigned', null],
])('a lite pull consumer with %s queues is not asked for its position', async (name, heartbeat) => {
  await createWithMessage(name);
  const client = cluster.remoting();
  const start = await consumer(name, FROM_LAST, heartbeat, client);
  expect(await start()).toBe(0);
  expect(client.asked.map(({ code }) => code)).not.toContain(requestCode.GET_CONSUMER_RUNNING_INFO);
});

test('a group that started at a time reads all of a queue that is added later', async () => {
  await createWithMessage('grown');
  await (
    await consumer('grown', FROM_TIMESTAMP)
  )();
  const topic = { name: 'grown', type: 'NORMAL', queues: 2, permission: 6 } as const;
  await cluster.admin.topics.createOrUpdate(topic);
  await cluster.remoting().send('grown', 'later', {}, { e: 1 });
  // After a restart, the time of the client may be later than that message.
  const start = await consumer('grown', FROM_TIMESTAMP);
  expect([await start(0), await start(1)]).toEqual(['client chooses', 0]);
});

test('a group that started at a time reads all of a broker group that is added later', async () => {
  const two = await startCluster({ groups: 2 });
  const [first, second] = two.brokers().map((node) => two.remoting(node));
  const topic = { name: 'spread', type: 'NORMAL', queues: 1, permission: 6 } as const;
  await two.admin.topics.create(topic, { brokerGroup: 'broker-a' });
  await first!.send('spread', 'earlier');
  const atFirst = await consumer('spread', FROM_TIMESTAMP, {}, first);
  expect(await atFirst()).toBe('client chooses');
  await two.admin.topics.createOrUpdate(topic);
  await second!.send('spread', 'later');
  const atSecond = await consumer('spread', FROM_TIMESTAMP, {}, second);
  expect(await atSecond()).toBe(0);
});

test('a push consumer with the default position skips nothing since its group started', async () => {
  await createWithMessage('trimmed');
  await cluster.admin.topics.purge('trimmed');
  const start = await consumer('trimmed', FROM_LAST);
  await start();
  await cluster.remoting().send('trimmed', 'later');
  expect(await start()).toBe(1);
});

test('an SQL consumer is served although it has not announced its new subscription version', async () => {
  const subString = "region = '{eu}:'";
  await cluster.createTopic('sql');
  const client = cluster.remoting();
  await client.ok('HEART_BEAT', {}, heartbeatOf('sql', 'sql', subString, 'SQL92'));
  // A second filter: only a member whose own filter is certain is served now.
  await cluster.remoting().ok('HEART_BEAT', {}, heartbeatOf('old', 'sql', 'a'));
  for (const region of ['us', '{eu}:']) await client.send('sql', region, { region });
  const subscription = { topic: 'sql', subString, expressionType: 'SQL92', subVersion: 2 };
  respondWith(client, { subscriptionSet: [subscription] });
  const fields = { ...pullFields('sql'), sysFlag: 0, expressionType: 'SQL92', subVersion: 2 };
  const response = await client.ok('PULL_MESSAGE', fields);
  expect(messagesIn(response).map(({ body }) => body.toString())).toEqual(['{eu}:']);
});
