/* What `doctor` and the stop checks say about a failover must come true (ADR 0111). */
import { describe, expect, test } from '@jest/globals';
import {
  CUT_LINK_VARIABLES,
  cutLink,
  delaySyncs,
  SLOW_DISK_VARIABLES,
  startCluster,
  type Cluster,
  type ClusterNode,
} from '../../harness/index.js';
import { inSync, sendThrough, TOPIC } from './witness.js';

const CRITICAL = 'raftmq_raft_critical_members';

async function untilWell(cluster: Cluster): Promise<ClusterNode> {
  await cluster.eventually('all is well, and the leader may stop', async () => {
    const leader = await cluster.leader();
    const { findings } = await cluster.admin.cluster.diagnose();
    expect(findings).toEqual([]);
    expect(await leader.metric(CRITICAL)).toBe(0);
    return (await leader.get('/stopz')).status === 200;
  });
  return cluster.leader();
}

/** Waits until `doctor`, the metric of the alert and both stop checks give the same cause. */
async function untilAtRisk(cluster: Cluster, leader: ClusterNode, cause: string, remedy: string) {
  await cluster.eventually(`the failover is at risk, because ${cause}`, async () => {
    const doctor = await cluster.transcript('doctor');
    expect(doctor).toContain('ATTENTION: [failover-at-risk]');
    expect(doctor).toContain(`would stop the broker group, because ${cause}. To do: ${remedy}`);
    expect(await leader.metric(CRITICAL)).toBeGreaterThan(0);
    const stopz = await leader.get('/stopz');
    expect(stopz).toMatchObject({ status: 503, body: expect.stringContaining(cause) });
    const mayStop = await cluster.transcript(`raft may-stop broker-a ${leader.id}`);
    expect(mayStop).toMatch(new RegExp(`^3 .*${cause}`, 's'));
    return true;
  });
}

async function expectFailover(cluster: Cluster): Promise<void> {
  const leader = await untilWell(cluster);
  const survivor = cluster.brokers().find((node) => node !== leader)!;
  await leader.kill();
  await sendThrough(cluster, survivor, ['after the failover']);
}

describe.each([
  ['three replicas', { replicas: 3 }],
  ['two replicas and a witness', { witness: true, clusterSecret: true }],
])('%s', (_, topology) => {
  test('a one-way cut between the other members is reported until it is repaired', async () => {
    const variables = CUT_LINK_VARIABLES;
    const cluster = await startCluster({ ...topology, processes: true, variables });
    await cluster.createTopic(TOPIC);
    const leader = await untilWell(cluster);
    const [from, to = cluster.witness()] = cluster.brokers().filter((node) => node !== leader);

    const repair = cutLink(from!, to);
    const cause = `members ${from!.id} and ${to.id} do not reach each other in time`;
    await untilAtRisk(cluster, leader, cause, 'check the firewall');
    await sendThrough(cluster, leader, ['during the cut']);
    // A replica may stop for its repair, unless it cannot observe the witness that must replace it.
    expect((await from!.get('/stopz')).status).toBe(to.kind === 'witness' ? 503 : 200);
    expect((await to.get('/stopz')).status).toBe(to.kind === 'witness' ? 503 : 200);

    repair();
    await expectFailover(cluster);
  });
});

test.each(['witness', 'follower'])('an idle %s whose disk hangs is reported', async (kind) => {
  const variables = SLOW_DISK_VARIABLES;
  const cluster = await startCluster({ witness: true, processes: true, variables });
  await cluster.createTopic(TOPIC);
  const leader = await untilWell(cluster);
  const member = kind === 'witness' ? cluster.witness() : await cluster.follower();

  delaySyncs([member], Infinity);
  await cluster.eventually('the leader must not stop', async () => {
    expect((await leader.get('/stopz')).body).toContain(`member ${member.id} has a hanging disk`);
    expect(await cluster.transcript('doctor')).toContain('[failover-at-risk]');
    return true;
  });

  delaySyncs([member], 0);
  await expectFailover(cluster);
});

test('no other member may stop while a replica waits for its clients to leave', async () => {
  const settings = { maxDrainMs: 60_000 };
  const cluster = await startCluster({
    witness: true,
    nameserver: true,
    processes: true,
    settings,
  });
  await cluster.createTopic(TOPIC);
  const leader = await untilWell(cluster);
  const others = [await cluster.follower(), cluster.witness()];
  await cluster.remoting(leader).send(TOPIC, 'from a client that stays');

  process.kill(leader.pid, 'SIGTERM');
  for (const node of others)
    await cluster.eventually(`${node.name} must not stop`, async () =>
      (await node.get('/stopz')).body.includes('is stopping'),
    );
  await leader.kill();
});

test('with minInSyncReplicas 2, a replica may stop only after the printed change', async () => {
  const cluster = await startCluster({ witness: true, settings: { minInSyncReplicas: 2 } });
  await cluster.createTopic(TOPIC);
  const [leader, follower] = await inSync(cluster);
  expect(await follower.get('/stopz')).toMatchObject({
    status: 503,
    body: expect.stringContaining('raftmq config set minInSyncReplicas 1'),
  });
  expect((await cluster.witness().get('/stopz')).status).toBe(200);
  // The operator chose this, so it is a notice.
  expect(await cluster.transcript('doctor')).toMatch(
    /^0 .*\[single-failure\].*member 0 or 1 would stop all sends/s,
  );

  await cluster.run('config', 'set', 'minInSyncReplicas', '1');
  await cluster.eventually(
    'it may stop',
    async () => (await follower.get('/stopz')).status === 200,
  );
  await follower.stop();
  await sendThrough(cluster, leader, ['one copy']);
});
