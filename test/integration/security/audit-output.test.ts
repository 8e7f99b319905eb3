import { test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { startCluster, type ClusterNode } from '../../harness/index.js';

/** The output is a file, and a response does not wait for it (ADR 0118). */
function untilLogged(node: ClusterNode, line: RegExp): Promise<unknown> {
  return waitFor(() => line.test(node.output), `${node.name} logs ${line.source}`);
}

test('without access control and with logLevel=silent, changes still reach the log', async () => {
  const cluster = await startCluster({ nameserver: true, processes: true });
  const nameserver = cluster.remoting(cluster.nameserver);
  await cluster.run('config', 'set', 'logLevel', 'silent');
  await cluster.run('topic', 'create', 'orders');
  await cluster.run('topic', 'delete', 'orders', '--yes');
  await untilLogged(
    cluster.node(),
    /administrative change .*127.0.0.1:\d+.*DeleteTopic.*Topic:orders.*success/,
  );
  await nameserver.ok('WIPE_WRITE_PERM_OF_BROKER', { brokerName: 'broker-a' });
  await untilLogged(
    cluster.nameserver,
    /administrative change .*127.0.0.1:\d+.*WIPE_WRITE_PERM_OF_BROKER.*broker-a.*success/,
  );
});
