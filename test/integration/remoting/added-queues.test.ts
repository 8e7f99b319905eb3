/* Queues that are added while remoting clients run. The frames are those of the Java client. */

import { setTimeout as pause } from 'node:timers/promises';
import { beforeAll, expect, test } from '@jest/globals';
import { responseCode, WRITABLE } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { pullFields, sendFields, type TestRemotingClient } from '../../harness/remoting-client.js';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ groups: 2 });
});

const connect = (brokerGroup: string): TestRemotingClient =>
  cluster.remoting(cluster.node(0, brokerGroup));

async function heartbeat(client: TestRemotingClient, topic: string, more = {}): Promise<void> {
  const consumer = {
    groupName: topic,
    consumeType: 'CONSUME_PASSIVELY',
    messageModel: 'BROADCASTING',
    subscriptionDataSet: [{ topic, subVersion: 1 }],
    ...more,
  };
  await client.ok('HEART_BEAT', {}, { clientID: 'one', consumerDataSet: [consumer] });
}

/** Stores two messages on `broker-b`. The pauses separate their times from those of heartbeats. */
async function sendTwo(topic: string): Promise<void> {
  await pause(200);
  for (const body of ['a', 'b'])
    await connect('broker-b').ok('SEND_MESSAGE_V2', sendFields(topic), Buffer.from(body));
  await pause(200);
}

async function askForEnd(client: TestRemotingClient, topic: string): Promise<void> {
  const { fields } = await client.ok('GET_MAX_OFFSET', { topic, queueId: 0 });
  expect(fields['offset']).toBe('2');
}

/** @returns the offset of the next pull */
async function pull(client: TestRemotingClient, topic: string, queueOffset: number, more = {}) {
  const request = { ...pullFields(topic), queueOffset, sysFlag: 4, ...more };
  const { code, fields } = await client.call('PULL_MESSAGE', request);
  expect(code).not.toBe(responseCode.PULL_OFFSET_MOVED);
  return Number(fields['nextBeginOffset']);
}

test.each([
  ['its broker group', 'broker-b'],
  ['a broker group that it has not used', 'broker-a'],
])('a running broadcasting consumer gets all messages of a new queue on %s', async (_, first) => {
  const topic = `running-${first}`;
  await cluster.createTopic(topic);
  const old = connect(first);
  await heartbeat(old, topic);
  await sendTwo(topic);
  const client = first === 'broker-b' ? old : connect('broker-b');
  await askForEnd(client, topic);
  // The first pull overtakes the heartbeat.
  const [next] = await Promise.all([pull(client, topic, 2), heartbeat(client, topic)]);
  expect(next).toBe(0);
  // The response may have been lost.
  expect(await pull(client, topic, 2)).toBe(0);
  expect(await pull(client, topic, 0)).toBe(2);
  expect(await pull(client, topic, 2)).toBe(2);
});

test('each broadcasting group of one process gets all messages of a new queue', async () => {
  await cluster.createTopic('shared');
  const client = connect('broker-b');
  const consumerDataSet = ['shared', 'other'].map((groupName) => ({
    groupName,
    consumeType: 'CONSUME_PASSIVELY',
    messageModel: 'BROADCASTING',
    subscriptionDataSet: [{ topic: 'shared', subVersion: 1 }],
  }));
  await client.ok('HEART_BEAT', {}, { clientID: 'one', consumerDataSet });
  await sendTwo('shared');
  await askForEnd(client, 'shared');
  expect(await pull(client, 'shared', 2)).toBe(0);
  await askForEnd(client, 'shared');
  expect(await pull(client, 'shared', 0)).toBe(2);
  expect(await pull(client, 'shared', 2, { consumerGroup: 'other' })).toBe(0);
  expect(await pull(client, 'shared', 2)).toBe(2);
});

test('a running broadcasting consumer keeps its offset when its process asks for the end', async () => {
  await cluster.createTopic('watched');
  const client = connect('broker-b');
  await heartbeat(client, 'watched');
  await sendTwo('watched');
  expect(await pull(client, 'watched', 0)).toBe(2);
  await askForEnd(client, 'watched');
  expect(await pull(client, 'watched', 2)).toBe(2);
});

test('a new broadcasting consumer starts at the end', async () => {
  await cluster.createTopic('new');
  await sendTwo('new');
  const client = connect('broker-b');
  await heartbeat(client, 'new');
  await askForEnd(client, 'new');
  expect(await pull(client, 'new', 2)).toBe(2);
});

test.each([
  ['resumes', {}, false],
  ['seeks', { consumeType: 'CONSUME_ACTIVELY' }, true],
])('a broadcasting consumer that %s keeps its offset', async (topic, more, asks) => {
  await cluster.createTopic(topic);
  const client = connect('broker-b');
  await heartbeat(client, topic, more);
  await sendTwo(topic);
  if (asks) await askForEnd(client, topic);
  expect(await pull(client, topic, 2)).toBe(2);
});

test('a running producer gets new queues only for reading at first, and a tool sees them', async () => {
  const topic = { name: 'grows', type: 'NORMAL', permission: 6 } as const;
  const queuesFor = async (client: TestRemotingClient): Promise<string> => {
    const route = await client.json('GET_ROUTEINFO_BY_TOPIC', { topic: topic.name });
    return (route as { queueDatas: Record<string, number>[] }).queueDatas
      .map((one) => `${one['readQueueNums']}/${one['perm']! & WRITABLE && one['writeQueueNums']}`)
      .join(' ');
  };
  const shows = (queues: string) => async () =>
    (await queuesFor(cluster.remoting(cluster.nameserver))) === queues;
  await cluster.admin.topics.create({ ...topic, queues: 1 });
  await cluster.eventually('a tool sees the topic', shows('1/1 1/1'));
  const producer = cluster.remoting(cluster.nameserver);
  expect(await queuesFor(producer)).toBe('1/1 1/1');
  await cluster.admin.topics.createOrUpdate({ ...topic, queues: 2 });
  await cluster.eventually('a tool sees the new queues', shows('2/2 2/2'));
  expect(await queuesFor(producer)).toBe('2/1 2/1');
});

test('a broadcasting consumer gets all messages of a new queue if its old broker is down', async () => {
  await cluster.createTopic('unknown');
  await heartbeat(connect('broker-a'), 'unknown');
  await sendTwo('unknown');
  await cluster.node(0, 'broker-a').stop();
  const client = connect('broker-b');
  await heartbeat(client, 'unknown');
  await askForEnd(client, 'unknown');
  expect(await pull(client, 'unknown', 2)).toBe(0);
});
