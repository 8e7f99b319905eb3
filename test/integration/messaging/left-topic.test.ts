/* A consumer group that has stopped reading one of its topics, and one-way sends during an outage. */
import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { requestCode } from '@raftmq/protocol';
import { encodeFrame, frameFlag } from '@raftmq/rpc';
import { startCluster } from '../../harness/index.js';
import { pullFields, sendFields } from '../../harness/remoting-client.js';

test('a topic that a group has left is not in its lag, and its offsets can be deleted', async () => {
  const cluster = await startCluster({ groups: 2 });
  await cluster.eventually(
    'both have joined',
    async () => (await cluster.admin.cluster.diagnose()).verdict === 'well',
  );
  for (const topic of ['legacy', 'orders']) await cluster.createTopic(topic);
  const subscribe = async (clientID: string, topic: string) => {
    const client = cluster.remoting();
    const subscriptionDataSet = [{ topic, subString: '*', expressionType: 'TAG', subVersion: 1 }];
    const consumer = {
      groupName: 'billing',
      consumeType: 'CONSUME_PASSIVELY',
      messageModel: 'CLUSTERING',
      subscriptionDataSet,
    };
    await client.ok('HEART_BEAT', {}, { clientID, consumerDataSet: [consumer] });
    return client;
  };
  const queue = { consumerGroup: 'billing', topic: 'legacy' };
  const old = await subscribe('old', 'legacy');
  await old.send('legacy', 'read');
  await old.pull('legacy', queue);
  await old.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields('legacy'), ...queue, commitOffset: 1 });
  await old.send('legacy', 'unread');
  const lagLines = async (): Promise<string[]> =>
    (await cluster.node().get('/metrics')).body.match(/^\w+_consumer_lag_messages.*legacy.*/gm) ??
    [];
  const { consumerGroups, brokerGroups } = cluster.admin;
  await cluster.eventually('the lag is reported', async () => (await lagLines()).length > 0);
  await expect(consumerGroups.deleteOffsets(queue)).rejects.toThrow('may still read topic legacy');

  await old.ok('UNREGISTER_CLIENT', { clientID: 'old', consumerGroup: 'billing' });
  await subscribe('new', 'orders');
  await cluster.eventually('the lag is gone', async () => (await lagLines()).length === 0);
  const awaited = async (): Promise<string> =>
    JSON.stringify(
      (await brokerGroups.decommission('broker-a', { abandon: ['backlog'], dryRun: true })).remains,
    );
  expect(await awaited()).toContain('billing');
  expect(await consumerGroups.deleteOffsets(queue)).toMatchObject([{ lag: 1 }]);
  expect(await awaited()).not.toContain('billing');
});

test('one-way sends wait for a leader for longer than other sends', async () => {
  const cluster = await startCluster({ replicas: 3, settings: { forwardHoldMs: 200 } });
  await cluster.createTopic('orders');
  const survivor = await cluster.follower();
  const others = cluster.brokers().filter((node) => node !== survivor);
  const client = cluster.remoting(survivor);
  await client.send('orders', 'first');
  await Promise.all(others.map((node) => node.stop()));
  const pairs = Object.entries(sendFields('orders')).map(
    ([name, value]) => [name, String(value)] as const,
  );
  const request = {
    code: requestCode.SEND_MESSAGE_V2,
    fields: Object.fromEntries(pairs),
    body: Buffer.from('x'),
  };
  for (let opaque = 1_000; opaque < 1_100; opaque++)
    client.socket.write(encodeFrame(request, { opaque, flag: frameFlag.ONE_WAY, compact: false }));
  await pause(1_000);
  await Promise.all(others.map((node) => node.start()));
  await cluster.eventually(
    'all are stored',
    async () => (await cluster.admin.topics.inspect('orders')).queues[0]!.maxOffset === 101,
  );
});
