import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DevCluster } from '@raftmq/simulator';
import { TestRemotingClient } from '../../harness/remoting-client.js';

test('without access control and with logLevel=silent, changes still reach the log', async () => {
  const cluster = await DevCluster.start({ replicas: 1 });
  const nameserver = new TestRemotingClient(cluster.ready().namesrv[0]!);
  // An event is written before the response is sent.
  const logOf = (node: string): string =>
    readFileSync(join(cluster.brokers()[0]!.dataDir, '..', 'logs', `${node}.log`), 'utf8');
  try {
    await cluster.admin('config', 'set', 'logLevel', 'silent');
    await cluster.admin('topic', 'create', 'orders');
    await cluster.admin('topic', 'delete', 'orders');
    expect(logOf('broker-a-0')).toMatch(
      /administrative change .*127.0.0.1:\d+.*DeleteTopic.*Topic:orders.*success/,
    );
    await nameserver.ok('WIPE_WRITE_PERM_OF_BROKER', { brokerName: 'broker-a' });
    expect(logOf('namesrv')).toMatch(
      /administrative change .*127.0.0.1:\d+.*WIPE_WRITE_PERM_OF_BROKER.*broker-a.*success/,
    );
  } finally {
    nameserver.socket.destroy();
    await cluster.stop();
  }
});
