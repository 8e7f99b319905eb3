/* A one-way send has no response, so the broker must wait and try again where a client would. */

import { once } from 'node:events';
import { expect, test } from '@jest/globals';
import { roleEntries, type ClientCredentials } from '@raftmq/client';
import { fifoBrokerGroup, propertyName, requestCode } from '@raftmq/protocol';
import { encodeFrame, frameFlag, signedRequest } from '@raftmq/rpc';
import { shiftedClock } from '../../harness/clocks.js';
import { credentialsOf, startCluster, type Cluster } from '../../harness/index.js';
import { sendFields, type Fields, type TestRemotingClient } from '../../harness/remoting-client.js';

const TOPIC = 'logs';
const COUNT = 300;

interface Burst {
  readonly topic?: string;
  readonly count?: number;
  readonly properties?: Fields;
  readonly credentials?: ClientCredentials;
}

/** Writes all sends at once. */
function sendOneWay(client: TestRemotingClient, burst: Burst = {}): void {
  const { topic = TOPIC, count = COUNT, properties, credentials } = burst;
  const header = Object.entries(sendFields(topic, properties));
  const fields = Object.fromEntries(header.map(([name, value]) => [name, String(value)]));
  const frames = Array.from({ length: count }, (_, n) => {
    const request = { code: requestCode.SEND_MESSAGE_V2, fields, body: Buffer.from(`line ${n}`) };
    const envelope = { opaque: 1_000 + n, flag: frameFlag.ONE_WAY, compact: true };
    return encodeFrame(credentials ? signedRequest(request, credentials) : request, envelope);
  });
  client.socket.write(Buffer.concat(frames));
}

async function storedCount(client: TestRemotingClient, topic = TOPIC): Promise<number> {
  return Number((await client.ok('GET_MAX_OFFSET', { topic, queueId: 0 })).fields['offset']);
}

async function expectStored(cluster: Cluster, client: TestRemotingClient, count = COUNT) {
  await cluster.eventually('all are stored', async () => {
    expect(await storedCount(client)).toBe(count);
    return true;
  });
  expect(await cluster.metricSum(/^raftmq_one_way_dropped_total/)).toBe(0);
}

test.each([
  ['its limit', 'admin', /^raftmq_forward_refused_total/],
  ['the share of a user', 'app', /^raftmq_share_refused_total\{table="forwarded_requests"/],
])('a follower that reaches %s of forwarded requests drops none', async (_, user, refusals) => {
  const users = [{ name: 'app', acl: roleEntries('producer', { topics: [TOPIC] }) }];
  const settings = { maxInflightForwards: 16 };
  const cluster = await startCluster({ replicas: 3, secure: true, users, settings });
  await cluster.createTopic(TOPIC);
  const leader = await cluster.converged();
  sendOneWay(cluster.remoting(await cluster.follower()), { credentials: credentialsOf(user) });
  await expectStored(cluster, cluster.remoting(leader));
  expect(await cluster.metricSum(refusals)).toBeGreaterThan(0);
});

test('they wait for a leader of the own broker group beyond any deadline', async () => {
  const clock = shiftedClock();
  const cluster = await startCluster({ pair: 'ASYNC_MASTER', inject: { clock } });
  await cluster.createTopic(TOPIC);
  const master = await cluster.converged();
  const slave = cluster.node(1);
  await master.stop();
  sendOneWay(cluster.remoting(slave));
  const hasAny = async (metric: string): Promise<boolean> => (await slave.metric(metric)) > 0;
  await cluster.eventually('they are held', () => hasAny('raftmq_forward_in_flight'));
  clock.aheadMs += 30_000;
  await cluster.eventually('they have failed', () => hasAny('raftmq_one_way_waiting_sends'));
  await (await master.start()).ready();
  await expectStored(cluster, cluster.remoting(master));
});

test('a quota slows them down, also if only the leader sees that it is used up', async () => {
  const cluster = await startCluster({ replicas: 3 });
  await cluster.createTopic(TOPIC);
  await cluster.run('quota', 'set', 'topic', TOPIC, '--send-messages', '100');
  const leader = await cluster.converged();
  for (const node of cluster.brokers()) sendOneWay(cluster.remoting(node), { count: COUNT / 3 });
  await expectStored(cluster, cluster.remoting(leader));
  expect(await cluster.metricSum(/^raftmq_quota_refused_total/, [leader])).toBeGreaterThan(0);
});

test('the quota of one topic does not delay another topic on the same connection', async () => {
  const cluster = await startCluster();
  for (const topic of [TOPIC, 'orders']) await cluster.createTopic(topic);
  await cluster.run('quota', 'set', 'topic', TOPIC, '--send-messages', '1');
  const client = cluster.remoting();
  sendOneWay(client);
  const waiting = (): Promise<number> => cluster.metricSum(/^raftmq_one_way_waiting_sends/);
  await cluster.eventually('they wait', async () => (await waiting()) > 0);
  await client.send('orders', 'an order');
  sendOneWay(client, { topic: 'orders' });
  await cluster.eventually('the orders are stored', async () => {
    return (await storedCount(client, 'orders')) === 1 + COUNT;
  });
  expect(await waiting()).toBeGreaterThan(0);
  await cluster.run('quota', 'delete', 'topic', TOPIC);
  await expectStored(cluster, client);
});

test.each(['leader', 'follower'] as const)(
  'those that wait at a %s are stored after their client has left',
  async (role) => {
    const cluster = await startCluster({ replicas: 3 });
    await cluster.createTopic(TOPIC);
    await cluster.run('quota', 'set', 'topic', TOPIC, '--send-messages', '1');
    const leader = await cluster.converged();
    const client = cluster.remoting(await cluster[role]());
    sendOneWay(client);
    const waiting = (): Promise<number> => cluster.metricSum(/^raftmq_one_way_waiting_sends/);
    await cluster.eventually('they wait', async () => (await waiting()) > COUNT / 2);
    await once(client.socket.end(), 'close');
    await cluster.run('quota', 'delete', 'topic', TOPIC);
    await expectStored(cluster, cluster.remoting(leader));
  },
);

test('a limit that can last for days does not pause the connection', async () => {
  const cluster = await startCluster({ settings: { maxTimers: 1 } });
  await cluster.createTopic(TOPIC);
  await cluster.createTopic('later', 'DELAY');
  const client = cluster.remoting();
  const properties = { [propertyName.TIMER_DELAY_SEC]: 3_600 };
  await client.send('later', 'first', properties);
  sendOneWay(client, { topic: 'later', count: 3, properties });
  await cluster.eventually('they are dropped', async () => {
    return (await cluster.metricSum(/^raftmq_one_way_dropped_total/)) === 3;
  });
  await client.send(TOPIC, 'next');
});

test('they wait for another broker group, while their connection is served', async () => {
  const clock = shiftedClock();
  const cluster = await startCluster({ groups: 2, inject: { clock } });
  await cluster.createTopic(TOPIC, 'LITE');
  await cluster.createTopic('orders');
  const name = [...'abcdefgh'].find((one) => fifoBrokerGroup(one, cluster.groups) === 'broker-b')!;
  const properties = { [propertyName.LITE_TOPIC]: name };
  const client = cluster.remoting();
  await client.send(TOPIC, 'first', properties);
  const other = cluster.node(0, 'broker-b');
  await other.stop();
  sendOneWay(client, { properties });
  await client.send('orders', 'before the deadline');
  clock.aheadMs += 30_000;
  await cluster.eventually('every attempt has ended', async () => {
    const failed = /^raftmq_(one_way_waiting_sends|one_way_dropped_total)/;
    return (await cluster.metricSum(failed, [cluster.node()])) === COUNT;
  });
  await client.send('orders', 'after the deadline');
  await (await other.start()).ready();
  await expectStored(cluster, cluster.remoting(other), 1 + COUNT);
});
