import { expect, test } from '@jest/globals';
import { startCluster, type ClusterNode } from '../../harness/index.js';

test('brokers that advertise a name, and no address, store messages', async () => {
  const cluster = await startCluster({
    replicas: 3,
    settings: { advertisedHost: 'localhost', autoCreateTopic: true },
  });
  const producer = await cluster.producer();
  expect(await producer.send({ topic: 'named', body: 'one' })).toMatchObject({ queueOffset: 0 });
});

test('a route of host names omits a stopped replica, with which the Java SDK would not start', async () => {
  const cluster = await startCluster({ replicas: 3, settings: { advertisedHost: 'localhost' } });
  await cluster.createTopic('named');
  const stopped = await cluster.follower();
  const portsAt = async (node: ClusterNode): Promise<number> => {
    const call = cluster.grpc(node).open('QueryRoute', { topic: { name: 'named' } });
    await call.first;
    return new Set(JSON.stringify(call.responses).match(/"port":\d+/g)).size;
  };
  for (const node of cluster.brokers())
    await cluster.eventually('it lists all', async () => (await portsAt(node)) === 3);
  await stopped.stop();
  for (const node of cluster.brokers().filter((one) => one !== stopped))
    await cluster.eventually('it lists two', async () => (await portsAt(node)) === 2);
});
