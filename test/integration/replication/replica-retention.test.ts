/* Replicas of one broker group that keep different amounts of the log. */

import { expect, test } from '@jest/globals';
import { shiftedClock } from '../../harness/clocks.js';
import { createCluster, type Cluster, type ClusterNode } from '../../harness/index.js';
import { bodiesIn, pull, run, send, TOPIC } from './pairs.js';

const COUNT = 12;

/** A pair with a backlog that exceeds the `retentionBytes` of the slave. */
async function startPair(clock = shiftedClock()): Promise<[Cluster, ClusterNode, ClusterNode]> {
  const settings = { segmentSizeBytes: '64KiB', absentReplicaMs: 1_000 };
  const cluster = await createCluster({ pair: 'ASYNC_MASTER', settings, inject: { clock } });
  const master = cluster.node(0);
  const slave = cluster.node(1);
  slave.settings = { ...slave.settings, retentionBytes: '128KiB' };
  slave.disk = { totalBytes: 1e9 };
  await cluster.start();
  await cluster.createTopic(TOPIC);
  for (let n = 0; n < COUNT; n++) await send(master, `${n}`.padEnd(30_000));
  await cluster.converged();
  return [cluster, master, slave];
}

test('a replica keeps the unconsumed messages that another one keeps, also after a failover and a restart', async () => {
  const clock = shiftedClock();
  const [cluster, master, slave] = await startPair(clock);
  const clean = () => cluster.remoting(slave).ok('DELETE_EXPIRED_COMMITLOG', {});
  await clean();
  await master.stop();
  await cluster.eventually('promoted', async () =>
    (await run(cluster, 'raft promote broker-a --yes')).startsWith('0'),
  );
  await clean();
  await slave.restart();
  await cluster.eventually('the new master leads', () => slave.broker.role.writable);
  // Ends the wait for the old master to catch up.
  clock.aheadMs += 11_000;
  await clean();
  expect(bodiesIn(await pull(slave, { maxMsgNums: 1 })).map(Number)).toEqual([0]);
});
