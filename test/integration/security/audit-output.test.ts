import { expect, test } from '@jest/globals';
import { startCluster } from '../../harness/index.js';

test('without access control and with logLevel=silent, changes still reach the log', async () => {
  const cluster = await startCluster({ nameserver: true, processes: true });
  const nameserver = cluster.remoting(cluster.nameserver);
  // An event is written before the response is sent.
  await cluster.run('config', 'set', 'logLevel', 'silent');
  await cluster.run('topic', 'create', 'orders');
  await cluster.run('topic', 'delete', 'orders', '--yes');
  expect(cluster.node().output).toMatch(
    /administrative change .*127.0.0.1:\d+.*DeleteTopic.*Topic:orders.*success/,
  );
  await nameserver.ok('WIPE_WRITE_PERM_OF_BROKER', { brokerName: 'broker-a' });
  expect(cluster.nameserver.output).toMatch(
    /administrative change .*127.0.0.1:\d+.*WIPE_WRITE_PERM_OF_BROKER.*broker-a.*success/,
  );
});
