import { expect, test } from '@jest/globals';
import { waitFor } from '@raftmq/base/testing';
import { DevCluster } from '@raftmq/simulator';
import { TestRemotingClient } from './remoting-client.js';

test('without access control and with logLevel=silent, changes still reach the log', async () => {
  const cluster = await DevCluster.start({ replicas: 1 });
  const nameserver = new TestRemotingClient(cluster.ready().namesrv[0]!);
  try {
    await cluster.admin('config', 'set', 'logLevel', 'silent');
    await cluster.admin('topic', 'create', 'orders');
    await cluster.admin('topic', 'delete', 'orders');
    await nameserver.call('WIPE_WRITE_PERM_OF_BROKER', { brokerName: 'broker-a' });
    for (const event of [
      /administrative change .*address=127.0.0.1:\d+ api=admin action=DeleteTopic resource=Topic:orders result=success/,
      /address=127.0.0.1:\d+ api=remoting action=WIPE_WRITE_PERM_OF_BROKER/,
    ])
      await waitFor(() => event.test(cluster.output()), `the log has ${event.source}`);
  } finally {
    nameserver.socket.destroy();
    await cluster.stop();
  }
});
