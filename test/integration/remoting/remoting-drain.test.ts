/* A planned stop of the replica that remoting clients use. */
import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { createCluster, type Settings } from '../../harness/index.js';
import { pullFields } from '../../harness/remoting-client.js';

/** Replica 0 leads and has a client. No drain ends by its timeout. */
async function start(more: Settings = {}, isInProcess = true) {
  const settings = { maxDrainMs: '10m', electionTimeoutMs: '10s', ...more };
  const cluster = await createCluster({ replicas: 3, nameserver: true, settings });
  const node = cluster.node(0);
  node.isInProcess = isInProcess;
  await cluster.start();
  await cluster.createTopic('orders');
  await waitFor(async () => {
    await cluster.admin.brokerGroups.transferLeadership(node.group, { to: 0 }).catch(() => null);
    return (await cluster.leader()) === node;
  }, 'replica 0 leads');
  const client = cluster.remoting(node);
  await client.send('orders', 'before');
  const routes = cluster.remoting(cluster.nameserver);
  const isRouted = async (): Promise<boolean> =>
    (await routes.ok('GET_ROUTEINFO_BY_TOPIC', { topic: 'orders' })).body.includes(node.remoting);
  const leftRoutes = () => waitFor(async () => !(await isRouted()), 'replica 0 leaves the routes');
  return { cluster, node, client, isRouted, leftRoutes };
}

test('after SIGTERM, a leader leaves the routes and forwards until its client is gone', async () => {
  const { cluster, node, client, leftRoutes } = await start({}, false);
  node.signal('SIGTERM');
  await leftRoutes();
  expect((await cluster.leader()).id).not.toBe(0);
  await client.send('orders', 'during');
  expect(await client.pull('orders')).toHaveLength(2);
  expect((await node.get('/readyz')).body).toContain('draining');
  expect(await node.metric('raftmq_drain_connections')).toBe(1);
  client.close();
  expect(await node.exited()).toBe(0);
  expect(node.output).toContain('waiting for remoting clients');
});

test('a broker without a successor stores the commit of a pull before it stops', async () => {
  const cluster = await createCluster({ replicas: 1 });
  await cluster.start();
  await cluster.createTopic('orders');
  const client = cluster.remoting();
  for (const body of ['first', 'second']) await client.send('orders', body);
  await client.pull('orders');
  await client.ok('UPDATE_CONSUMER_OFFSET', { ...pullFields('orders'), commitOffset: 0 });
  await client.pull('orders', { sysFlag: 7, queueOffset: 1, commitOffset: 1 });
  await cluster.node(0).restart();
  const { fields } = await cluster.remoting().ok('QUERY_CONSUMER_OFFSET', pullFields('orders'));
  expect(fields['offset']).toBe('1');
});

test('a broker group that stops as a whole does not wait', async () => {
  const { cluster } = await start();
  for (const node of cluster.brokers()) await cluster.remoting(node).send('orders', 'used');
  const waits: string[] = [];
  await Promise.all(
    cluster.brokers().map(({ broker }) => broker.waitUntilMayStop((text) => waits.push(text))),
  );
  expect(waits).toEqual([]);
});

test('replicas behind one address do not wait', async () => {
  const { node } = await start({ routeAddress: 'remoting://{group}.mq.example.com:10911' });
  await node.broker.waitUntilMayStop();
  expect(node.broker.isRegistered).toBe(true);
});

test('a replica returns to the routes if the quorum needs it after its drain', async () => {
  const { cluster, node, client, isRouted, leftRoutes } = await start({ maxStopWaitMs: '1h' });
  let mayStop = false;
  const waiting = node.broker.waitUntilMayStop().then(() => (mayStop = true));
  await leftRoutes();
  const follower = cluster.node(3 - (await cluster.leader()).id);
  await follower.stop();
  await waitFor(isRouted, 'replica 0 returns');
  await follower.start();
  await leftRoutes();
  expect(mayStop).toBe(false);
  client.close();
  await waiting;
});
