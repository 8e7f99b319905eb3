/* Disk retention waits for consumers that only another broker knows. */

import { randomBytes } from 'node:crypto';
import { expect, test } from '@jest/globals';
import { type Cluster } from '../../harness/index.js';
import { heartbeatOf, pullFields, sendFields } from '../../harness/remoting-client.js';
import { MIB, startWithDisks } from './full-disk-fixture.js';

const QUEUE = { topic: 'orders', queueId: 0 };

/** Writes 8 MiB to the first broker group, and commits them for one consumer group. */
async function writeConsumed(cluster: Cluster): Promise<void> {
  const client = cluster.remoting(await cluster.leader());
  for (let n = 0; n < 8; n++)
    await client.ok('SEND_MESSAGE_V2', sendFields('orders'), randomBytes(MIB));
  await client.ok('UPDATE_CONSUMER_OFFSET', { ...QUEUE, consumerGroup: 'fast', commitOffset: 8 });
  await cluster.converged();
}

const SHORT_DISK = { totalBytes: 64 * MIB, otherBytes: 44 * MIB };

test('a follower with a full disk keeps the backlog of a running broadcasting consumer', async () => {
  const { cluster, filler } = await startWithDisks(64 * MIB, { replicas: 3 });
  await writeConsumed(cluster);
  const member = cluster.remoting(await cluster.leader());
  const heartbeat = JSON.stringify(heartbeatOf('a', 'orders')).replace(
    'CLUSTERING',
    'BROADCASTING',
  );
  await member.ok('HEART_BEAT', {}, Buffer.from(heartbeat));
  const pull = (queueOffset: number) =>
    member.ok('PULL_MESSAGE', { ...pullFields('orders'), sysFlag: 0, maxMsgNums: 1, queueOffset });
  await pull(0);
  const follower = await cluster.follower();
  follower.disk = SHORT_DISK;
  expect((await filler.finding('disk-held')).parameters['groups']).toBe('orders');
  expect(await filler.minOffset()).toBeLessThanOrEqual(1);
  await pull(7);
  await cluster.eventually('messages are trimmed', async () => (await filler.minOffset()) > 1);
});

test('a consumer group that has read only at another broker group holds the messages until it is deleted', async () => {
  const { cluster, broker, filler } = await startWithDisks(64 * MIB, { groups: 2 });
  await writeConsumed(cluster);
  await cluster.admin.consumerGroups.createOrUpdate({ name: 'far', fifo: false, maxAttempts: 1 });
  await cluster
    .remoting(await cluster.leader('broker-b'))
    .ok('UPDATE_CONSUMER_OFFSET', { ...QUEUE, consumerGroup: 'far', commitOffset: 0 });
  broker.disk = SHORT_DISK;
  expect((await filler.finding('disk-held')).parameters['groups']).toBe('far');
  expect(await filler.minOffset()).toBe(0);
  await cluster.admin.consumerGroups.delete('far');
  await cluster.eventually('messages are trimmed', async () => (await filler.minOffset()) > 1);
});

test('a broker group that is down holds the messages until it is forgotten, and is named', async () => {
  const { cluster, clock, broker, filler } = await startWithDisks(64 * MIB, { groups: 2 });
  await writeConsumed(cluster);
  await cluster.node(0, 'broker-b').stop();
  broker.disk = { totalBytes: 64 * MIB, otherBytes: 51 * MIB };
  await filler.finding('disk-full');
  const client = cluster.remoting(broker);
  await client.ok('DELETE_EXPIRED_COMMITLOG', {});
  const minOffset = async () => Number((await client.ok('GET_MIN_OFFSET', QUEUE)).fields['offset']);
  expect(await minOffset()).toBe(0);
  const { what, remedy } = await filler.finding('readers-unknown');
  expect(what).toContain('leader of broker-b');
  expect(remedy).toContain('cluster forget');
  await cluster.eventually('sends are refused', async () => {
    const { remark } = await client.call('SEND_MESSAGE_V2', sendFields('orders'), Buffer.alloc(1));
    return remark.includes('a disk of the broker group is full');
  });
  await cluster.admin.brokerGroups.forget('broker-b');
  clock.aheadMs += 5_000;
  await cluster.eventually('messages are trimmed', async () => (await minOffset()) > 1);
});
