/*
 * Members that are killed while they are connected to a follower. Each test waits for the real time
 * to reconnect, so they run together. In each test, the topic and the consumer group have one name.
 */

import { beforeAll, expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { requestCode } from '@raftmq/protocol';
import { startCluster, type Cluster } from '../../harness/index.js';
import { heartbeatOf } from '../../harness/remoting-client.js';

/** Shorter than `clientExpiryMs` below, so only a departure can end the wait. */
const WAIT_MS = 100_000;

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3, settings: { clientExpiryMs: 600_000 } });
});

async function killedWithMoreTags(name: string): Promise<void> {
  await cluster.createTopic(name, 'FIFO');
  await cluster.cli(`group create ${name} --fifo`);
  const filter = { type: 1, expression: 'paid || viewed' };
  const subscriptions = [{ topic: { name }, expression: filter }];
  const settings = { clientType: 3, subscription: { group: { name }, subscriptions } };
  const killed = cluster.grpc(await cluster.follower()).open('Telemetry', { settings });
  await killed.first;
  killed.cancel();
  const options = { group: name, awaitMs: 200, subscriptions: { [name]: 'paid' } };
  const consumer = await cluster.simpleConsumer(options);
  const sender = cluster.remoting();
  for (const TAGS of ['viewed', 'paid'])
    await sender.send(name, TAGS, { TAGS, __SHARDINGKEY: 'k' });
  const received = async (): Promise<boolean> => (await consumer.receive(8, 60_000)).length > 0;
  await waitFor(received, 'the new member gets its message', WAIT_MS);
  expect((await cluster.admin.consumerGroups.inspect(name)).summary.deadLetters).toBe(0);
}

async function killedWithLock(name: string): Promise<void> {
  await cluster.createTopic(name);
  const mqSet = [{ topic: name, brokerName: 'broker-a', queueId: 0 }];
  const join = async (clientId: string) => {
    const client = cluster.remoting(await cluster.leader());
    await client.ok('HEART_BEAT', {}, heartbeatOf(clientId, name));
    const claim = { consumerGroup: name, clientId, mqSet };
    const locks = async (): Promise<boolean> =>
      (await client.ok('LOCK_BATCH_MQ', {}, claim)).body.includes('queueId');
    return { client, locks };
  };
  const killed = await join('killed');
  const other = await join('other');
  expect(await killed.locks()).toBe(true);
  const notified = (): number =>
    other.client.asked.filter(({ code }) => code === requestCode.NOTIFY_CONSUMER_IDS_CHANGED)
      .length;
  const before = notified();
  killed.client.socket.destroy();
  await waitFor(() => notified() === before + 1, 'the other member is told of the close');
  expect(await other.locks()).toBe(false);
  await waitFor(() => notified() === before + 2, 'it is told of the departure', WAIT_MS);
  expect(await other.locks()).toBe(false);
  await waitFor(other.locks, 'the lock expires', WAIT_MS);
}

test(
  'a killed member loses its filter after the time to reconnect, and its lock later',
  async () => {
    await Promise.all([killedWithMoreTags('tags'), killedWithLock('lock')]);
  },
  2 * WAIT_MS,
);
