import { beforeAll, expect, test } from '@jest/globals';
import { type Producer } from '@raftmq/client';
import {
  delaySyncs,
  SLOW_DISK_VARIABLES,
  startCluster,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';

/* Broker processes whose syncs are slow, or never return (R28, R38). */

let cluster: Cluster;
let producer: Producer;

beforeAll(async () => {
  cluster = await startCluster({ replicas: 3, processes: true, variables: SLOW_DISK_VARIABLES });
  await cluster.createTopic('orders');
  producer = await cluster.producer({ requestTimeoutMs: 30_000 });
});

const send = () => producer.send({ topic: 'orders', body: 'paid' });

async function reports(code: string, { id }: ClusterNode): Promise<boolean> {
  const { findings } = await cluster.admin.cluster.diagnose();
  return findings.some((finding) => finding.code === code && finding.nodeIds.includes(id));
}

test('a leader whose disk hangs is replaced, and reports the disk until it responds', async () => {
  const hanging = await cluster.leader();
  delaySyncs([hanging], Infinity);
  await cluster.eventually('another replica leads', async () => {
    await send();
    return (await cluster.leader()) !== hanging;
  });
  await cluster.eventually('a send succeeds', send);
  await cluster.eventually('doctor reports the disk', () => reports('disk-hanging', hanging));
  expect(await hanging.metric('raftmq_disk_wait_seconds')).toBeGreaterThanOrEqual(5);
  const healthy = cluster.brokers().find((node) => node !== hanging)!;
  await cluster.eventually('no other replica may stop', async () =>
    (await healthy.get('/stopz')).body.includes(`member ${hanging.id} has a hanging disk`),
  );

  delaySyncs([hanging], 0);
  await cluster.eventually('the finding clears', async () => {
    return !(await reports('disk-hanging', hanging));
  });
  await cluster.converged();
});

test('replicas whose syncs take a second report that, and replace a killed leader', async () => {
  delaySyncs(cluster.brokers(), 1_000);
  const leader = await cluster.leader();
  const follower = await cluster.follower();
  await cluster.eventually('doctor reports the disks', async () => {
    await send();
    return (await reports('disk-slow', leader)) && (await reports('disk-slow', follower));
  });
  expect(await follower.metric('raftmq_disk_sync_seconds')).toBeGreaterThan(0.2);

  await leader.kill();
  await cluster.eventually('a send succeeds', send);

  delaySyncs(cluster.brokers(), 0);
  await cluster.eventually('the finding clears', async () => {
    await send();
    return !(await reports('disk-slow', follower));
  });
});
