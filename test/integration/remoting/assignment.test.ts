import { expect, test } from '@jest/globals';
import { startCluster, type ClusterNode } from '../../harness/index.js';

test('every broker assigns a new broker group, once one of them has', async () => {
  const settings = { defaultMessageRequestMode: 'POP', routeCacheMs: '60s' };
  const cluster = await startCluster({ nameserver: true, settings });
  await cluster.createTopic('orders');
  const assignedBy = async (node: ClusterNode): Promise<string[]> => {
    const query = { topic: 'orders', consumerGroup: 'billing', clientId: 'a' };
    const { body } = await cluster.remoting(node).ok('QUERY_ASSIGNMENT', {}, query);
    return body.toString().match(/broker-\w/g) ?? [];
  };
  expect(await assignedBy(cluster.node())).toEqual(['broker-a']);
  await cluster.addGroup('broker-b');
  await cluster.eventually('the NameServer has the topic at both', async () => {
    const names = cluster.remoting(cluster.nameserver);
    return (await names.ok('GET_ROUTEINFO_BY_TOPIC', { topic: 'orders' })).body.includes(
      'broker-b',
    );
  });
  for (const node of cluster.brokers())
    expect(await assignedBy(node)).toEqual(['broker-a', 'broker-b']);
});
