import { expect, test } from '@jest/globals';
import { responseCode } from '@raftmq/protocol';
import { startCluster } from '../../harness/index.js';
import { send, TOPIC } from '../replication/pairs.js';

test.each(['before', 'during'])(
  'remoting sends are accepted if the leader changes %s the grace period of a decommission',
  async (when) => {
    const cluster = await startCluster({ replicas: 3, nameserver: true });
    await cluster.addGroup('broker-b');
    await cluster.createTopic(TOPIC);
    const first = await cluster.leader();
    expect(await send(first, 'one')).toBe(responseCode.SUCCESS);
    if (when === 'before') await first.stop();
    await cluster.eventually('the decommission waits for the unread message', async () => {
      const { stderr } = await cluster.cli('cluster decommission broker-a --timeout 1');
      return stderr.includes('has no consumer group');
    });
    await first.stop();
    expect(await send(await cluster.leader(), 'two')).toBe(responseCode.SUCCESS);
  },
);
